"""The usual loop of kafka-python, with its defaults."""
import os

from kafka import KafkaConsumer

consumer = KafkaConsumer(
    os.environ["TOPIC"],
    bootstrap_servers=os.environ["BROKERS"].split(","),
    group_id=os.environ["GROUP"],
    auto_offset_reset="earliest",
)
for message in consumer:
    print(message.value.decode(), flush=True)
