# shellcheck shell=bash
# Functions that time the steps of a script, and run them in parallel.

# Incremental data and line tables slow down a first build. All scripts need the same values to share one build.
# Set `CARGO_INCREMENTAL=1` if you run a script after each small change.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0} CARGO_PROFILE_DEV_DEBUG=${CARGO_PROFILE_DEV_DEBUG:-0}

# step COMMAND...: runs a command and prints its seconds.
step() {
    local began=$SECONDS
    echo "=== $*"
    "$@"
    echo "=== $((SECONDS - began)) s: $*"
}

# filtered COMMAND... -- ARGUMENT...: runs `cargo test`, but fails if a filter or `--ignored` selects no test.
# Cargo passes in that case, so a renamed module would lose its tests in silence.
filtered() {
    local word listed command=()
    for word; do
        command+=("$word")
        [ "$word" != -- ] || break
    done
    for word in "${@:${#command[@]}+1}"; do
        [[ $word != -* || $word == --ignored ]] || continue
        listed=$("${command[@]}" --list --format=terse "$word") || return
        [ -n "$listed" ] || {
            echo "the filter $word selects no test; correct it in $0" >&2
            return 1
        }
    done
    "$@"
}

# together FUNCTION...: runs the functions in parallel, prints their output in order, and exits if one has failed.
together() {
    local name failed=()
    declare -gA running=()
    logs=$(mktemp -d)
    trap stop_running EXIT
    # Job control gives each function its own process group, which includes the servers of its tests.
    set -m
    for name; do
        : >"$logs/$name"
        "$name" >"$logs/$name" 2>&1 </dev/null &
        running[$name]=$!
    done
    set +m
    for name; do
        # Only `wait` lets a signal end the script at once.
        tail --lines=+1 --follow --sleep-interval=0.1 --pid="${running[$name]}" "$logs/$name" &
        wait $!
        # The last step that began is the one that has failed.
        wait "${running[$name]}" || failed+=("$(sed -n 's/^=== \(failed: \)\?\([^0-9]\)/\2/p' "$logs/$name" | tail -n 1)")
        unset "running[$name]"
    done
    rm -r "$logs"
    trap - EXIT
    [ ${#failed[@]} -eq 0 ] || {
        printf '=== failed: %s\n' "${failed[@]}" >&2
        exit 1
    }
}

stop_running() {
    local group
    for group in "${running[@]}"; do
        kill -- "-$group" 2>/dev/null || true
    done
    wait
    # Servers need a moment to end.
    for group in "${running[@]}"; do
        for _ in {1..50}; do
            kill -0 -- "-$group" 2>/dev/null || break
            sleep 0.1
        done
    done
    rm -r "$logs"
}
