import static org.junit.jupiter.api.Assertions.*;

import dohle.*;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.serialization.*;
import org.junit.jupiter.api.*;
import org.junit.jupiter.api.extension.ExtendWith;

/** What the example does not use of the jar. The test with the tag "fails" has to fail. */
@ExtendWith(Dohle.class)
class ApiTest {
    private static final String TEXT = "\"\\\n\u0001\u00e9\ud83d\ude00";

    @Test
    @Dohle.Options(nodes = 3, settings = "auto.create.topics.enable=false")
    void faultsFailoverAndRecords(Cluster cluster) throws Exception {
        cluster.createTopic("t", 1, Map.of("cleanup.policy", "compact"));
        var produce = Requests.of("Produce").topic("t").clientId("till");
        cluster.disconnect(produce);
        Fault lost = cluster.loseResponse(produce.count(2));
        Fault delay = cluster.delay(produce.all(), Duration.ofMillis(1));
        Map<String, Object> settings =
                Map.of("bootstrap.servers", cluster.bootstrapServers(), "client.id", "till", "group.id", "g", "auto.offset.reset", "earliest");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var record = new ProducerRecord<>("t", 0, 5L, "k", TEXT);
            record.headers().add(TEXT, null);
            producer.send(record).get();
            int leader = cluster.moveLeader("t", 0);
            cluster.kill(leader);
            producer.send(record).get();
            cluster.restart(leader);
            cluster.moveLeader("t", 0, leader);
            assertEquals(leader, cluster.leader("t", 0));
        }
        lost.await();
        assertTrue(delay.hits() >= 2);
        delay.remove();
        assertEquals(2, cluster.uncommittedRecords("t", 2).size());
        cluster.compact("t");
        StoredRecord found = cluster.records("t").get(0);
        assertEquals(List.of(1L, 5L, TEXT, TEXT), List.of(found.offset(), found.timestamp(), found.text(), found.headers().get(0).getKey()));
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("t"));
            assertEquals(1, consumer.poll(Duration.ofMinutes(1)).count());
            consumer.commitSync();
            cluster.waitForGroup("g", 1);
            cluster.waitForCommit("g", "t", 0, 2);
            cluster.error(Requests.of("Fetch").topic("t"), "TOPIC_AUTHORIZATION_FAILED");
            assertThrows(TopicAuthorizationException.class, () -> consumer.poll(Duration.ofMinutes(1)));
        }
        assertEquals(cluster.schemaRegistryUrl(), cluster.schemaRegistryUrls().get(0));
        assertTrue(assertThrows(DohleException.class, () -> cluster.records(TEXT)).getMessage().contains("does not exist"));
        assertTrue(assertThrows(DohleException.class, () -> Cluster.start(0, null)).getMessage().contains("--nodes"));
    }

    @Test
    @Tag("fails")
    void aFaultNeverFires(Cluster cluster) {
        cluster.disconnect(Requests.of("EndTxn"));
    }

    @Nested
    class Shared {
        @BeforeAll
        static void createTopic(Cluster cluster) {
            cluster.createTopic("t", 1);
        }

        @RepeatedTest(2)
        void hasTheTopic(Cluster cluster) {
            assertEquals(List.of(), cluster.records("t"));
        }
    }
}
