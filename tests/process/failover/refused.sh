#!/bin/bash
# A node whose address refuses connections while it lives, behind a proxy: it is not taken for dead, others
# serve in its place, and its disk comes back by itself when it is reached again.
#
#   tests/process/failover/refused.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-io python3

cli() { "$skerry" --admin "$dir/n$1.sock" "${@:2}"; }
answers() { cli "$1" -o json status | jq -e '.raft.leader != 0'; }
whole() { cli "$1" -o json status | jq -e '.pgs.total > 0 and .pgs.whole == .pgs.total and .osds.up == 3 and .writable'; }
start() {
    "$skerry" node --dir "$dir/n$1" --admin "$dir/n$1.sock" --nbd "127.0.0.1:$(free_port)" --nfs off --s3 off --http off "${@:2}" >>"$dir/n$1.log" 2>&1 &
    pids+=($!)
    until_true 20 answers "$1" || fail "node $1 has no leader"
}

# What stands between node 3 and the others: connections to its advertised address are passed on while it runs.
inner=127.0.0.1:$(free_port)
outer=127.0.0.1:$(free_port)
door_open() {
    python3 - "$outer" "$inner" <<'PY' &
import asyncio, sys

outer, inner = (a.rsplit(":", 1) for a in sys.argv[1:])

async def pass_on(reader, writer):
    try:
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()
    except OSError:
        pass
    writer.close()

async def serve(reader, writer):
    try:
        there = await asyncio.open_connection(*inner)
    except OSError:
        writer.close()
        return
    await asyncio.gather(pass_on(reader, there[1]), pass_on(there[0], writer))

async def main():
    async with await asyncio.start_server(serve, *outer) as server:
        await server.serve_forever()

asyncio.run(main())
PY
    door=$!
    pids+=("$door")
}
door_shut() {
    kill -KILL "$door"
    wait "$door" 2>/dev/null || true
}

"$skerry" init --dir "$dir/n1" --name one --listen "127.0.0.1:$(free_port)" >/dev/null
join() { "$skerry" token show --dir "$dir/n1" | "$skerry" join - "$@" >/dev/null; }
start 1
join --dir "$dir/n2" --name two --listen "127.0.0.1:$(free_port)"
start 2
door_open
join --dir "$dir/n3" --name three --listen "$inner"
printf '[net]\nadvertise = %s\n' "$outer" >"$dir/n3/node.conf"
start 3
for k in 1 2 3; do cli $k disk add "$dir/d$k" --size 256M >/dev/null || fail "disk add $k"; done
until_true 40 whole 1 || { cli 1 status; fail "not every PG is whole"; }
cli 1 image create vm 32M >/dev/null
image=nbd://$(jq -r .nbd "$dir/n1/ports")/vm
qemu-io -f raw -c "write -P 1 0 32M" "$image" | grep -q "wrote" || fail "the image cannot be written"

lives() { grep -c 'msg="\?was declared dead and lives' "$dir/n3.log" || true; }
process=$(cat "$dir/n3/pid")
writes() { timeout 40 qemu-io -f raw -c "write -P $1 0 16M" "$image" | grep -q "wrote" || fail "no writes while node 3 is not reached"; }
returns() {
    door_open
    until_true 60 whole 1 || { cli 1 status; fail "node 3 is reached again, but not every PG is whole"; }
}
door_shut
writes 2
sleep 3
[ "$(lives)" = 0 ] || fail "a proxy that refuses connections gets a live OSD declared dead"
returns

# If it has also been silent until its connections timed out, nothing tells it from a dead node.
kill -STOP "$process"
sleep 5
door_shut
is_dead() { cli 1 meta dump | jq -e 'any(.osd[]; .dead_incarnation > 0)'; }
until_true 20 is_dead || true
kill -CONT "$process"
has_noticed() { [ "$(lives)" -gt 0 ]; }
until_true 20 has_noticed || fail "node 3 was silent and refused connections, and nobody took it for dead"
writes 3
returns
[ "$process" = "$(cat "$dir/n3/pid")" ] || fail "node 3 was started again"

# What it has is what was written meanwhile: it serves alone with one other.
image=nbd://$(jq -r .nbd "$dir/n3/ports")/vm
first=$(node_pid "$dir/n1")
kill -KILL "$first"
wait "$first" 2>/dev/null || true
qemu-io -f raw -c "read -P 3 0 16M" -c "read -P 1 16M 16M" "$image" >"$dir/read.out" 2>&1 || { cat "$dir/read.out"; fail "node 3 cannot be read from"; }
! grep -q "failed" "$dir/read.out" || fail "node 3 reads other data"
