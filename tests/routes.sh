#!/bin/bash
# A route without a role, a scope rule or an event text does not compile, even if warnings are ignored.
set -euo pipefail
cd "$(dirname "$0")/.."

read -ra includes < <(pkg-config --cflags jansson)

compile() {
    echo "const struct route route = {ROUTE($1)};" |
        LC_ALL=C "${CC:-cc}" -std=c17 -w -D_GNU_SOURCE -Isrc "${includes[@]}" -include admin/route.h -fsyntax-only -xc - 2>&1
}

compile 'POST, "things", ROLE_ADMIN, SCOPE_CLOSED, "created thing"'
compile 'GET, "things", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT'
while IFS='|' read -r arguments error; do
    if said=$(compile "POST, \"things\", $arguments") || ! grep -q "error.*$error" <<<"$said"; then
        echo "FAILED: no error '$error' for: $arguments"$'\n'"$said" >&2
        exit 1
    fi
done <<'ROUTES'
SCOPE_CLOSED, "created thing"|arguments
ROLE_ADMIN, "created thing"|arguments
ROLE_ADMIN, SCOPE_CLOSED|arguments
ROLE_NONE, SCOPE_CLOSED, "created thing"|needs a role
ROLE_ADMIN, SCOPE_UNSET, "created thing"|needs a scope rule
ROLE_ADMIN, SCOPE_CLOSED, NO_EVENT|needs an event text
ROLE_ADMIN, SCOPE_CLOSED, NULL|
ROUTES

if grep -rn --include='*.c' '\(\.method = \|{\)ROUTE_[GPD]' src; then
    echo "FAILED: these rows bypass ROUTE()" >&2
    exit 1
fi
