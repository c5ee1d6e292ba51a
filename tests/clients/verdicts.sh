#!/usr/bin/env bash
# Prints the verdicts for the table in tests/clients/README.md. Run it in the top folder.
#
# It needs kzc, kcat, Go and the Python clients, and the jars of Kafka 0.8.2.2 in $OLD_JARS and of 4.4.0 in $NEW_JARS.
# The table comes from Linux with two cores, OpenJDK 17, Python 3.11 and Go 1.27.
# aiokafka passes, but commits in another task, so it can lose a message if a handler awaits.

# This tool starts at the end without --from-beginning, and refuses that flag once the group has offsets.
# So only the first copy gets it.
JAVA=$(tests/old_java.sh) CLASSPATH=${OLD_JARS:?} kzc drill -- sh -c '$JAVA kafka.tools.ConsoleConsumer --zookeeper $ZOOKEEPER --topic $TOPIC --consumer.config $CONSUMER_PROPERTIES \
  $(mkdir $CONSUMER_PROPERTIES.first 2>/dev/null && echo --from-beginning)'
CLASSPATH=${NEW_JARS:?} kzc drill --kafka-version 4.4 -- sh -c 'java org.apache.kafka.tools.consumer.ConsoleConsumer --bootstrap-server $BROKERS --topic $TOPIC --command-config $CONSUMER_PROPERTIES'
kzc drill --kafka-version 4.4 -- sh -c 'kcat -u -F $CONSUMER_PROPERTIES -G $GROUP $TOPIC'
for program in tests/clients/*.py; do kzc drill --kafka-version 4.4 -- python3 $program; done
go build -C tests/bench/peers/franz -o "$PWD/target/franz" "$PWD/tests/clients/with_franz.go" || exit
kzc drill --kafka-version 4.4 -- target/franz
