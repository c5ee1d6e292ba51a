"""The usual loop of aiokafka, with its defaults."""
import asyncio
import os

from aiokafka import AIOKafkaConsumer


async def main():
    async with AIOKafkaConsumer(
        os.environ["TOPIC"],
        bootstrap_servers=os.environ["BROKERS"],
        group_id=os.environ["GROUP"],
        auto_offset_reset="earliest",
    ) as consumer:
        async for message in consumer:
            print(message.value.decode(), flush=True)


asyncio.run(main())
