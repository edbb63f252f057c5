package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import dohle.Cluster;
import dohle.Dohle;
import dohle.Requests;
import org.apache.kafka.common.KafkaException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** The shop's commit is refused, as after a rebalance. Does the customer pay twice? */
@ExtendWith(Dohle.class)
class ShopTest {
    @Test
    void aLostCommitChargesTwice(Cluster cluster) {
        var shop = new Shop(cluster.bootstrapServers());
        shop.order("book");
        cluster.error(Requests.of("OffsetCommit").group("shop"), "REBALANCE_IN_PROGRESS");
        assertThrows(KafkaException.class, shop::charge);
        shop.charge();
        assertEquals(2, cluster.records("charges").size());
    }

    @Test
    void aTransactionChargesOnce(Cluster cluster) {
        var shop = new Shop(cluster.bootstrapServers());
        shop.order("book");
        cluster.error(Requests.of("TxnOffsetCommit").group("shop"), "ILLEGAL_GENERATION");
        assertThrows(KafkaException.class, shop::chargeInTransaction);
        shop.chargeInTransaction();
        cluster.waitForCommit("shop", "orders");
        assertEquals(1, cluster.records("charges").size());
    }
}
