import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/**
 * An idempotent producer, a transactional producer and a group that are never restarted. Any error that reaches them, and any record that
 * is lost, repeated or out of order, ends the program with status 1.
 *
 * Traffic ADDRESS REPLICAS [new-groups], which adds a consumer-protocol group and a share group.
 * After each line on standard input it waits until new records of both producers are consumed, and prints "ok".
 * At the end of the input it checks that everything was consumed.
 */
public class Traffic {
    static final int PARTITIONS = 3, PATIENCE_MS = 600_000;
    static final AtomicLong idempotent = new AtomicLong(), committed = new AtomicLong();
    static final List<String> TOPICS = List.of("idempotent", "transactional");
    /** For each group, the number of records by topic. */
    static final List<Map<String, AtomicLong>> groups = new ArrayList<>();
    static volatile boolean stopping;
    static String address;

    interface Loop { void run() throws Exception; }

    public static void main(String[] arguments) throws Exception {
        address = arguments[0];
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", address))) {
            short replicas = Short.parseShort(arguments[1]);
            admin.createTopics(TOPICS.stream().map(name -> new NewTopic(name, PARTITIONS, replicas)).toList()).all().get();
            if (arguments.length > 2) {
                var fromStart = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
                var group = new ConfigResource(ConfigResource.Type.GROUP, "traffic-share");
                admin.incrementalAlterConfigs(Map.of(group, List.of(fromStart))).all().get();
            }
        }
        List<Thread> producers = List.of(start(Traffic::produce), start(Traffic::transact));
        var classic = counters(TOPICS);
        start(() -> consume(classic, Map.of("group.id", "traffic", "session.timeout.ms", PATIENCE_MS)));
        if (arguments.length > 2) {
            Map<String, AtomicLong> modern = counters(TOPICS), shared = counters(List.of("idempotent"));
            start(() -> consume(modern, Map.of("group.id", "traffic-consumer", "group.protocol", "consumer")));
            start(() -> share(shared.get("idempotent")));
        }
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
            awaitConsumed(idempotent.get() + 30, committed.get() + 30);
            System.out.println("ok");
        }
        stopping = true;
        for (Thread producer : producers) producer.join();
        awaitConsumed(idempotent.get(), committed.get());
        System.out.println("consumed " + idempotent + " and " + committed);
        Runtime.getRuntime().halt(0);
    }

    static void awaitConsumed(long plain, long transactional) throws Exception {
        for (var group : groups) {
            for (var topic : group.entrySet()) {
                while (topic.getValue().get() < (topic.getKey().equals("idempotent") ? plain : transactional)) Thread.sleep(50);
            }
        }
    }

    static Map<String, AtomicLong> counters(List<String> topics) {
        Map<String, AtomicLong> counters = new HashMap<>();
        for (String topic : topics) counters.put(topic, new AtomicLong());
        groups.add(counters);
        return counters;
    }

    /** A record may be delivered again until its acknowledgement has succeeded. */
    static void share(AtomicLong distinct) {
        Map<String, Object> settings = Map.of("bootstrap.servers", address, "group.id", "traffic-share");
        var consumer = new KafkaShareConsumer<>(settings, new LongDeserializer(), new LongDeserializer());
        consumer.subscribe(List.of("idempotent"));
        Set<Long> seen = new HashSet<>(), acknowledged = new HashSet<>();
        while (true) {
            var records = consumer.poll(Duration.ofMillis(200));
            for (var record : records) {
                if (acknowledged.contains(record.value())) throw new AssertionError("delivered after its acknowledgement: " + record);
                seen.add(record.value());
            }
            try {
                consumer.commitSync(Duration.ofSeconds(10)).forEach((partition, error) -> {
                    if (error.isPresent()) return;
                    records.records(partition.topicPartition()).forEach(record -> acknowledged.add(record.value()));
                    // Progress counts only when an acknowledgement succeeds.
                    distinct.set(seen.size());
                });
            } catch (org.apache.kafka.common.errors.TimeoutException expired) {
                // The whole cluster is down during a switch. As after a returned error, the records may be delivered again.
            }
        }
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    static Thread start(Loop loop) {
        Thread thread = new Thread(() -> { try { loop.run(); } catch (Throwable error) { fail(error); } });
        thread.start();
        return thread;
    }

    static KafkaProducer<Long, Long> producer(Map<String, Object> more) {
        var settings = new HashMap<String, Object>(
            Map.of("bootstrap.servers", address, "delivery.timeout.ms", PATIENCE_MS, "max.block.ms", PATIENCE_MS));
        settings.putAll(more);
        return new KafkaProducer<>(settings, new LongSerializer(), new LongSerializer());
    }

    static ProducerRecord<Long, Long> record(String topic, long number) {
        return new ProducerRecord<>(topic, (int) (number % PARTITIONS), null, number);
    }

    static void produce() throws Exception {
        try (var producer = producer(Map.of())) {
            while (!stopping) {
                producer.send(record("idempotent", idempotent.getAndIncrement()), (metadata, error) -> { if (error != null) fail(error); });
                Thread.sleep(30);
            }
        }
    }

    /** A transaction is open nearly all the time. Every fourth is aborted. */
    static void transact() throws Exception {
        try (var producer = producer(Map.of("transactional.id", "traffic", "transaction.timeout.ms", PATIENCE_MS))) {
            producer.initTransactions();
            for (int round = 1; !stopping; round++) {
                producer.beginTransaction();
                for (int i = 0; i < 6; i++) producer.send(record("transactional", committed.get() + i));
                producer.flush();
                Thread.sleep(150);
                if (round % 4 == 0) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                    committed.addAndGet(6);
                }
            }
        }
    }

    static void consume(Map<String, AtomicLong> consumed, Map<String, Object> group) {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", address, "auto.offset.reset", "earliest",
            "enable.auto.commit", false, "isolation.level", "read_committed",
            "max.poll.interval.ms", PATIENCE_MS, "default.api.timeout.ms", PATIENCE_MS));
        settings.putAll(group);
        var consumer = new KafkaConsumer<>(settings, new LongDeserializer(), new LongDeserializer());
        consumer.subscribe(consumed.keySet());
        Map<String, Long> next = new HashMap<>();
        while (true) {
            var records = consumer.poll(Duration.ofMillis(200));
            for (var record : records) {
                String partition = record.topic() + "-" + record.partition();
                long expected = next.getOrDefault(partition, (long) record.partition());
                if (record.value() != expected) throw new AssertionError("expected " + expected + ": " + record);
                next.put(partition, expected + PARTITIONS);
            }
            if (!records.isEmpty()) consumer.commitSync();
            for (var record : records) consumed.get(record.topic()).incrementAndGet();
        }
    }
}
