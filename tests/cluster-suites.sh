#!/usr/bin/env bash
# `all` runs the suites `cluster` and `faults` on three shared clusters: `make test-cluster`.
# `core` runs a part of them on one: `make test-cluster-core`.
# Tests that mostly wait run side by side. Those that need the CPUs follow.
set -euo pipefail

tests=$(dirname "$0")
# Kubernetes and kubectl take most of the CPU time, and need less if they collect garbage less often. No pod gets this.
export GOGC=400

# suite NAME [OPTION OF THE TEST HARNESS]…: prints the output in one piece, because suites run side by side.
suite() {
    local output code=0
    output=$(cargo test --workspace --offline --test "$1" -- "${@:2}" 2>&1) || code=$?
    printf '== %s\n%s\n' "$*" "$output"
    return $code
}

# These stop the API server, so they have a cluster of their own.
without_api_server() {
    suite cluster api_server_away::
    suite faults --nocapture one_cluster::
}

in_two_clusters() {
    suite cluster --test-threads 3 two_clusters::
    suite faults --nocapture two_clusters::
}

with_api_server() {
    local lane
    suite cluster --test-threads 2 cut_off:: &
    lane=$!
    in_two_clusters
    wait $lane
    suite cluster --test-threads 6 --skip alone:: --skip api_server_away:: --skip observed:: --skip two_clusters:: \
        --skip cut_off:: --skip arm64::
    # Waits for the end of the third cluster.
    flock "$TMINUS_THIRD_CLUSTER" true
    suite cluster --test-threads 1 alone::
}

all() {
    TMINUS_THIRD_CLUSTER=$(mktemp)
    export TMINUS_THIRD_CLUSTER
    flock --no-fork "$TMINUS_THIRD_CLUSTER" "$tests/cluster.sh" "$0" without_api_server &
    third=$!
    trap 'kill $third 2>/dev/null || true; wait; rm "$TMINUS_THIRD_CLUSTER"' EXIT
    "$tests/clusters.sh" "$0" with_api_server
    wait $third
}

# named_tests NAME…: runs these cluster tests side by side.
named_tests() {
    # The test harness ignores a name that no test has.
    if [[ $(suite cluster --list --exact "$@" | grep -c ': test$') != "$#" ]]; then
        echo "$0: one of these tests was renamed or removed: $*" >&2
        return 1
    fi
    suite cluster --test-threads 6 --exact "$@"
}

# One test for each main use. They are named one by one, so that a new test does not make `.ci/run` longer.
core_in_cluster() {
    local core=(
        baked_image::a_job_that_would_give_a_wrong_result_gets_no_load
        baked_image::each_build_of_the_pages_pipeline_sends_each_row_once
        baked_image::entrypoint_scripts_behave_as_with_plain_k6
        baked_image::start_only::the_pods_start_together_and_run_as_without_tminus
        baked_image::suites::each_test_after_a_warm_up_has_its_start_its_result_and_its_verdict
        shipped_job::a_cancelled_pipeline_ends_the_load
        shipped_job::a_container_that_is_started_again_makes_no_second_load
        shipped_job::a_pod_that_was_evicted_is_replaced
        shipped_job::all_stages_start_at_once_in_each_pod_and_nothing_outlives_the_job
    )
    named_tests "${core[@]}"
    named_tests alone::six_pods_with_a_spike_and_a_rate_reach_the_target_together_in_each_stage
    named_tests one_clock::alone::nodes_that_are_under_a_second_apart_start_together
    named_tests baked_image::alone::a_starved_runner_and_a_slow_target_get_different_words
}

core() {
    "$tests/cluster.sh" "$0" core_in_cluster
}

"${1:?usage: tests/cluster-suites.sh all|core}"
