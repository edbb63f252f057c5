"""Prints the p99 of single writes at a fixed rate, in ms. It is a process of its own, so that no proxy holds its interpreter lock.

python produce_latency.py ADDRESS TOPIC RECORD_BYTES RECORDS_PER_S SECONDS
"""

import functools
import os
import statistics
import sys
import time

from confluent_kafka import KafkaError, Message, Producer

WAIT_S = 60


def main(address: str, topic: str, size: int, rate: int, seconds: float) -> None:
    producer, value = Producer({"bootstrap.servers": address, "linger.ms": 0, "acks": "all"}), os.urandom(size)
    taken: list[float] = []

    def on_delivery(sent: float, error: KafkaError | None, _: Message) -> None:
        assert error is None, error
        taken.append(time.perf_counter() - sent)

    def send() -> None:
        producer.produce(topic, value, partition=0, on_delivery=functools.partial(on_delivery, time.perf_counter()))

    send()
    assert producer.flush(WAIT_S) == 0
    start = time.perf_counter()
    # Records are sent on schedule, so a stall counts for all that were due meanwhile.
    for number in range(int(rate * seconds)):
        while (left := start + number / rate - time.perf_counter()) > 0:
            producer.poll(max(left, 0.001))
        send()
    assert producer.flush(WAIT_S) == 0
    print(statistics.quantiles(taken[1:], n=100)[98] * 1000)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]), float(sys.argv[5]))
