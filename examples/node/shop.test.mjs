// The shop's commit is refused, as after a rebalance. Does the customer pay twice?

import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { startCluster } from "dohle";
import { charge, chargeInTransaction, order } from "./shop.mjs";

let cluster;
beforeEach(async () => {
  cluster = await startCluster();
});
afterEach(() => cluster.stop());

test("a lost commit charges twice", async () => {
  await order(cluster.brokers, "book");
  await cluster.error("OffsetCommit", "ILLEGAL_GENERATION", { group: "shop" });
  await assert.rejects(charge(cluster.brokers));
  await charge(cluster.brokers);
  assert.equal((await cluster.records("charges")).length, 2);
});

test("a transaction charges once", async () => {
  await order(cluster.brokers, "book");
  await cluster.error("TxnOffsetCommit", "ILLEGAL_GENERATION", { group: "shop" });
  await assert.rejects(chargeInTransaction(cluster.brokers));
  await chargeInTransaction(cluster.brokers);
  await cluster.waitForCommit("shop", "orders");
  assert.equal((await cluster.records("charges")).length, 1);
});
