"""The shop's commit is refused, as after a rebalance. Does the customer pay twice?"""

import pytest
import shop
from confluent_kafka import KafkaException
from dohle import Cluster


def test_a_lost_commit_charges_twice(dohle: Cluster) -> None:
    shop.order(dohle.bootstrap_servers, "book")
    dohle.error("OffsetCommit", "ILLEGAL_GENERATION", group="shop")
    with pytest.raises(KafkaException):
        shop.charge(dohle.bootstrap_servers)
    shop.charge(dohle.bootstrap_servers)
    assert [record.value for record in dohle.records("charges")] == [b"book", b"book"]


def test_a_transaction_charges_once(dohle: Cluster) -> None:
    shop.order(dohle.bootstrap_servers, "book")
    dohle.error("TxnOffsetCommit", "ILLEGAL_GENERATION", group="shop")
    with pytest.raises(KafkaException):
        shop.charge_in_transaction(dohle.bootstrap_servers)
    shop.charge_in_transaction(dohle.bootstrap_servers)
    dohle.wait_for_commit("shop", "orders")
    assert [record.value for record in dohle.records("charges")] == [b"book"]
