# shellcheck shell=bash disable=SC2154
# What feature level 5 adds to the cluster of stored.sh, which sources this. Its disks, small objects and backup
# repository have that level's formats already.

nfs42() { python3 "$here/stored_nfs42.py" "$1" "$(of "$2" nfs.port)"; } # fill|more|show NODE

fill_level5() {
    cli pool create led --tag plain --pgs 4 --teams 1 --lead n2
    fill_merges
    cli volume create attrs
    cli export add attrs 127.0.0.1 --squash none --any-port
    nfs42 fill 1 || fail "store what NFSv4.2 brings"
    cli volume move attrs n3
    with_boto3 stored_sums.py fill "$dir/demo" 0 || fail "store objects with checksums"
    cli host set client --address 192.0.2.9
} >/dev/null
# One merge has ended by adoption, and another has not begun.
fill_merges() {
    cli image create led/disk 1M --pool led
    io 0 led/disk "write -P 70 0 256k"
    cli snapshot create led/disk@adopted
    io 1 led/disk "write -P 71 4k 8k"
    cli snapshot create led/disk@pending
    io 1 led/disk "write -P 72 8k 8k"
    cli snapshot delete led/disk@adopted
    until_true 60 has_merged || fail "the merge does not end"
    cli jobs pause merge
    cli snapshot delete led/disk@pending
}
has_merged() { cli -o json jobs | jq -e 'all(.kind != "merge")'; }

more_level5() {
    cli jobs resume merge
    until_true 60 has_merged || fail "the release's merge does not end"
    io 2 led/disk "read -P 70 0 4k" "read -P 71 4k 4k" "read -P 72 8k 8k" "read -P 70 16k 240k" "write -P 73 0 4k"
    nfs42 more 2 || fail "change what NFSv4.2 has stored"
    cli volume check attrs
} >/dev/null

show_level5() { # NODE
    listed "$1" "pool list" 'name, per_domain, teams, lead'
    listed "$1" "osd list" 'name, encrypted, key_name'
    listed "$1" "host list" 'name, address' | grep '"client"'
    cli -o json backup browse off volume:tenant --point 1 | jq -c '.entries | map(.name) | sort'
    nfs42 show "$1"
    with_boto3 stored_sums.py show "$dir/demo" "$1"
}
