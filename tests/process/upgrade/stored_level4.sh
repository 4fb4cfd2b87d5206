# shellcheck shell=bash disable=SC2154
# What feature level 4 adds to the cluster of stored.sh, which sources this. Beside the demo's nodes, $dir/demo then holds
# a backup repository, a standby cluster of one node that follows it, a client host, and the keys.

# Like $log_devices, these stay valid wherever the demo is unpacked.
disk_keys=/proc/self/cwd/demo/keys repository=/proc/self/cwd/demo/backups

access() { with_boto3 stored_access.py "$1" "$dir/demo" "$2"; } # fill|show NODE
on_node() { "$skerry" --dir "$(of "$1" dir)" "${@:2}"; }             # NODE COMMAND...
on_standby() { "$skerry" --dir "$dir/demo/standby" --admin "$dir/standby.sock" "$@"; }

# with_standby COMMAND...: the standby's node runs only during this command.
with_standby() {
    local pid
    "$skerry" node --dir "$dir/demo/standby" --admin "$dir/standby.sock" --listen 127.0.0.1:0 --nbd off --nfs off --s3 off --http off \
        >>"$dir/standby.log" 2>&1 &
    pid=$! pids+=($!)
    until_true 60 standby_says '.raft.leader != 0 and .upgrade == null' status || fail "the standby does not start"
    "$@"
    kill -TERM $pid
    wait $pid || fail "the standby ended with $?"
}
standby_says() { on_standby -o json "${@:2}" | jq -e "$1"; } # FILTER COMMAND...
await_standby() { # POINT
    until_true 120 standby_says ".standby.point == $1" backup target show off || fail "the standby does not get point $1"
}

fill_level4() { # [little]
    fill_encrypted_disks "$@"
    fill_access
    fill_backups
    cli recovery-key set "$dir/demo/backups.key"
    cli image create sealed/last 1M --pool sealed
    io 0 sealed/last "write -P 62 0 4k" # a disk serves an image only once its copy of the state has it
} >/dev/null
# Ciphertext does not compress. So the encrypted disks get only a small pool of their own, and a log device, which
# would add 2 MiB to a fixture, only if the size is of no concern.
fill_encrypted_disks() { # [little]
    local name i add=(disk add --size 128M --log-blocks 256) log=(--log "$log_devices")
    [ $# = 0 ] || log=()
    for name in $(cli -o json osd list | jq -r '.[].name'); do cli osd set "$name" --tag plain; done
    for name in $(cli -o json pool list | jq -r '.[].name'); do cli pool set "$name" --tag plain; done
    mkdir -m 700 "$dir/demo/keys"
    for name in first second; do head -c 32 /dev/urandom | base64 >"$dir/demo/keys/$name"; done
    demo_stop
    printf '[disk]\nkey_dir = %s\n' $disk_keys | tee -a "$dir"/demo/n{1,2,3}/node.conf
    demo_start
    cli config set disk.memory 256K # so that the indexes are in pages, not only in the logs
    cli config set disk.encrypt on
    on_node 1 "${add[@]}" "$dir/demo/n2/encrypted" "${log[@]}"
    name=$(on_node 2 -o json "${add[@]}" "$dir/demo/n3/encrypted" --key-name first | jq -r .name)
    on_node 2 osd rewrap "$name" second
    on_node 2 osd grow "$name" --size 160M --sparse
    cli config unset disk.encrypt
    cli pool create sealed --tag encrypted --replicas 2 --pgs 2
    cli image create sealed/disk 1M --pool sealed
    io 0 sealed/disk "write -P 60 0 16k"
    cli snapshot create sealed/disk@one
    io 1 sealed/disk "write -P 61 4k 512"
    for i in 0 1 2; do until_true 60 is_whole $i || fail "not whole with the encrypted disks"; done
}
fill_access() {
    local demo=$dir/demo
    cli -o json s3 key create tenant --preset append-only --expires 2120-01-01 >"$demo/preset.key"
    cli -o json s3 key create tenant --bucket versioned@one --read-only >"$demo/snapshot.key"
    printf '{"accessKey": "imported", "secretKey": "%0128d"}' 0 >"$demo/imported.key"
    cli s3 key import tenant "$demo/imported.key" \
        --policy '{"Statement": {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::ruled/*"}}'
    python3 -c 'import nvme_dhchap; print(nvme_dhchap.new_secret())' >"$demo/dhchap.key"
    cli image create closed/dhchap 1M
    cli -o json image attach closed/dhchap "$host_nqn" --from 127.0.0.1 --dhchap-secret-file "$demo/dhchap.key" |
        jq -r .nvme.nqn >"$demo/dhchap.subsystem"
    access fill 1 || fail "store what level 4 brings"
    curl -fsS --unix-socket "$(of 0 admin)" -X PATCH -d '{"holders": "a,b"}' http://skerry/api/v1/exports/tenant:10.0.0.0%2F8
    on_node 0 token create --client --pool sealed --prefix sealed/ --read-only | "$skerry" join - --dir "$demo/client" --name client
}
# The repository gets a full point and an incremental one. A schedule would come due, so there is none.
fill_backups() {
    cli backup target add off $repository --new-key "$dir/demo/backups.key" --rate 1G
    cli backup run off sealed/disk default/clone volume:tenant volume:s3
    io 2 sealed/disk "write -P 63 512k 4k"
    cli backup run off sealed/disk
    "$skerry" init --dir "$dir/demo/standby" --name standby --replicas 1 --listen 127.0.0.1:0
    with_standby follow_backups
    cli jobs pause backup
}
follow_backups() {
    on_standby disk add "$dir/demo/standby/disk" --size 256M --log-blocks 2048
    on_standby backup target add off $repository --key "$dir/demo/backups.key"
    on_standby standby follow off --every 1s --pool default
    await_standby 2
}

more_level4() {
    local name
    io 2 sealed/disk "write -P 64 8k 4k" "read -P 60 0 4k" "read -P 61 4k 512" "read -P 64 8k 4k"
    name=$(cli -o json osd list | jq -r '.[] | select(.node == "n2" and (.tags | index("encrypted"))).name')
    on_node 1 osd rewrap "$name" second

    cli jobs resume backup
    cli backup verify off
    cli backup restore off sealed/disk --point 1 --as sealed/restored
    io 0 sealed/restored "read -P 61 4k 512" "read -P 60 8k 8k"
    cli -o json image list | jq -r '.[].name | select(startswith("load") | not)' | hashes 0 >"$dir/backed-up"
    cli backup run off --all
    with_standby promote_standby
} >/dev/null
# The standby publishes both what the release has received, and the rest of the last point.
promote_standby() {
    local image hash
    on_standby standby promote off --point "$(cli -o json backup list off | jq '.[-1].point')"
    while read -r image hash; do
        [ "$(on_standby image export "$image" - 2>/dev/null | md5sum)" = "$hash" ] || fail "the standby has another $image"
    done <"$dir/backed-up"
    for image in home tenant s3 s3/ec; do on_standby volume check $image || fail "the standby's volume $image"; done
    standby_says '.policy != null' s3 key show imported || fail "the standby lacks a key's policy"
    standby_says '.backup_origin | length > 0' meta dump || fail "the promotion has recorded no origins"
}

show_level4() { # NODE
    local i
    listed "$1" "osd list" 'name, encrypted: (.tags | index("encrypted") != null)' | grep '"encrypted":true'
    for i in 0 1 2; do on_node $i -o json osd list | jq -c '[.[] | select(.node == "n'$((i + 1))'").key_name | values]'; done
    listed "$1" "pool list" 'name, tags'
    listed "$1" "host list" 'name, fingerprint, pool, prefix, read_only'
    listed "$1" "backup target list" 'name, url, bytes_per_second'
    cli -o json backup list off | jq -c '.[:2][] | {point, time, state}'
    on_node "$1" -o json backup list off --point 2 | jq -c 'map([.name, .size_bytes]) | sort'
    "$skerry" backup extract $repository sealed/disk - --key "$dir/demo/backups.key" 2>/dev/null | md5sum
    cli recovery-key verify "$dir/demo/backups.key" >/dev/null
    listed "$1" "s3 key list" 'id, preset, expires'
    cli -o json s3 key show imported | jq -c .policy
    cli -o json export list tenant | jq -c 'map(.holders)'
    "$skerry" --dir "$dir/demo/client" image export sealed/disk@one - 2>/dev/null | md5sum
    access show "$1"
}

# The stopped nodes' disks, with the copies of the state that the release has sealed, are enough to recover the cluster.
recovers_from_disks() {
    "$skerry" -o json recover "$dir"/demo/n?/osd/* --dir "$dir/recovered" --key "$dir/demo/backups.key" --key-dir $disk_keys --yes \
        >"$dir/recover.out" && jq -e .exact "$dir/recover.out" >/dev/null
}
