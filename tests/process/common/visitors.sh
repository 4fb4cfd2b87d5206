# shellcheck shell=bash disable=SC2154
# Other hosts and unprivileged users, as NBD clients of a demo. Sourced after lib.sh, by root in a network of its own.

PATH=$PATH:/usr/sbin:/sbin
need jq ip qemu-io setpriv
/usr/bin/python3 -c "import nbd" 2>/dev/null || skip "no python3-libnbd"
ip link set lo up
for host in 10.0.0.7 10.0.0.8; do ip address add "$host" dev lo; done

cli() { "$skerry" --dir "$(of 0 dir)" -o json "$@"; }
says() { cli "${@:2}" | jq -e "$1" >/dev/null; } # FILTER COMMAND...
nbd_port() { of "$1" nbd | sed 's/.*://'; }
visit() { /usr/bin/python3 -B "$PYTHONPATH/nbd_visit.py" "$1" "$(nbd_port "$2")" "${@:3}"; } # ADDRESS NODE [IMAGE]

host_gets() { # RIGHT ADDRESS IMAGE [NODE]
    local got
    got=$(visit "$2" "${4:-0}" "$3")
    [ "$got" = "$1" ] || fail "host $2 and image $3: $got instead of $1"
}

user_gets() { # read|refused UID IMAGE [NODE]
    local got=read
    setpriv --reuid "$2" --regid "$2" --clear-groups timeout 60 qemu-io -r -f raw -c "read 0 512" \
        "$(of "${4:-0}" nbd)/$3" >"$dir/user.out" 2>&1 ||
        got=$(cat "$dir/user.out")
    [[ $got != *'Denied by server'* ]] || got=refused
    [ "$got" = "$1" ] || fail "user $2 and image $3: $got instead of $1"
}
