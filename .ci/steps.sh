# shellcheck shell=bash
# What .ci/run and .ci/long share: running steps, and the table of their times. A step is a function of the script.

# shellcheck source=.ci/packages.sh
source .ci/packages.sh

export CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-always}
# What is built here is built once.
export CARGO_INCREMENTAL=0
# Huge pages for the allocator of rustc. Page faults are slow in a virtual machine.
export MALLOC_CONF=thp:always,metadata_thp:always

step_times=$(mktemp)
# By the id of the process.
background_logs=()
# Whether the other steps still run after one has failed.
keep_going=false
# The script sets it in its last line. After a signal, a trap on EXIT may see the status 0.
has_passed=false

# Each takes half a minute or more, and only .ci/long runs it. They are in `simulations`, `operations` and `hosts`.
# shellcheck disable=SC2034 # the scripts use it
slow_tests=(
    backup::a_million_rows_reach_the_other_member
    canaries::each_invariant_can_fail
    canaries::random::random_trials_find_each_broken_rule
    engines::a_hundred_engines
    failing_leaders::the_delay_doubles
    fleet::a_busy_node_causes_no_plans
    fleet::a_rolling_deployment
    middleboxes::a_kill_is_noticed_at_once_behind_a_firewall
    scenarios::islands_that_lived_apart_for_a_day
    shedding::an_overloaded_mailbox_answers_nine_tenths
    soak::nothing_grows_in_thirty_days
    startup_checks::a_node_whose_seed_refuses_its_key_never_bootstraps
    trials::clusters_around_the_size
    upstream_bugs::thresholds::writes_reach_all_nodes_around_the_relay_threshold
)

# `run STEP...` runs steps one after the other.
run() {
    local step began status processor usage=$step_times.$BASHPID
    for step in "$@"; do
        if ! declare -F "$step" >/dev/null; then
            echo "$0 has no step $step" >&2
            exit 2
        fi
        printf '\n== %s ==\n' "$step"
        began=$SECONDS
        # In a subshell, `times` counts only the programs of this step.
        set +e
        (
            set -e
            "$step"
            times >"$usage"
        )
        status=$?
        set -e
        if ((status != 0)); then
            printf '%-16s %7d %7d %9s\n' "$step" "$began" $((SECONDS - began)) FAILED >>"$step_times"
            if $keep_going; then continue; else exit "$status"; fi
        fi
        processor=$(awk -F '[ms ]+' 'NR == 2 { printf "%d", ($1 + $3) * 60 + $2 + $4 }' "$usage")
        printf '%-16s %7d %7d %9d\n' "$step" "$began" $((SECONDS - began)) "$processor" >>"$step_times"
    done
}

# `start_background NICENESS LOG STEP...` runs steps at a low priority. They get a process group, so that a failure of
# another step can end all of them.
start_background() {
    local niceness=$1 log=$2
    shift 2
    set -m
    (
        renice --priority "$niceness" --pid "$BASHPID" >/dev/null
        run "$@"
    ) >"$log" 2>&1 &
    set +m
    background_logs[$!]=$log
}

wait_for_background() {
    local process status
    for process in "${!background_logs[@]}"; do
        status=0
        wait "$process" || status=$?
        cat "${background_logs[process]}"
        unset 'background_logs[process]'
        ((status == 0))
    done
}

# For a trap on EXIT.
finish() {
    local process
    for process in "${!background_logs[@]}"; do
        kill -- "-$process" 2>/dev/null || true
    done
    report
}

# Prints the steps that have run, and the result.
report() {
    printf '\n%-16s %7s %7s %9s\n' 'step, in seconds' began took processor
    cat "$step_times"
    rm -f "$step_times" "$step_times".*
    if $has_passed; then
        printf '\nall passed in %d s\n' "$SECONDS"
    else
        printf '\nFAILED after %d s\n' "$SECONDS"
    fi
}

target_directory() {
    cargo metadata --locked --no-deps --format-version 1 | sed 's/.*"target_directory":"\([^"]*\)".*/\1/'
}

# Builds the example `simulate` with the library of `cargo test-long`, and prints its path.
optimized_simulator() {
    cargo test-long --locked --test simulations --no-run >&2 || return
    echo "$(target_directory)/debug/simulate"
}
