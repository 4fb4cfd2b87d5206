#!/bin/sh
# Looks in the binary for what compiler and linker do against a bug in memory. CMakeLists.txt asks them for it.
#
#     tests/hardened.sh BUILD_DIR     of a build without sanitizers

set -eu

binary=${1:?usage: hardened.sh BUILD_DIR}/skerry
status=0

# has WHAT PATTERN TEXT
has() {
    printf '%s\n' "$3" | grep -qE "$2" || { echo "$binary: no $1"; status=1; }
}

# A frame of several pages is touched page by page, so that it cannot step over the guard page.
probes() {
    objdump --disassemble --no-show-raw-insn "$binary" |
        awk '/sub +\$0x1000,%rsp/ { page = NR } /\$0x0,\(%rsp\)/ && NR == page + 1 { count++ } END { print count + 0 }'
}

has "position-independent executable" 'FLAGS_1.* PIE' "$(readelf --wide --dynamic "$binary")"
has "part that is read-only after relocation" GNU_RELRO "$(readelf --wide --program-headers "$binary")"
has "relocation at the start, without which that part is small" BIND_NOW "$(readelf --wide --dynamic "$binary")"
has "stack protector" __stack_chk_fail "$(nm --dynamic "$binary")"
has "lengths checked by the C library" '__(memcpy|snprintf)_chk' "$(nm --dynamic "$binary")"
if [ "$(uname -m)" = x86_64 ]; then
    has "probing of large stack frames" '^[1-9]' "$(probes)"
    has "mark where an indirect jump may land" endbr64 "$(objdump --disassemble=main "$binary")"
fi
# No rule can be switched off (base/mutant.h).
if readelf --wide --sections "$binary" | grep -qE 'skerry_(mutants|marks)'; then
    echo "$binary: it has mutants or marks"
    status=1
fi
[ "$status" -ne 0 ] || echo "hardened: nothing is missing"
exit "$status"
