#!/bin/bash
# `node --check` prints the effective values, and fails on a file that cannot mean what it says. A node still starts with
# such a file, and warns.
#
#   tests/process/cluster/node_file.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"

write() { printf '%s\n' "$@" >"$dir/node.conf"; } # LINE...
check() { # EXIT_CODE TEXT LINE...
    write "${@:3}"
    refused "$1" "$2" "$skerry" node --check "$dir/node.conf"
}
printed() { grep -q -- "$1" "$dir/refused.out" || fail "no '$1' in: $(cat "$dir/refused.out")"; }

a=127.0.0.1:$(free_port) b=127.0.0.1:$(free_port)
write '[nbd]' "listen = $a" '#[nfs]' "listen = $b"
refused 2 "is commented out" "$skerry" node --check "$dir/node.conf"
printed 'line 4: .*\[nfs\] in line 3'
printed "^\[nbd\] listen = $b  *# line 4"
printed '^\[nfs\] listen = 127.0.0.1:2049  *# default'

"$skerry" init --dir "$dir/n" --name one --listen 127.0.0.1:0 >/dev/null 2>&1
"$skerry" node --dir "$dir/n" --config "$dir/node.conf" --admin "$dir/n.sock" --nfs off --s3 off --http off >"$dir/n.log" 2>&1 &
pids+=($!)
until_true 60 grep -q 'msg="ready"' "$dir/n.log" || fail "the node does not start"
grep -q 'level=warn.*line 4: .*commented out' "$dir/n.log" || fail "the node does not warn"
grep -q "\"nbd\": \"$b\"" "$dir/n/ports" || fail "the file has another meaning than it had"

check 2 'line 4: .*commented out' '[nbd]' "#listen = $a" ' ; [NFS]  # files' "listen = $b"
check 2 'line 3: .*commented out' '[s3]' '#[http]' 'tls = on'
check 2 '\[nbd\] in line 1 is commented out' '#[nbd]' "listen = $a"
write '[log]' 'level = info' '[nbd]' '[log]' 'level = warn'
refused 2 "is already set in line" "$skerry" node --check "$dir/node.conf"
printed 'line 5: .* in line 2'
check 2 '\[nbd\] and \[s3\] both listen' '[nbd]' "listen = $a" '[s3]' "listen = $a"
check 2 '\[net\] and \[nfs\] both listen' '[net]' "listen = $a" '[nfs]' "listen = 0.0.0.0:${a#*:}"
check 2 'line 2: .*advertise' '[net]' 'advertise = 0.0.0.0:7400'
check 2 'without encryption' '[http]' 'listen = 192.0.2.1:7480' 'api = on'
check 2 'from 0 to 255' '[net]' 'rdma_traffic_class = 256'
for bad in '' a:0 a:65536 a: 10.0.1 ::1 '[::1' '[a]' http://a a,b,c,d,e,f,g,h,i; do
    check 2 'contacts cannot be' '[net]' "contacts = $bad"
done

check 0 'is right' '[nbd]' "listen = $a" '#[nfs]' "#listen = $b" '[s3]' "listen = $b"
printed "^\[nbd\] listen = $a  *# line 2"
check 0 'is right' '[nbd]' '# [nfs] is not needed here' '#[log]' "listen = $a" "listen = $a"
check 0 'is right' '[nbd]' '#[nbd]' 'listen = 127.0.0.1:0' '[nfs]' 'listen = 127.0.0.1:0'
check 0 'is right' '[net]' 'contacts = a.test, b:7401,192.0.2.1, [::1], [::1]:7' 'rdma_traffic_class = 106'
