"""librdkafka_hop.py BOOTSTRAP SOURCE TARGET PARTITIONS: copies a topic, each batch with the offsets behind it in one transaction.

Ends only after an error that an abort does not mend. After SIGUSR1 it dies in the middle of its next commit."""

import os
import random
import signal
import sys
import threading

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

ANSWER_S = 10
# About as long as a commit takes.
COMMIT_S = 0.005
UNANSWERED = {KafkaError._TIMED_OUT, KafkaError._TIMED_OUT_QUEUE, KafkaError._TRANSPORT, KafkaError._WAIT_COORD}
NOT_NOW = {
    KafkaError.NOT_COORDINATOR,
    KafkaError.COORDINATOR_NOT_AVAILABLE,
    KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
    KafkaError.UNSTABLE_OFFSET_COMMIT,
}


def again(call, also=()):
    """Until it is done, or cannot be. The producer marks the errors that pass; the consumer does not, and `also` names them."""
    while True:
        try:
            return call()
        except KafkaException as failure:
            if not failure.args[0].retriable() and failure.args[0].code() not in also:
                raise


class Hop:
    def __init__(self, address, source, target, partitions):
        self.source, self.target, self.partitions = source, target, range(int(partitions))
        settings = {"bootstrap.servers": address, "reconnect.backoff.max.ms": 500}
        self.consumer = Consumer({"group.id": f"to-{target}", "enable.auto.commit": False, **settings})
        self.producer = Producer({"transactional.id": f"to-{target}", "linger.ms": 0, **settings})
        self.is_doomed = False

    def doom(self, *_):
        self.is_doomed = True

    def run(self):
        signal.signal(signal.SIGUSR1, self.doom)
        again(self.producer.init_transactions)
        self.go_back()
        while True:
            if batch := [message for message in self.consumer.consume(500, 0.1) if not message.error()]:
                self.pass_on(batch)

    def pass_on(self, batch):
        self.producer.begin_transaction()
        try:
            for message in batch:
                self.producer.produce(self.target, message.value(), partition=message.partition())
            ends = {message.partition(): message.offset() + 1 for message in batch}
            read = [TopicPartition(self.source, *end) for end in ends.items()]
            again(lambda: self.producer.send_offsets_to_transaction(read, self.consumer.consumer_group_metadata()))
            if self.is_doomed:
                threading.Timer(random.uniform(0, COMMIT_S), os.kill, (os.getpid(), signal.SIGKILL)).start()
            again(self.producer.commit_transaction)
        except KafkaException as failure:
            # `produce` says only that the transaction does not go on.
            if not failure.args[0].txn_requires_abort() and failure.args[0].code() != KafkaError._STATE:
                raise
            again(self.producer.abort_transaction)
            self.go_back()

    def go_back(self):
        """To what is committed: the next transaction begins there."""
        committed = again(self.committed, UNANSWERED | NOT_NOW)
        self.consumer.assign(
            [TopicPartition(at.topic, at.partition, at.offset if at.offset >= 0 else OFFSET_BEGINNING) for at in committed]
        )

    def committed(self):
        found = self.consumer.committed([TopicPartition(self.source, number) for number in self.partitions], ANSWER_S)
        for at in found:
            if at.error:
                raise KafkaException(at.error)
        return found


if __name__ == "__main__":
    Hop(*sys.argv[1:]).run()
