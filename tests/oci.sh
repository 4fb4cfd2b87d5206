#!/bin/bash
# The container image: built as docs/how-to/run-in-a-container.md says, from a Debian 12 made here, and a node in its root
# with its user, environment and commands. It needs no container runtime: podman builds in a chroot, and so it runs.
#
#   tests/oci.sh BUILD_DIR          needs root, podman, mmdebstrap, the package's mirror, and 1 GB in TMPDIR
. "$(dirname "$0")/process/lib.sh"
here=$(cd "$(dirname "$0")" && pwd)
[ "$(id -u)" = 0 ] || skip "needs root"
need jq podman mmdebstrap cpack unshare
store=(podman --root "$dir/store" --runroot "$dir/runroot")

(cd "$build" && rm -rf install && cpack -G DEB -B "$dir/made") >"$dir/cpack.out" 2>&1 || fail "cpack"
mmdebstrap --variant=minbase bookworm "$dir/base.tar" >"$dir/base.out" 2>&1 || fail "no Debian"
"${store[@]}" import "$dir/base.tar" localhost/base >"$dir/import.out" 2>&1 || fail "podman import"
SKERRY_DEB=$(echo "$dir"/made/skerry_*.deb) CONTAINER_TOOL="${store[*]}" "$here/../deploy/oci/build.sh" skerry:latest \
    --isolation chroot --build-arg BASE=localhost/base >"$dir/build.out" 2>&1 || { cat "$dir/build.out" >&2; fail "podman build"; }

"${store[@]}" image inspect skerry >"$dir/image.json"
config() { jq -r ".[0].Config$1" "$dir/image.json"; }
root=$dir/root
cp -a "$("${store[@]}" image mount skerry)" "$root"
"${store[@]}" image unmount skerry >/dev/null
mapfile -t env < <(config '.Env[]')
mapfile -t entry < <(config '.Entrypoint[]')
mapfile -t command < <(config '.Cmd[]')
mapfile -t check < <(jq -r '.[0] | (.Healthcheck // .Config.Healthcheck).Test[1:][]' "$dir/image.json")
[ "$(config .User)" = 7400:7400 ] || fail "it does not run as an ordinary user"
# With the image's user and environment, and a /proc and /dev of its own, as a runtime would.
# shellcheck disable=SC2016 # the other shell knows them
inside=(unshare --mount sh -c 'mount -t proc none "$0/proc" && mount --bind /dev "$0/dev" && exec chroot "$@"'
    "$root" "--userspec=$(config .User)" "$root" env -i "${env[@]}")
"${inside[@]}" which mkfs.ext4 mkfs.xfs modprobe mount nft >/dev/null || fail "the CSI driver lacks a tool"
"${inside[@]}" "${entry[@]}" init --name one --replicas 1 --listen "127.0.0.1:$(free_port)" >"$dir/init.out" || fail "init"
ports=(--nbd "127.0.0.1:$(free_port)" --nfs "127.0.0.1:$(free_port)" --s3 "127.0.0.1:$(free_port)" --http "127.0.0.1:$(free_port)")
"${inside[@]}" "${entry[@]}" "${command[@]}" "${ports[@]}" >"$dir/node.log" 2>&1 &
pids+=($!)
until_true 30 "${inside[@]}" "${entry[@]}" status || fail "no node"
refused 1 NO_POOL "${inside[@]}" "${check[@]}"
"${inside[@]}" "${entry[@]}" disk add /var/lib/skerry/disk1 --size 1G >/dev/null || fail "disk add"
until_true 30 "${inside[@]}" "${check[@]}" || { "${inside[@]}" "${entry[@]}" status; fail "its health check fails"; }
[ -z "$("${inside[@]}" "${check[@]}")" ] || fail "its health check says something though all is well"
"${inside[@]}" "${entry[@]}" image create vol1 64M >/dev/null || fail "image create"
kill -TERM "${pids[0]}"
wait "${pids[0]}" || fail "the node ends with $?"
echo "the image has $(($(jq ".[0].Size" "$dir/image.json") >> 20)) MiB, and its node serves"
