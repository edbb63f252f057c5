"""broker.py IMAGE kraft|zookeeper: starts a broker, prints its address, and stops it when standard input ends."""

import sys

from testcontainers.community.kafka import KafkaContainer

image, mode = sys.argv[1:]
container = KafkaContainer(image)
if mode == "kraft":
    container.with_kraft()
container.start(timeout=120)
print(container.get_bootstrap_server(), flush=True)
sys.stdin.read()
container.stop()
