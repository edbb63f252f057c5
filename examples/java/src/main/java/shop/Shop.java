package shop;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A shop that charges each order: first with a common bug, then without it. */
record Shop(String servers) {
    void order(String item) {
        try (var producer = producer(Map.of("bootstrap.servers", servers))) {
            producer.send(new ProducerRecord<>("orders", item));
        }
    }

    /** If the commit is lost, the charges stay, and the next consumer gets the orders again. */
    void charge() {
        try (var consumer = consumer(); var producer = producer(Map.of("bootstrap.servers", servers))) {
            consumer.poll(Duration.ofSeconds(30)).forEach(order -> producer.send(new ProducerRecord<>("charges", order.value())));
            producer.flush();
            consumer.commitSync();
        }
    }

    /** The charges and the commit succeed or fail together. */
    void chargeInTransaction() {
        try (var consumer = consumer(); var producer = producer(Map.of("bootstrap.servers", servers, "transactional.id", "shop"))) {
            // Aborts what a predecessor has left open.
            producer.initTransactions();
            var orders = consumer.poll(Duration.ofSeconds(30));
            producer.beginTransaction();
            orders.forEach(order -> producer.send(new ProducerRecord<>("charges", order.value())));
            producer.flush();
            producer.sendOffsetsToTransaction(orders.nextOffsets(), consumer.groupMetadata());
            producer.commitTransaction();
        }
    }

    private static KafkaProducer<String, String> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    private KafkaConsumer<String, String> consumer() {
        Map<String, Object> settings =
                Map.of("bootstrap.servers", servers, "group.id", "shop", "auto.offset.reset", "earliest", "enable.auto.commit", false);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("orders"));
        return consumer;
    }
}
