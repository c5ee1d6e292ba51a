#!/usr/bin/env bash
# Installs the system packages that the given purposes lack, as root or through sudo. Otherwise lists them, and fails.
#
# compiler     a build with the default features, and its tests
# features     a build with all features
# servers      the tests on real servers
# all-brokers  those of tests/run.sh --all-brokers
# arm          a build for 64-bit ARM, and its emulator
# lints        .ci/run
# bench        the benchmark
set -euo pipefail
# Some systems give these folders only to root.
with_sbin=$PATH:/usr/sbin:/sbin
things=() packages=()

main() {
    local purpose
    for purpose in "${@:-}"; do
        case $purpose in
        compiler) compiler ;;
        features) all_features ;;
        servers) servers ;;
        all-brokers)
            servers
            program musl-gcc musl-tools
            has apt-get || program promtool prometheus
            ;;
        arm) arm ;;
        lints)
            program git
            program shellcheck
            ;;
        bench)
            program ip iproute2
            program kcat
            program time
            program zstd
            ;;
        *)
            echo "usage: tests/packages.sh (compiler | features | servers | all-brokers | arm | lints | bench)..." >&2
            exit 2
            ;;
        esac
    done
    [ ${#packages[@]} -eq 0 ] || install || list
    [[ $* != *servers* && $* != *all-brokers* ]] || check_java
}

compiler() {
    has_header stdio.h || lacks "a C compiler" gcc libc6-dev
}

# The feature `kerberos` generates its bindings during the build.
all_features() {
    compiler
    program pkg-config
    pkg-config --exists mit-krb5-gssapi 2>/dev/null || has_header gssapi/gssapi.h || lacks "the GSSAPI headers" libkrb5-dev
    [ -n "${LIBCLANG_PATH:-}" ] || has_library 'libclang[-0-9]*\.so ' || has clang || lacks libclang libclang-dev
}

servers() {
    all_features
    program java default-jre-headless
    # If the default package is installed and too new, `check_java` names the cure.
    has_old_java || [ -e /usr/lib/jvm/default-java ] || lacks "Java 17 to 22" default-jre-headless
    program mvn maven
    python3 -m pip --version &>/dev/null || lacks pip python3-pip
    program kcat
    program faketime
    program jq
    program kadmin krb5-user
    if ! PATH=$with_sbin has krb5kdc kdb5_util kadmin.local; then
        if has apt-get; then
            # setup.sh unpacks the KDC, because its packages would start system services.
            has_library 'libverto-libev\.so' || lacks libverto libverto1 libverto-libev1
        else
            lacks "MIT's KDC" krb5-kdc krb5-admin-server
        fi
    fi
    has initdb postgres || postgresql
    PATH=$with_sbin has pgbouncer || pgbouncer
}

postgresql() {
    if has apt-get; then
        # setup.sh unpacks the server too, so only its libraries and time zones are installed.
        has_library 'libpq\.so' || lacks libpq libpq5
        has_library 'libxml2\.so' || lacks libxml2 libxml2
        # The package of the library itself has a version in its name.
        has_library 'libicui18n\.so' || lacks ICU libicu-dev
        [ -e /usr/share/zoneinfo/UTC ] || lacks "the time zones" tzdata
    else
        lacks "PostgreSQL's initdb and postgres" postgresql
    fi
}

pgbouncer() {
    if has apt-get; then
        # setup.sh unpacks it too. The names of the libraries' own packages differ between systems.
        has_library 'libevent-2[.0-9]*\.so' || lacks libevent libevent-dev
        has_library 'libcares\.so' || lacks c-ares libc-ares-dev
    else
        lacks PgBouncer pgbouncer
    fi
}

arm() {
    has_header stdio.h aarch64-linux-gnu-gcc || lacks "a C compiler for ARM" gcc-aarch64-linux-gnu libc6-dev-arm64-cross
    program qemu-aarch64 qemu-user
}

# The tests must pass on a Debian 12 with only Rust, whose newest Java is 17. So only the benchmark requires Java 25.
# The default package of an older system would not help.
check_java() {
    [[ $(java --list-modules 2>&1) =~ jdk\.compiler@([0-9]+) && ${BASH_REMATCH[1]} -ge 17 ]] || {
        echo "$(type -P java) is older than Java 17 or has no compiler; put a newer JDK first on the PATH" >&2
        exit 1
    }
    has_old_java || {
        echo "Kafka before 4.0 needs Java 17 to 22; install such a JDK in /usr/lib/jvm, or put it first on the PATH" >&2
        exit 1
    }
}

has_old_java() {
    "$(dirname "$0")/old_java.sh" >/dev/null
}

# program NAME [PACKAGE]
program() {
    has "$1" || lacks "$1" "${2:-$1}"
}

has() {
    type -P "$@" >/dev/null
}

# has_header NAME [COMPILER]
has_header() {
    "${2:-cc}" -E - <<<"#include <$1>" &>/dev/null
}

has_library() {
    [[ $(PATH=$with_sbin ldconfig -p 2>/dev/null) =~ $1 ]]
}

# lacks THING PACKAGE...
lacks() {
    [[ " ${packages[*]:-} " != *" $2 "* ]] || return 0
    things+=("$1")
    packages+=("${@:2}")
}

install() {
    local output apt=(env DEBIAN_FRONTEND=noninteractive apt-get)
    has apt-get || return
    if [ "$(id -u)" != 0 ]; then
        has sudo || return
        # Without a terminal, a request for the password would stop the run.
        [ -t 0 ] || sudo -n true 2>/dev/null || return
        apt=(sudo "${apt[@]}")
    fi
    echo "installing ${packages[*]}"
    output=$(
        # One broken repository gives status 100, but the others can have the packages. A refusal of sudo gives 1.
        "${apt[@]}" update 2>&1 || [ $? = 100 ] || exit
        "${apt[@]}" install -y --no-install-recommends "${packages[@]}" 2>&1
    ) || {
        echo "$output" >&2
        return 1
    }
}

list() {
    local names
    printf -v names '%s, ' "${things[@]}"
    cat >&2 <<TEXT
missing: ${names%, }
On Debian or Ubuntu, run this as root, and try again:
    apt-get update; apt-get install -y --no-install-recommends ${packages[*]}
TEXT
    exit 1
}

main "$@"
