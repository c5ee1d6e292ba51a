#!/usr/bin/env bash
# Installs librdkafka from conda-forge into target/librdkafka. Only the benchmark needs it.
#
# Debian 12 has version 2.0.2, which pauses for up to a second whenever its queue is full.
set -euo pipefail
cd "$(dirname "$0")/../.."

if ! command -v micromamba >/dev/null; then
    echo "micromamba is missing; see https://mamba.readthedocs.io" >&2
    exit 1
fi
micromamba create --yes --quiet --prefix "$PWD/target/librdkafka" --override-channels --channel conda-forge librdkafka=2.14.1
echo "librdkafka: target/librdkafka"
