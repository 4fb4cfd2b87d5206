# shellcheck shell=bash disable=SC2154
# Snapshots of the loads' images, which are deleted so that their merges meet faults and recoveries. Sourced by run.sh.
# A cluster that is full, or has just had a fault, may refuse either command. So only the whole run is judged.

snapshots_taken=0
declare -A merges_met=([at_fault]=0 [at_recovery]=0)

snapshots_of() { cli 1 -o json snapshot list "$1" 2>/dev/null | jq -r ".[] | \"$1@\" + (.name | sub(\".*@\"; \"\"))"; } # IMAGE
merges_are() { cli 1 -o json jobs | jq -e "any(.kind == \"merge\") == $1"; }                                          # true|false

# Up to four of each image.
take_snapshots() {
    [ "$(snapshots_of vol | wc -l)" -le 2 ] || return 0
    for _ in 1 2; do
        snapshots_taken=$((snapshots_taken + 1))
        cli 1 snapshot create {vol,served}@s$snapshots_taken >/dev/null 2>&1 || true
        sleep 0.5
    done
}

start_merge() { # at_fault|at_recovery
    local doomed
    mapfile -t doomed < <(for image in served vol; do snapshots_of $image | shuf -n 1; done)
    if cli 1 snapshot delete "${doomed[@]}" >/dev/null 2>&1 && merges_are true >/dev/null 2>&1; then
        merges_met[$1]=$((merges_met[$1] + 1))
    fi
}

judge_merges() {
    local began=$SECONDS
    [ "${merges_met[at_fault]}" -gt 0 ] || fail "no fault met a merge"
    until_true 180 merges_are false || fail "merges do not end: $(cli 1 jobs)"
    note merges "{at_fault: ${merges_met[at_fault]}, at_recovery: ${merges_met[at_recovery]}, seconds_to_end: $((SECONDS - began))}"
}
