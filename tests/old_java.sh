#!/usr/bin/env bash
# Prints the path of a Java for ZooKeeper and for Kafka before 4.0. Fails silently if the system has none.
#
# Their logins call `Subject.getSubject`, which fails from Java 23 on. So a newer Java on the PATH is passed over.
set -euo pipefail

for java in "$(type -P java)" /usr/lib/jvm/*/bin/java; do
    if [[ $("$java" --list-modules 2>&1) =~ jdk\.compiler@(1[7-9]|2[0-2]) ]]; then
        realpath "$java"
        exit
    fi
done
exit 1
