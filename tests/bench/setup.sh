#!/usr/bin/env bash
# Installs what only the benchmark needs: system packages, and into target librdkafka from conda-forge and franz-go.
#
# Debian 12 has librdkafka 2.0.2, which pauses for up to a second whenever its queue is full.
set -euo pipefail
cd "$(dirname "$0")/../.."

tests/packages.sh bench
if ! command -v micromamba >/dev/null; then
    echo "micromamba is missing; see https://mamba.readthedocs.io" >&2
    exit 1
fi
PATH=$PATH:/usr/local/go/bin
if ! command -v go >/dev/null; then
    echo "go is missing; see https://go.dev/doc/install" >&2
    exit 1
fi
micromamba create --yes --quiet --prefix "$PWD/target/librdkafka" --override-channels --channel conda-forge librdkafka=2.14.1
echo "librdkafka: target/librdkafka"
go build -C tests/bench/peers/franz -o "$PWD/target/franz-go"
echo "franz-go: target/franz-go"
