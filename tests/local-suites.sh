#!/usr/bin/env bash
# Runs the tests that need no cluster, once they are built. The last lines have the command for each test that failed.
# `quick` runs the unit tests and a few tests of the suite `local`: `make quick`.
# `all` runs the unit tests and that whole suite: `make test`.
# `black_box` runs only that suite: `make test-programs`.
set -euo pipefail
cd "$(dirname "$0")/.."

# Most tests wait for k6 most of the time, so more of them run at once than there are cores.
readonly THREADS=${TEST_THREADS:-12}

# A start, passed and failed runs in both modes, and the manual's links.
readonly QUICK=(
    published_time::no_request_comes_before_the_start_time
    start_precision::the_result_bounds_how_far_apart_the_runners_reach_the_target
    interleaving::the_turns_are_those_of_the_runners_that_came
    totals::the_counts_are_what_the_target_saw::measuring
    totals::the_counts_are_what_the_target_saw::start_only
    several_scripts::a_threshold_that_one_script_misses_fails_the_test_and_is_named_with_it
    start_only::each_k6_judges_its_own_thresholds
    manual::all_links_lead_somewhere
    manual::the_page_of_options_has_what_help_says
)

logs=$(mktemp --directory)
trap 'rm -r "$logs"' EXIT
touch "$logs/unit" "$logs/local"
has_failed=false

# local_tests [OPTION OF THE TEST HARNESS]…
local_tests() {
    cargo test --workspace --test local -- "$@" 2>&1 | tee --append "$logs/local" || has_failed=true
}

# beside_unit_tests COMMAND…: the unit tests use the CPU time that the command leaves. Their output follows its own.
beside_unit_tests() {
    # A command in the background would ignore Ctrl-C.
    env --default-signal=INT cargo test --workspace --lib --bins --no-fail-fast --quiet &>"$logs/unit" &
    "$@"
    wait $! || has_failed=true
    grep --invert-match --extended-regexp '^$|^running [0-9]+ tests?$| 0 passed; 0 failed' "$logs/unit"
}

parallel_tests() { local_tests --test-threads "$THREADS" --skip alone::; }
alone_tests() { local_tests --test-threads 1 alone::; }

quick() {
    # The test harness ignores a name that no test has.
    if [[ $(cargo test --workspace --test local --quiet -- --list --exact "${QUICK[@]}" | grep -c ': test$') != "${#QUICK[@]}" ]]; then
        echo "$0: one of these tests was renamed or removed: ${QUICK[*]}" >&2
        exit 1
    fi
    beside_unit_tests local_tests --test-threads "$THREADS" --exact "${QUICK[@]}"
}

all() {
    beside_unit_tests parallel_tests
    alone_tests
}

black_box() {
    parallel_tests
    alone_tests
}

# message_of TEST LOG: where a test has failed, and why. The whole output of its programs is further up.
message_of() {
    awk -v heading="---- $1 stdout ----" '
        /^(---- |failures:$)/ { is_of_test = $0 == heading }
        is_of_test && / panicked at / { lines_left = 4 }
        is_of_test && (lines_left-- > 0 || /^ +(left|right): /) { print "  | " $0 }' "$2"
}

# name_failures LOG COMMAND: prints the name of each test that failed in a log, the beginning of its message, and the
# command that runs only that test.
name_failures() {
    local name
    sed --quiet --regexp-extended 's/^---- (\S+) stdout ----$/\1/p' "$1" | while read -r name; do
        printf '\nFAILED: %s\n' "$name"
        message_of "$name" "$1"
        printf '  %s -- --exact %s\n' "$2" "$name"
    done
}

"${1:?usage: tests/local-suites.sh quick|all|black_box}"
if $has_failed; then
    name_failures "$logs/unit" 'cargo test --workspace --lib --bins'
    name_failures "$logs/local" 'cargo build --workspace --bins --test local && cargo test --workspace --test local'
    exit 1
fi
