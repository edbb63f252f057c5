// A shop that charges each order: first with a common bug, then without it.

import kafkajs from "kafkajs";

const { Kafka, logLevel } = kafkajs;

export async function order(brokers, item) {
  await withProducer(brokers, {}, (producer) => producer.send({ topic: "orders", messages: [{ value: item }] }));
}

/** If the commit is lost, the charge stays, and the next consumer gets the order again. */
export async function charge(brokers) {
  await withProducer(brokers, {}, (producer) =>
    withNextOrder(brokers, async (value, position, consumer) => {
      await producer.send({ topic: "charges", messages: [{ value }] });
      await consumer.commitOffsets([{ topic: "orders", ...position }]);
    }),
  );
}

/** The charge and the commit succeed or fail together. */
export async function chargeInTransaction(brokers) {
  await withProducer(brokers, { transactionalId: "shop", idempotent: true, maxInFlightRequests: 1 }, (producer) =>
    withNextOrder(brokers, async (value, position) => {
      // Aborts what a predecessor has left open.
      const transaction = await producer.transaction();
      await transaction.send({ topic: "charges", messages: [{ value }] });
      await transaction.sendOffsets({ consumerGroupId: "shop", topics: [{ topic: "orders", partitions: [position] }] });
      await transaction.commit();
    }),
  );
}

async function withProducer(brokers, options, use) {
  const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).producer(options);
  await producer.connect();
  await use(producer).finally(() => producer.disconnect());
}

async function withNextOrder(brokers, handle) {
  const consumer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).consumer({ groupId: "shop", maxWaitTimeInMs: 100 });
  await consumer.connect();
  try {
    await consumer.subscribe({ topic: "orders", fromBeginning: true });
    const { partition, message } = await new Promise((resolve) => consumer.run({ autoCommit: false, eachMessage: resolve }));
    await handle(message.value, { partition, offset: String(BigInt(message.offset) + 1n) }, consumer);
  } finally {
    await consumer.disconnect();
  }
}
