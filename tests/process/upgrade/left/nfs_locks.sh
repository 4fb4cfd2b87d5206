#!/bin/bash
# An NFSv4.1 session and its locks outlive release 0.3, whose volumes gain all that NFS has learned since.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
release_start cd3ead54 --size 256M
client() { python3 "$left/nfs_locks.py" "$(of 0 nfs.port)" "$dir/client" "$@"; }
expect_locks() { # COUNT WHEN
    says "[.locks[].host] == [range($1) | \"test\"]" volume locks home || fail "$2: $(cli volume locks home)"
}

cli volume create home --max-files 4 >/dev/null
cli export add home 127.0.0.1 --squash none --any-port >/dev/null
cli volume create later >/dev/null
cli export add later 127.0.0.1 --squash none --any-port >/dev/null
client lock old
client lock closed
client close closed # which leaves the lock, in this release

upgrade
expect_locks 2 "the locks of release 0.3"
refused 3 "holds no locks" "$new" --admin "$(of 0 admin)" volume locks home --break "Linux NFSv4.1 other/test" --yes
cli volume locks home --break-lock "$(cli volume locks home | jq -r '.locks[1].id')" --yes
client lock new
expect_locks 2 "after the upgrade"
client close new
expect_locks 1 "after a CLOSE"
cli volume locks home --break "Linux NFSv4.1 unique/test" --yes
expect_locks 0 "after a break by the name that release 0.3 showed"
until_true 30 says 'any(.checks[]; .code == "VOLUME_QUOTA")' status || fail "no warning about the full volume"
"$new" --dir "$(of 0 dir)" volume salvage home | has "is not damaged" || fail "a volume of release 0.3 counts as damaged"
python3 "$left/nfs_level5.py" "$(of 0 nfs.port)"
cli volume check later
cli volume check home
