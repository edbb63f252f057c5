"""A shop that charges each order: first with a common bug, then without it."""

from collections.abc import Iterator
from contextlib import closing, contextmanager

from confluent_kafka import Consumer, KafkaException, Message, Producer


def order(servers: str, item: str) -> None:
    producer = Producer({"bootstrap.servers": servers})
    producer.produce("orders", item)
    producer.flush()


def charge(servers: str) -> None:
    """If the commit is lost, the charge stays, and the next consumer gets the order again."""
    producer = Producer({"bootstrap.servers": servers})
    with next_order(servers) as (consumer, message):
        producer.produce("charges", message.value())
        producer.flush()
        consumer.commit(message=message, asynchronous=False)


def charge_in_transaction(servers: str) -> None:
    """The charge and the commit succeed or fail together."""
    producer = Producer({"bootstrap.servers": servers, "transactional.id": "shop"})
    # Aborts what a predecessor has left open.
    producer.init_transactions()
    with next_order(servers) as (consumer, message):
        producer.begin_transaction()
        producer.produce("charges", message.value())
        producer.flush()
        producer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata())
        producer.commit_transaction()


@contextmanager
def next_order(servers: str) -> Iterator[tuple[Consumer, Message]]:
    settings = {"bootstrap.servers": servers, "group.id": "shop", "auto.offset.reset": "earliest", "enable.auto.commit": "false"}
    with closing(Consumer(settings)) as consumer:
        consumer.subscribe(["orders"])
        message = consumer.poll(30)
        if message is None:
            raise TimeoutError("no order has arrived")
        if message.error():
            raise KafkaException(message.error())
        yield consumer, message
