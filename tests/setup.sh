#!/usr/bin/env bash
# Installs the packages and jars for the tests on real servers. Verifies what is already installed.
#
# With --all-brokers, also installs musl, Python clients and Kafka 0.10 to 4.0. Versions after 0.9 that Maven cannot
# fetch are reported and listed in the file brokers-not-there beside the jars.
#
# The jars are stored in $KZC_COMPONENTS, by default target/real-components. Only packages.sh can need root.
set -euo pipefail
CDPATH="" cd "$(dirname "$0")/.."

components=${KZC_COMPONENTS:-target/real-components}
not_there=$components/brokers-not-there
work=
# Maven runs too briefly to gain from the optimizing compiler.
export MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}"
trap 'rm -rf "$work"' EXIT

main() {
    case "$*" in
    --all-brokers) tests/packages.sh all-brokers ;;
    "") tests/packages.sh servers ;;
    *) fail "usage: tests/setup.sh [--all-brokers]" ;;
    esac
    mkdir -p "$components"
    ln -sf "$(tests/old_java.sh)" "$components/old-java"
    kdc
    postgresql
    pgbouncer
    duckdb
    : >"$not_there"
    jars kafka-0.8.2.2 kafka_2.10 \
        1c454a3a560603e00dd763f3f6e11c5fa1a2a2cfe8d8926134e09544bb5ffda5 kafka_2.10-0.8.2.2.jar \
        ecf415d739cf5d4288316004d3f1b7227be5238a56c225ea19d83a4602124bf6 kafka-clients-0.8.2.2.jar \
        8a375a1ef98cbc0e1f6e9dfd0d96d914b74d37ad00b4bf81beb77fa8f34d33ae zookeeper-3.4.6.jar
    jars kafka-0.9.0.1 kafka_2.11 \
        9a221dc8e247c8ea707d15dcfd39a48561bc92da39ba3d16f39c3b9336d82fc1 kafka_2.11-0.9.0.1.jar \
        4b75aaf899f4dcf04da68f5f199da0d3aa9e0c0aeb828f4b0241c61b1c10dba0 kafka-clients-0.9.0.1.jar \
        8a375a1ef98cbc0e1f6e9dfd0d96d914b74d37ad00b4bf81beb77fa8f34d33ae zookeeper-3.4.6.jar \
        aa44be64442b9cbc5edd521476b9f1c272eec6a53dca104cf3032f42ad20ff89 netty-3.7.0.Final.jar
    jars zookeeper-3.8.4 zookeeper \
        2d77b152039e7f85dc5438a9304febff86a2f3e55c88976a8be309af39028e97 zookeeper-3.8.4.jar
    # Most tests need these, so they cannot be skipped like the later ones.
    [ ! -s "$not_there" ] || fail "the tests need ZooKeeper and Kafka 0.8.2.2 and 0.9.0.1; check that Maven can reach its repository"
    jars kafka-4.4.0 kafka_2.13 \
        76d3314f873571677ff98620ab9a431e508e3687f921a3df4f70d692a970475e kafka_2.13-4.4.0.jar \
        1ab07317eb6633241392449d329dbdc5d9251e6ffc4926860f42dd966e88bdf9 kafka-clients-4.4.0.jar \
        5f5456c2976203525080220212639f7033274b94458ceabf44197f4800bd615c kafka-server-4.4.0.jar
    jars kafka-tools-4.4.0 kafka-tools \
        4eb9a7fbfd63badfd8d1a677aa2d54b47b2b2d442ff7d68fd223972afea1954c kafka-tools-4.4.0.jar \
        1ab07317eb6633241392449d329dbdc5d9251e6ffc4926860f42dd966e88bdf9 kafka-clients-4.4.0.jar
    [ -z "$*" ] || later_brokers
}

later_brokers() {
    promtool
    musl
    python_clients
    # Kafka 0.10 and 0.11 need classes that Java 11 removed. ZooKeeper 3.4.14 of Kafka 2.3 cannot connect on Java 14
    # and later (ZOOKEEPER-3779).
    jars kafka-0.10.2.2 kafka_2.11 \
        4ca720fc6a675a47a14e9c9bdd24a7ac491085ac5762c29f775c5955458e69f4 kafka_2.11-0.10.2.2.jar \
        cc2fb572646786035a64e559102a0c81d42b55ddbf94913adb0ea695561502a4 kafka-clients-0.10.2.2.jar \
        8cb261acc6dd550050039502129751d175990196e7fab98405ad7ea960fff912 zookeeper-3.4.9.jar \
        88b955a0df57880a26a74708bc34f74dcaf8ebf4e78843a28b50eae945732b06 jaxb-api-2.3.1.jar
    jars kafka-0.11.0.3 kafka_2.11 \
        1b5d2884e2c468039ac9c92483758640e3bac3344e5fad2b1ccb5b246d10c970 kafka_2.11-0.11.0.3.jar \
        41e3ce628ad8cd4bf0a276e9b24d57716ecc23d785b2c04caadac2c2ec4292ad kafka-clients-0.11.0.3.jar \
        caa38ce6b2f52c59c10b80f89abb544cc4279257805fc0c969010cbab1a11079 zookeeper-3.4.10.jar \
        88b955a0df57880a26a74708bc34f74dcaf8ebf4e78843a28b50eae945732b06 jaxb-api-2.3.1.jar
    jars kafka-1.1.1 kafka_2.12 \
        d7b77e3b150519724d542dfb5da1584b9cba08fb1272ff1e3b3d735937e22632 kafka_2.12-1.1.1.jar \
        a92dd1c76be061ad40e1d2421c8a6a3f148c6c3b82af2f2259ad40e7c400d7bc kafka-clients-1.1.1.jar \
        caa38ce6b2f52c59c10b80f89abb544cc4279257805fc0c969010cbab1a11079 zookeeper-3.4.10.jar
    jars kafka-2.3.1 kafka_2.12 \
        fece60fdccbdd32edf07013bf82bc2cbc9b4415038c214080573b70066459f36 kafka_2.12-2.3.1.jar \
        1426faeb8385f3b2174428fae092260862bfd9b78504d3839e1f84891cad7396 kafka-clients-2.3.1.jar \
        caa38ce6b2f52c59c10b80f89abb544cc4279257805fc0c969010cbab1a11079 zookeeper-3.4.10.jar
    jars kafka-2.8.2 kafka_2.13 \
        5e0fcbad2866367a25fc35bf9a0f4ba93fa774746b27de7f47b910427f9c95bc kafka_2.13-2.8.2.jar \
        0351de6b808f551e4c6cf230a83984d653e14776cc0f4621e7a3eab377e2f621 kafka-clients-2.8.2.jar \
        f2418387b8a93c1141f688126535440b57d7d1385289b682c7e79c8466a3b4a6 zookeeper-3.5.9.jar
    jars kafka-3.9.2 kafka_2.13 \
        dddf49b18c931301fece0048a76d6b0956c36c8b1d1fc721bfed318aa6ee3e4f kafka_2.13-3.9.2.jar \
        014b4ef36884478a932641818b080c36a8f8e2e92dc771e800c9d2694f4f83d8 kafka-clients-3.9.2.jar \
        2d77b152039e7f85dc5438a9304febff86a2f3e55c88976a8be309af39028e97 zookeeper-3.8.4.jar
    jars kafka-4.0.0 kafka_2.13 \
        b23db85319775d6c6a6755daaef8d161bc0d671c50c27273056a20a6074946b0 kafka_2.13-4.0.0.jar \
        8a8ad0ef4f7138b3f5c138ca4a921ba3cce5be64a82e82c370a9a134f31895a2 kafka-clients-4.0.0.jar \
        a19959f9817c326d0ac6d0add512d0c7c57cb542e4006afd1985cae04a9c4eb5 kafka-server-4.0.0.jar
}

# Installs what the static build of kzc needs.
musl() {
    local target
    target=$(uname -m)-unknown-linux-musl
    [ -d "$(rustc --print target-libdir --target "$target")" ] || quietly rustup target add "$target"
}

promtool() {
    if [ ! -x "$components/promtool" ] && ! link "$components" promtool; then
        # Debian 12 has it only in the package of the server.
        unpack promtool || unpack prometheus || fail "$output" "cannot download promtool; install it"
        mv "$work/usr/bin/promtool" "$components/promtool"
        rm -r "$work"
    fi
    echo "promtool: $components/promtool"
}

kdc() {
    local target=$components/kdc
    mkdir -p "$target"
    # The last file to arrive proves that the others are there.
    if [ ! -x "$target/krb5kdc" ] && ! link "$target" kdb5_util kadmin.local krb5kdc; then
        unpack krb5-kdc krb5-admin-server || fail "$output" "cannot download MIT's KDC; install it"
        mv -t "$target" "$work"/usr/lib/*/krb5/plugins/kdb/db2.so "$work"/usr/sbin/{kdb5_util,kadmin.local,krb5kdc}
        rm -r "$work"
    fi
    echo "kdc: $target"
}

postgresql() {
    local target=$components/postgresql version
    mkdir -p "$target"
    if [ ! -x "$target/postgres" ] && ! link "$target" initdb postgres; then
        # This package only names the present version.
        unpack postgresql || fail "$output" "cannot download PostgreSQL; put initdb and postgres on the PATH"
        version=$(dpkg-deb --field "$work"/*.deb Depends | grep -oP 'postgresql-\K[0-9]+')
        unpack "postgresql-$version" || fail "$output" "cannot download PostgreSQL $version"
        # Each test copies the folder, so it gets only the necessary parts.
        rm -rf "${target:?}/usr" "$work"/usr/share/{doc,locale} "$work/usr/lib/postgresql/$version/lib/bitcode"
        mv "$work/usr" "$target"
        ln -sft "$target" "usr/lib/postgresql/$version/bin"/{initdb,postgres}
        rm -r "$work"
    fi
    # Names a missing library.
    quietly "$target/postgres" --version
    echo "postgresql: $target"
}

pgbouncer() {
    local target=$components/pgbouncer
    if [ ! -x "$target" ] && ! link "$components" pgbouncer; then
        unpack pgbouncer || fail "$output" "cannot download PgBouncer; install it"
        mv "$work/usr/sbin/pgbouncer" "$target"
        rm -r "$work"
    fi
    # Names a missing library.
    quietly "$target" --version
    echo "pgbouncer: $target"
}

# link FOLDER PROGRAM...: links to the programs of the system. Fails unless it has them all.
link() {
    local paths
    paths=$(PATH=$PATH:/usr/sbin:/sbin type -P "${@:2}") || return
    xargs -d '\n' realpath --no-symlinks <<<"$paths" | xargs -d '\n' ln -sft "$1"
}

# Unpacks Debian packages into $work, because their installation would start system services. Needs no root.
unpack() {
    local package
    rm -rf "$work"
    work=$(mktemp -d "$(realpath "$components")/unpacking.XXXXXX") || exit
    if ! attempt env -C "$work" apt-get download "$@"; then
        # The system's lists can be missing or outdated, and only root can update them.
        local own_lists=(-o "Dir::State::Lists=$work" -o "Dir::Cache=$work")
        attempt apt-get "${own_lists[@]}" update || true
        local update_output=$output
        attempt env -C "$work" apt-get "${own_lists[@]}" download "$@" || {
            output=$update_output$'\n'$output
            return 1
        }
    fi
    for package in "$work"/*.deb; do
        quietly dpkg-deb --extract "$package" "$work"
    done
}

# Installs the program from the Python package of the DuckDB Foundation, because Debian has none.
duckdb() {
    local target=$components/duckdb
    if [ ! -x "$target" ]; then
        work=$(mktemp -d "$components/unpacking.XXXXXX")
        quietly python3 -m pip install --no-deps --only-binary :all: --target "$work" duckdb-cli==2.0.1
        chmod +x "$work/duckdb_cli/duckdb"
        mv "$work/duckdb_cli/duckdb" "$target"
        rm -r "$work"
    fi
    echo "duckdb: $target"
}

# Installs the versions of the table in tests/clients/README.md.
python_clients() {
    local target=$components/python-clients
    if [ ! -d "$target" ]; then
        work=$(mktemp -d "$components/unpacking.XXXXXX")
        quietly python3 -m pip install --only-binary :all: --target "$work" \
            aiokafka==0.15.0 confluent-kafka==2.17.0 kafka-python==3.0.13
        mv "$work" "$target"
    fi
    echo "python-clients: $target"
}

# jars NAME-VERSION ARTIFACT (SHA256 JAR)...: installs a Maven artifact and its dependencies.
# Replaces a folder in which one of the jars is missing or differs.
jars() {
    local name=$1 artifact=$2 target=$components/$1
    shift 2
    if ! verified "$target" "$@"; then
        if ! resolve "$name" "$artifact"; then
            printf '%s\n' "$name: not installed, Maven could not fetch $artifact:" "$(head -n 3 <<<"$output")" >&2
            echo "${name#kafka-}" >>"$not_there"
            rm -rf "$work"
            return
        fi
        verified "$target" "$@" || fail "the jars of $artifact are not those of $name"
    fi
    echo "$name: $target"
}

# Fails with a reason in $output if the artifact is not available.
resolve() {
    local name=$1 artifact=$2 target=$components/$1
    # The caller tests the status, so `set -e` does not apply here.
    work=$(mktemp -d "$components/unpacking.XXXXXX") || exit
    cat >"$work/pom.xml" <<POM
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>brokers</groupId><artifactId>of-the-tests</artifactId><version>1</version>
  <dependencies>
$(dependency "org.apache.${name%%-*}" "$artifact" "${name##*-}")
$(
        case $name in
        kafka-0.1[01].*) dependency javax.xml.bind jaxb-api 2.3.1 ;;
        kafka-2.3.*) dependency org.apache.zookeeper zookeeper 3.4.10 ;;
        zookeeper-*)
            dependency io.dropwizard.metrics metrics-core 4.1.12.1
            dependency org.xerial.snappy snappy-java 1.1.10.5
            dependency org.slf4j slf4j-reload4j 1.7.36
            ;;
        esac
    )
  </dependencies>
</project>
POM
    # All JVMs of the tests get a configuration for log4j, so no other logger may take its place.
    attempt timeout --foreground 600 mvn --quiet --batch-mode --file "$work/pom.xml" \
        dependency:copy-dependencies -DoutputDirectory=jars -DexcludeGroupIds=ch.qos.logback || return
    # One move, so that an interrupted run leaves no incomplete folder.
    rm -rf "$target"
    mv "$work/jars" "$target"
    rm -rf "$work"
}

dependency() {
    echo "<dependency><groupId>$1</groupId><artifactId>$2</artifactId><version>$3</version></dependency>"
}

verified() {
    local target=$1
    shift
    [ -d "$target" ] && (cd "$target" && printf '%s  %s\n' "$@" | sha256sum --check --status 2>/dev/null)
}

# Prints the output of a command only if the command fails.
quietly() {
    attempt "$@" || fail "$output" "failed: $*"
}

# Stores the output of a command in $output.
attempt() {
    output=$(DEBIAN_FRONTEND=noninteractive "$@" 2>&1)
}

fail() {
    printf '%s\n' "$@" >&2
    exit 1
}

main "$@"
