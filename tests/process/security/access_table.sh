#!/bin/bash
# Tries every way to the data as a stranger, a local user, a neighbour and the owner, and compares what each gets with the
# table in docs/explanation/security.md. Needs root.
#
#   tests/process/security/access_table.sh BUILD_DIR [PATTERN]
#
# With PATTERN, only the rows that match it are tried.
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)
PATH=$PATH:/usr/sbin:/sbin
need ip setpriv curl nfs-cat nfs-cp showmount
/usr/bin/python3 -c "import nbd, boto3" 2>/dev/null || skip "no python3-libnbd or python3-boto3"
[ "$(id -u)" = 0 ] || skip "not root"
isolated=(unshare --net --mount --pid --fork --kill-child --mount-proc)
"${isolated[@]}" ip link add lan type bridge 2>/dev/null || skip "namespaces or bridges are refused"

# Unprivileged users may be unable to reach the build directory.
chmod 755 "$dir"
install -D -t "$dir/bin" "$skerry" "$build/tests/process/vhost_client" "$build/libskerry.so"
install -d -m 1777 "$dir/scratch"
cd "$dir"
"${isolated[@]}" env -i "PATH=$dir/bin:$PATH" "PYTHONPATH=$PYTHONPATH" TMPDIR="$dir/scratch" \
    /usr/bin/python3 -B "$here/access_table.py" "$here/../../../docs/explanation/security.md" "${2:-}"
