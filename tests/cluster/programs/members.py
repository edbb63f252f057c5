"""members.py TOPIC KIND/GROUP/ADDRESS...: group members on librdkafka, with its default timeouts.

KIND is classic, consumer or share. Each member prints "GROUP read VALUE" for a record, and "GROUP lost" when it is fenced."""

import os
import sys
import threading

from confluent_kafka import Consumer, ShareConsumer


def run(topic: str, kind: str, group: str, address: str) -> None:
    def report(event: str) -> None:
        os.write(1, f"{group} {event}\n".encode())

    settings = {"bootstrap.servers": address, "group.id": group, "topic.metadata.refresh.interval.ms": 10_000}
    if kind == "share":
        consumer = ShareConsumer(settings)
        consumer.subscribe([topic])
    else:
        consumer = Consumer({**settings, "group.protocol": kind, "auto.offset.reset": "earliest"})
        consumer.subscribe([topic], on_lost=lambda *_: report("lost"))
    while True:
        for message in consumer.poll(0.5) if kind == "share" else consumer.consume(1, 0.5):
            report(f"error {message.error()}" if message.error() else f"read {message.value().decode()}")


if __name__ == "__main__":
    for member in sys.argv[2:]:
        threading.Thread(target=run, args=[sys.argv[1], *member.split("/")]).start()
