# shellcheck shell=bash disable=SC2154
# Small memory budgets, and how many look-ups they make miss. Sourced by run.sh.

draw_memory() {
    local budgets=(auto 256K 64K)
    memory=${memory:-${budgets[seed % 3]}}
}

# The counters end with their process, so this is called before each fault.
sample_lookups() {
    local k
    for k in $(seq "$nodes"); do
        cli "$k" -o json osd list 2>/dev/null |
            jq -c ".[] | select(.index != null) | {life: [.id, ${node[k]}], index}" >>"$dir/lookups" || true
    done
}

note_misses() {
    sample_lookups
    note memory "\"$memory\""
    note miss_percent "$(jq -s 'group_by(.life) | map(last.index) |
        100 * (map(.misses) | add // 0) / ([(map(.hits + .misses) | add), 1] | max) | floor' "$dir/lookups")"
}
