#!/bin/bash
# The admin API for users of other machines: over HTTPS, with a token, and only what their role may do.
#
#   tests/process/security/users.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq curl

node_dirs+=("$dir/n")
"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen 127.0.0.1:0 >/dev/null 2>&1 || fail "init"
node=("$skerry" node --dir "$dir/n" --config "$dir/node.conf" --admin "$dir/n.sock" --nbd off --nfs off --s3 off)
cli() { "$skerry" --admin "$dir/n.sock" "$@"; }

printf '[http]\napi = on\n' >"$dir/node.conf"
refused 2 'cannot be served to other machines without encryption' "${node[@]}" --http 0.0.0.0:0
printf 'tls = on\n' >>"$dir/node.conf"
"${node[@]}" --http 127.0.0.1:0 >"$dir/n.log" 2>&1 &
pids+=($!)
until_true 20 cli osd list || fail "the node does not start"
until_true 5 test -s "$dir/n/ports" || fail "it does not write down its ports"
url=https://$(jq -r .http "$dir/n/ports")
"$skerry" ca show --dir "$dir/n" >"$dir/ca.pem" || fail "ca show"

# ---- Users ----

for role in metrics viewer operator admin; do
    cli user create "a-$role" --role $role >"$dir/$role" || fail "user create $role"
done
refused 2 'no role "root"' "$skerry" --admin "$dir/n.sock" user create eve --role root
refused 4 'already exists' "$skerry" --admin "$dir/n.sock" user create a-viewer --role admin
refused 3 'no user "eve"' "$skerry" --admin "$dir/n.sock" user delete eve
cli -o json user list | jq -e 'map("\(.name) \(.role) \(.until)") == ["a-metrics metrics null", "a-viewer viewer null",
    "a-operator operator null", "a-admin admin null"]' >/dev/null || fail "user list: $(cli user list)"
for role in metrics viewer operator admin; do
    grep -rqF "$(cat "$dir/$role")" "$dir/n" && fail "the token of $role is stored"
done

# A token follows from its request's key, and from what every node has.
key=$(printf 'a key, 16 bytes!' | od -An -tx1 | tr -d ' \n')
curl -fsS --unix-socket "$dir/n.sock" -H "Idempotency-Key: $key" -d '{"name":"keyed","role":"admin"}' http://x/api/v1/users >/dev/null
grep -rqF 'a key, 16 bytes!' "$dir/n" && fail "the key from which a token follows is stored"
cli user delete keyed >/dev/null

# Data of one cluster are not moved by what another says.
"$skerry" init --dir "$dir/other" --name other --listen 127.0.0.1:0 >/dev/null 2>&1 || fail "init"
refused 2 'different clusters' "$skerry" --dir "$dir/other" --admin "$dir/n.sock" image export vm "$dir/vm.raw"
cp "$dir/n/ports" "$dir/other/ports" # as if its node had once run on that socket
refused 2 'different clusters' "$skerry" --dir "$dir/other" --admin "$dir/n.sock" image export vm "$dir/vm.raw"

# ---- Every route, with every role and without one ----

# The program's table says what each takes at least. Names that do not exist and bodies that say nothing: whoever is let
# in hears so.
"$skerry" help --openapi | jq -r '.paths | to_entries[] | (.key[1:] | sub("[{]name[}]"; "none")) as $path |
    .value | del(.parameters) | to_entries[] | "\(.value["x-role"]) \(.key | ascii_upcase) \($path)"' >"$dir/routes"
[ "$(wc -l <"$dir/routes")" -ge 50 ] || fail "only $(wc -l <"$dir/routes") routes are described"
# Who only looks changes nothing, and what lets others in, or loses data, is for admins.
grep -Ev ' GET ' "$dir/routes" | grep -E '^(metrics|viewer)' && fail "a viewer may change something"
grep -E ' (users|tokens|tokens/none|disks|authority|meta|osds/none/lost)$' "$dir/routes" | grep -Ev '^admin|^viewer GET (disks|authority)$' &&
    fail "what is for admins is for others"
[ "$(awk '$1 == "metrics" { print $3 }' "$dir/routes" | sort | xargs)" = "openapi.json session status" ] ||
    fail "monitoring may see more than the status and its own user"

rank() { case $1 in metrics) echo 1 ;; viewer) echo 2 ;; operator) echo 3 ;; admin) echo 4 ;; *) echo 0 ;; esac }
# Each answer's status and code, one connection for all.
walk() { # [ROLE]
    local least method path
    while read -r least method path; do
        printf 'next\nsilent\ncacert = "%s"\nrequest = "%s"\nurl = "%s/api/v1/%s"\noutput = "%s"\nwrite-out = "%%{http_code}\\n"\n' \
            "$dir/ca.pem" "$method" "$url" "$path" /dev/null
        [ "$method" = GET ] || printf 'data = "{\\"none\\": 0}"\n'
        [ -z "${1:-}" ] || printf 'header = "Authorization: Bearer %s"\n' "$(cat "$dir/$1")"
    done <"$dir/routes" | sed 1d >"$dir/curl.conf"
    curl -K "$dir/curl.conf" >"$dir/codes" || fail "curl as ${1:-nobody}"
    paste -d ' ' "$dir/routes" "$dir/codes"
}
for role in "" metrics viewer operator admin; do
    walk $role >"$dir/walked"
    while read -r least method path code; do
        case $code in
        401) [ -z "$role" ] || fail "$method $path knows no $role" ;;
        403) [[ -n $role && $(rank "$role") -lt $(rank "$least") ]] || fail "$method $path refuses ${role:-nobody} as forbidden" ;;
        200 | 400 | 404) [ "$(rank "$role")" -ge "$(rank "$least")" ] || fail "$method $path lets in ${role:-nobody}" ;;
        *) fail "$method $path as ${role:-nobody}: $code" ;;
        esac
    done <"$dir/walked"
    [ "$(wc -l <"$dir/walked")" = "$(wc -l <"$dir/routes")" ] || fail "not every route was walked"
done
ask() { curl -s --cacert "$dir/ca.pem" -o "$dir/answer" -w '%{http_code}' "$@"; }
[ "$(ask "$url/api/v1/none")" = 401 ] || fail "strangers hear which paths there are"
[ "$(ask "$url/metrics")" = 401 ] || fail "metrics for strangers, beside the API"
[ "$(ask -H "Authorization: Bearer $(cat "$dir/metrics")" "$url/metrics")" = 200 ] || fail "no metrics for their user"
grep -q '^skerry_' "$dir/answer" || fail "metrics are none"
[ "$(ask "$url/healthz")" = 200 ] || fail "no health checks without a token"

# ---- By the command line ----

far() { "$skerry" --connect "$url" --ca "$dir/ca.pem" --token-file "$dir/$1" "${@:2}"; }
far viewer status >/dev/null || fail "status from elsewhere"
printf '\xef\xbb\xbf%s\r\n' "$(cat "$dir/viewer")" >"$dir/notepad"
far notepad status >/dev/null || fail "a token file with a byte order mark is not read"
refused 5 'the user .* may not do this' "$skerry" --connect "$url" --ca "$dir/ca.pem" --token-file "$dir/operator" user create eve --role admin
grep -q 'needs the role admin' "$dir/refused.out" || fail "nobody says which role it needs"
refused 5 'ca show' "$skerry" --connect "$url" --token-file "$dir/admin" status
refused 5 'needs a user' "$skerry" --connect "$url" --ca "$dir/ca.pem" status
refused 2 '--connect must be https://HOST:PORT' "$skerry" --connect "${url#https://}" --token-file "$dir/admin" status
far admin health mute NO_POOL >/dev/null || fail "a change from elsewhere"
gave() { cli -o json events | jq -e 'any(.text | startswith("created user") and contains("role=admin"))' >/dev/null; }
until_true 5 gave || fail "events do not name the role of a new user: $(cli -o json events)"
by() { cli -o json events | jq -e --arg text "$1" --arg by "$2" 'any(.text == $text and .by == $by)' >/dev/null; }
until_true 5 by "muted NO_POOL" "a-admin at one" || fail "events do not name who it was: $(cli -o json events)"

# ---- Ends ----

far admin user delete a-operator >/dev/null || fail "user delete"
refused 5 'token is not valid' "$skerry" --connect "$url" --ca "$dir/ca.pem" --token-file "$dir/operator" status
refused 2 'a minute and 10 years' "$skerry" --admin "$dir/n.sock" user create short --role viewer --for 1s

# Who guesses is refused for a while; others from his address are not.
for _ in {1..9}; do ask -H "Authorization: Bearer skerry_0" "$url/api/v1/status" >/dev/null; done
[ "$(ask -H "Authorization: Bearer skerry_0" "$url/api/v1/status")" = 429 ] || fail "guessing goes on"
[ "$(ask -H "Authorization: Bearer $(cat "$dir/admin")" "$url/api/v1/status")" = 200 ] || fail "who guesses locks out the users behind his address"
cli status >/dev/null || fail "the node's own socket is refused, too"

# A rotation ends the permanent token too.
"$skerry" token show --dir "$dir/n" >"$dir/permanent" 2>/dev/null || fail "token show"
timeout 60 "$skerry" --admin "$dir/n.sock" ca rotate >/dev/null || fail "ca rotate"
"$skerry" join - --dir "$dir/late" --name late --listen 127.0.0.1:0 <"$dir/permanent" >"$dir/late.out" 2>&1 &&
    fail "the permanent token joins after a rotation"
grep -q 'predates skerry ca rotate' "$dir/late.out" || { cat "$dir/late.out"; fail "the permanent token is refused in other words"; }
