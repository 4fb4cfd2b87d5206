# shellcheck shell=bash disable=SC2154
# What feature level 3 adds to the cluster of stored.sh, which sources this. Images named closed/... have attachments.

host_nqn=nqn.2014-08.org.example:host
tenant() { with_boto3 stored_tenant.py "$1" "$dir/demo" "$2"; } # fill|more|show NODE
transfer() { cli --dir "$(of 0 dir)" image "$@"; }

fill_level3() {
    fill_attachments
    fill_hidden_parents
    cli -o json user create scoped --role operator --pool default --prefix team/ | jq -r .token >"$dir/demo/scoped.token"
    transfer export closed/nvme@_base "$dir/demo/export.raw" --manifest "$dir/demo/export.raw.json"

    cli volume create renamed --size 2M --max-files 100 --uid 1000 --gid 100 --mode 2775 --labels team=web
    cli volume rename renamed tenant
    cli export add tenant 127.0.0.1 --squash none --any-port
    cli export add tenant 10.0.0.0/8 --squash all --anon-uid 7 --anon-gid 8
    cli export add tenant fd00::/8 --server-groups

    fill_shards
    tenant fill 1 || fail "store what level 3 brings"
    cli snapshot create volume:tenant@one
    cli snapshot create volume:s3@one
    cli snapshot create closed/nvme@two
    transfer export closed/nvme@two "$dir/demo/export.diff" --since _base --manifest "$dir/demo/export.diff.json"
} >/dev/null
fill_attachments() {
    local name
    cli image create closed/nbd 1M --closed
    cli image attach closed/nbd n2
    io 1 closed/nbd "write -P 50 0 64k"
    cli image detach closed/nbd n2
    cli image attach closed/nbd n1
    cli image attach closed/nbd n3 --shared
    cli image attach closed/nbd 10.0.0.1 --read-only
    io 0 closed/nbd "write -P 51 4k 4k"
    cli snapshot create closed/nbd@one
    cli image clone closed/nbd@one renamed
    cli image close renamed
    cli snapshot create renamed@_base
    for name in renamed renamed@_base; do
        cli -o json image attach $name $host_nqn --from 127.0.0.1,10.0.0.0/8 | jq -r .nvme.nqn
    done >"$dir/demo/subsystems"
    cli image rename renamed closed/nvme
}
fill_hidden_parents() {
    cli image create team/parent 1M --labels "claim=$(printf '%0500d' 0)" --allow 127.0.0.0/8
    io 0 team/parent "write -P 52 0 256k"
    cli snapshot create team/parent@kept
    cli -o json snapshot show team/parent@kept | jq -r .ref >"$dir/demo/kept.ref"
    io 0 team/parent "write -P 53 4k 4k"
    cli image clone team/parent team/live --live --size 2M --labels "claim=$(printf '%0500d' 1)"
    cli image resize team/live 2M
    cli image delete team/parent --yes --now --keep-snapshots
    cli volume clone home@one parent
    cli volume set parent --mode 775
    cli snapshot create volume:parent@kept
    cli volume clone parent orphan --live
    cli volume delete parent --yes --keep-snapshots
    cli export add orphan 127.0.0.1 --squash none --any-port
}
fill_shards() {
    local pool
    cli -o json s3 key create tenant >"$dir/demo/tenant.key"
    cli -o json s3 key create tenant --bucket 'rul*,moved' --read-only >"$dir/demo/limited.key"
    for pool in ec large; do cli volume create s3/$pool --buckets --pool $pool; done
    cli bucket create encrypted --user tenant --pool ec
    cli bucket set encrypted --encryption AES256
    cli bucket create moved --user tenant --pool ec
    cli bucket delete moved
    cli bucket create moved --user tenant --pool large # its first shard now forwards the name
    cli bucket create ruled --user tenant
    cli bucket set ruled --quota 10K --max-objects 10 --tags '{"team":"web"}' --block-public on --ownership BucketOwnerEnforced
}

more_level3() {
    tenant more 2 || fail "change what level 3 has stored"
    refused 5 'retention' "$skerry" --admin "$(of 0 admin)" snapshot rollback volume:s3@one --yes
    transfer import "$dir/demo/export.raw" restored --manifest "$dir/demo/export.raw.json"
    cli snapshot create restored@_base
    transfer import --diff "$dir/demo/export.diff" restored --manifest "$dir/demo/export.diff.json"
    transfer export closed/nvme@two - | cmp - <(nbdcopy "$(of 0 nbd)/restored" -) || fail "the release's export is not restored"

    io 0 closed/nbd "write -P 54 8k 4k"
    cli image attach closed/nbd n2 --exclusive
    io 1 closed/nbd "read -P 50 0 4k" "read -P 51 4k 4k" "read -P 54 8k 4k"

    cli image clone "$(cat "$dir/demo/kept.ref")" team/late
    io 1 team/late "read -P 52 0 256k"
    cli snapshot delete "$(cat "$dir/demo/kept.ref")"
    cli image delete team/late --yes --now
    cli image delete team/live --yes --now
    ! cli image list --hidden | has team/parent || fail "a hidden parent outlives its last clone"
} >/dev/null

show_level3() { # NODE
    local i bucket
    listed "$1" "image list" 'name, ref, closed, source,
        attachments: [.attachments[] | [.id, .host, .protocol, .snapshot, .read_only, .created]]'
    cli -o json image attachments closed/nvme | jq -c '.attachments[].nvme | [.nqn, .uuid, .device]'
    listed "$1" "image list --hidden" 'id, name, kind, pool, deleted, snapshots'
    listed "$1" "snapshot list" 'name, ref, deleted_image'
    listed "$1" "volume list" 'name, ref, labels, source, size_bytes, max_files, exports: [.exports[] | [.anon_uid, .anon_gid, .server_groups]]'
    listed "$1" "s3 key list" 'id, buckets, read_only'
    listed "$1" "user list" 'name, pool, prefix' | grep -v '"console-'
    for i in 0 1 2; do
        if nbdinfo --size "$(of $i nbd)/closed/nbd" >/dev/null 2>&1; then echo "node $i may open closed/nbd"; fi
    done
    over_https "$1" scoped images | jq -c '{in_scope: map(.name)}'
    cli -o json volume show tenant | jq -c '[.files, .used_bytes, .root.uid, .root.gid, .root.mode]'
    cli -o json volume locks tenant | jq -c '.locks[] | [.inode, .type, .first_byte, .last_byte, .client, .nfs_version]' | LC_ALL=C sort
    cli -o json s3 master-key | jq -er .key | sha256sum
    for bucket in encrypted moved retained ruled versioned; do
        cli -o json bucket show $bucket | jq -c '{name, volume, pool, location, acl, public_access_block, ownership, versioning,
            object_lock, encryption, quota_bytes, quota_objects, tags, policy, lifecycle, objects, used_bytes}'
    done
    files show "$1" orphan/sizes
    tenant show "$1"
}
