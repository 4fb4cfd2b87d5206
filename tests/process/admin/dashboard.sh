#!/bin/bash
# The page that shows the cluster, in a headless Chromium: over HTTPS, with tokens that do and one that does not.
#
#   tests/process/admin/dashboard.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need chromium jq

node_dirs+=("$dir/n")
"$skerry" init --dir "$dir/n" --name one --replicas 1 --listen 127.0.0.1:0 >/dev/null 2>&1 || fail "init"
printf '[http]\napi = on\ntls = on\n' >"$dir/node.conf"
"$skerry" node --dir "$dir/n" --config "$dir/node.conf" --admin "$dir/n.sock" --nbd off --nfs off --s3 off --http 127.0.0.1:0 >"$dir/n.log" 2>&1 &
pids+=($!)
cli() { "$skerry" --admin "$dir/n.sock" "$@"; }
until_true 20 cli disk add "$dir/disk" --size 512M || fail "disk add"
until_true 20 cli image create my-image 64M || fail "image create"
url=https://$(jq -r .http "$dir/n/ports")

# It talks to nobody but the node. The certificate is tested elsewhere.
look() { # [TOKEN]: the page as it is after some seconds
    timeout 60 chromium --headless=new --no-sandbox --disable-gpu --disable-dev-shm-usage --no-first-run --disable-background-networking \
        --disable-component-update --disable-sync --disable-default-apps --disable-domain-reliability --disable-extensions --no-pings \
        --no-proxy-server --host-resolver-rules="MAP * ~NOTFOUND, EXCLUDE 127.0.0.1" --user-data-dir="$dir/browser" \
        --ignore-certificate-errors --virtual-time-budget=4000 --dump-dom "$url/${1:+#$1}" >"$dir/page" 2>"$dir/chromium.err" ||
        fail "chromium ends with $?"
}
shows() { grep -qF -- "$1" "$dir/page" || fail "the page does not show $1"; }

look "$(cli user create ann --role viewer)"
for text in '<td>one</td>' '<td>osd.1</td>' '<td>default</td>' '<td>my-image</td><td>64.0 MiB</td>' 'Writable: every placement group' \
    '<form id="login" hidden="">'; do
    shows "$text"
done
look "$(cli user create bob --role metrics)"
shows 'the user bob may not do this'
shows '<main id="view" hidden="">'
