"""The usual loop of confluent-kafka, with its defaults. With the argument `pool`, another thread prints."""
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer

consumer = Consumer({
    "bootstrap.servers": os.environ["BROKERS"],
    "group.id": os.environ["GROUP"],
    "auto.offset.reset": "earliest",
})
consumer.subscribe([os.environ["TOPIC"]])
pool = ThreadPoolExecutor(1)
while True:
    message = consumer.poll(1)
    if message is None or message.error():
        continue
    if "pool" in sys.argv:
        pool.submit(print, message.value().decode(), flush=True)
    else:
        print(message.value().decode(), flush=True)
