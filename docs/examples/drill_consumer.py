# A correct consumer for `kzc drill --kafka-version 4.4 -- python3 drill_consumer.py`. See docs/drills.md.
import os, signal, threading, confluent_kafka

stop = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stop.set())
settings = dict(line.strip().split("=", 1) for line in open(os.environ["CONSUMER_PROPERTIES"]))
consumer = confluent_kafka.Consumer({**settings, "enable.auto.offset.store": False})
consumer.subscribe([os.environ["TOPIC"]])
while not stop.is_set():
    if (message := consumer.poll(0.5)) is not None and not message.error():
        print(message.value().decode(), flush=True)
        consumer.store_offsets(message)  # The next commit may cover it.
consumer.close()  # Commits, and leaves the group.
