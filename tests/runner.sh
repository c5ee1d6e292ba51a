#!/usr/bin/env bash
# Starts a test program in a state that does not depend on the caller. Cargo calls it; see .cargo/config.toml.
#
# A test cannot do that itself: a change of its own variables or ignored signals needs unsafe code.
#
# Cargo finds this file only inside the project; without Cargo, run `tests/runner.sh PROGRAM`.
# It restores SIGHUP, so a run that must outlast its terminal needs `nohup tests/run.sh` or `setsid cargo test`.
# `KZC_JAVA_OPTIONS` sets `JAVA_TOOL_OPTIONS` for the JVMs of the tests.

# `cargo run` uses the runner too, and its program needs the user's state. Only tests and benchmarks have these names.
[[ $1 =~ (-[0-9a-f]{16}|/rust_out)$ ]] || exec "$@"

# Hides a variable under another name, from which support/cargo.rs restores it for a build.
hide() {
    export "KZC_OUTER_$1=${!1}"
    export -n "${1?}"
}

for variable in $(compgen -e); do
    case $variable in
    CARGO | CARGO_* | HOME | JAVA_HOME | LD_LIBRARY_PATH | PATH) ;;
    KZC_* | LLVM_PROFILE_FILE | PROPTEST_* | RUST_BACKTRACE | RUST_TEST_* | *SAN_OPTIONS) ;;
    # Tests put temporary paths into command lines and property files without quotes.
    TMPDIR) [[ -w $TMPDIR && $TMPDIR =~ ^/[A-Za-z0-9/._-]*$ ]] || hide TMPDIR ;;
    *) hide "$variable" ;;
    esac
done
export LANG=C.UTF-8 TZ=UTC
[ -z "${KZC_JAVA_OPTIONS:-}" ] || export JAVA_TOOL_OPTIONS=$KZC_JAVA_OPTIONS

# Most tests wait, so they need more threads than a small machine has processors. `--test-threads` overrides this.
# The tests in real/ and the ignored ones start JVMs, which would need too much memory.
if [[ ${1##*/} != real-* && ! $* =~ --(include-)?ignored && $(nproc) -lt 8 ]]; then
    export RUST_TEST_THREADS=${RUST_TEST_THREADS:-8}
fi

umask 022
# Parallel clusters need many sockets.
[ "$(ulimit -Sn)" -ge 4096 ] || ulimit -Sn 4096 2>/dev/null || ulimit -Sn hard

# On a terminal, kzc prints colours, progress and hints, and wraps its help.
exec </dev/null
[ ! -t 1 ] || exec > >(cat)
[ ! -t 2 ] || exec 2> >(cat >&2)

# A shell cannot restore a signal that was ignored at its start. The option needs coreutils 8.31, and also unblocks.
env --default-signal true 2>/dev/null || exec "$@"
# env would take a path with `=` for a variable, so nice starts the program.
exec env --default-signal nice -n 0 "$@"
