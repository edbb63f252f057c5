import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.SharePartitionOffsetInfo;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Runs Apache's share consumer through scenarios. The arguments are the server and the names of the scenarios. */
public class ShareConsumers implements AutoCloseable {
    static final Duration PATIENCE = Duration.ofSeconds(90);

    final String server;
    /** Of the group, the topic and the transactional id. */
    final String name;
    final Admin admin;
    final List<KafkaShareConsumer<String, String>> members = new ArrayList<>();

    ShareConsumers(String server, String scenario) throws Exception {
        this.server = server;
        name = "share-" + scenario + "-" + ProcessHandle.current().pid();
        admin = Admin.create(Map.of("bootstrap.servers", server));
        admin.createTopics(List.of(new NewTopic(name, Optional.of(1), Optional.empty()))).all().get();
        configure("share.auto.offset.reset", "earliest");
    }

    public static void main(String[] arguments) throws Exception {
        for (String scenario : List.of(arguments).subList(1, arguments.length)) {
            try (ShareConsumers test = new ShareConsumers(arguments[0], scenario)) {
                switch (scenario) {
                    case "implicit" -> test.implicit();
                    case "explicit" -> test.explicit();
                    case "renew" -> test.renew();
                    case "record-limit" -> test.recordLimit();
                    case "read-committed" -> test.readCommitted();
                    default -> throw new IllegalArgumentException(scenario);
                }
            }
            System.out.println("passed " + scenario);
        }
    }

    void implicit() throws Exception {
        produce(300);
        var member = join(Map.of());
        List<String> received = new ArrayList<>();
        while (received.size() < 300) {
            received.addAll(describe(poll(member)));
        }
        expect(received, IntStream.range(0, 300).mapToObj(offset -> offset + "#1").toList());
        commit(member);
        awaitLag(0);
    }

    void explicit() throws Exception {
        produce(4);
        var member = join(Map.of("share.acknowledgement.mode", "explicit"));
        var records = poll(member);
        expect(describe(records), List.of("0#1", "1#1", "2#1", "3#1"));
        var types = List.of(AcknowledgeType.RELEASE, AcknowledgeType.ACCEPT, AcknowledgeType.REJECT, AcknowledgeType.RELEASE);
        records.forEach(record -> member.acknowledge(record, types.get((int) record.offset())));
        commit(member);
        awaitLag(2);
        expect(describe(poll(member)), List.of("0#2", "3#2"));
        // Closing releases what has not been acknowledged.
        member.close();
        expect(describe(poll(join(Map.of()))), List.of("0#3", "3#3"));
    }

    void renew() throws Exception {
        produce(2);
        var member = join(Map.of("share.acknowledgement.mode", "explicit"));
        var records = poll(member);
        expect(member.acquisitionLockTimeoutMs(), Optional.of(30_000));
        member.acknowledge(records.get(0), AcknowledgeType.RENEW);
        member.acknowledge(records.get(1), AcknowledgeType.ACCEPT);
        commit(member);
        // A renewed record is returned again, in the same delivery. This renewal travels in a ShareFetch.
        records = poll(member);
        expect(describe(records), List.of("0#1"));
        member.acknowledge(records.get(0), AcknowledgeType.RENEW);
        records = poll(member);
        expect(describe(records), List.of("0#1"));
        member.acknowledge(records.get(0), AcknowledgeType.ACCEPT);
        commit(member);
        awaitLag(0);
    }

    void recordLimit() throws Exception {
        produce(10);
        Map<String, Object> config = Map.of("share.acquire.mode", "record_limit", "max.poll.records", 3);
        var first = join(config);
        expect(describe(poll(first)), List.of("0#1", "1#1", "2#1"));
        // A member may have fetched ahead, so it is open which of the two gets which of the other records.
        List<String> deliveries = new ArrayList<>(List.of(String.join(" ", describe(poll(join(config))))));
        await("all records", () -> {
            for (var member : members) {
                List<ConsumerRecord<String, String>> records = new ArrayList<>();
                member.poll(Duration.ofMillis(200)).forEach(records::add);
                if (!records.isEmpty()) {
                    deliveries.add(String.join(" ", describe(records)));
                }
            }
            return deliveries.size() >= 3;
        });
        expect(deliveries.stream().sorted().toList(), List.of("3#1 4#1 5#1", "6#1 7#1 8#1", "9#1"));
    }

    void readCommitted() throws Exception {
        configure("share.isolation.level", "read_committed");
        try (var producer = producer(Map.of("transactional.id", name))) {
            producer.initTransactions();
            for (String value : List.of("first", "aborted", "second")) {
                producer.beginTransaction();
                producer.send(new ProducerRecord<>(name, value)).get();
                if (value.equals("aborted")) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                }
            }
        }
        var member = join(Map.of());
        List<String> values = new ArrayList<>();
        while (values.size() < 2) {
            poll(member).forEach(record -> values.add(record.value()));
        }
        expect(values, List.of("first", "second"));
        commit(member);
        awaitLag(0);
    }

    void configure(String key, String value) throws Exception {
        var change = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), List.of(change))).all().get();
    }

    KafkaProducer<String, String> producer(Map<String, Object> config) {
        return new KafkaProducer<>(withServer(config), new StringSerializer(), new StringSerializer());
    }

    /** As one batch. */
    void produce(int count) {
        try (var producer = producer(Map.of("linger.ms", 60_000))) {
            IntStream.range(0, count).forEach(value -> producer.send(new ProducerRecord<>(name, Integer.toString(value))));
        }
    }

    KafkaShareConsumer<String, String> join(Map<String, Object> config) {
        var all = withServer(config);
        all.put("group.id", name);
        all.put("fetch.max.wait.ms", 100);
        var member = new KafkaShareConsumer<>(all, new StringDeserializer(), new StringDeserializer());
        members.add(member);
        member.subscribe(List.of(name));
        return member;
    }

    Map<String, Object> withServer(Map<String, Object> config) {
        Map<String, Object> all = new HashMap<>(config);
        all.put("bootstrap.servers", server);
        return all;
    }

    List<ConsumerRecord<String, String>> poll(KafkaShareConsumer<String, String> member) throws Exception {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        await("records", () -> {
            member.poll(Duration.ofMillis(200)).forEach(records::add);
            return !records.isEmpty();
        });
        return records;
    }

    static void commit(KafkaShareConsumer<String, String> member) {
        expect(List.copyOf(member.commitSync().values()), List.of(Optional.<KafkaException>empty()));
    }

    void awaitLag(long lag) throws Exception {
        await("a lag of " + lag, () -> {
            var result = admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec()));
            SharePartitionOffsetInfo info = result.partitionsToOffsetInfo(name).get().get(new TopicPartition(name, 0));
            return info != null && info.lag().equals(Optional.of(lag));
        });
    }

    /** The offset and the delivery count of each record. */
    static List<String> describe(List<ConsumerRecord<String, String>> records) {
        return records.stream().map(record -> record.offset() + "#" + record.deliveryCount().orElseThrow()).toList();
    }

    static void await(String what, Callable<Boolean> reached) throws Exception {
        long deadline = System.nanoTime() + PATIENCE.toNanos();
        while (!reached.call()) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError("timed out waiting for " + what);
            }
            Thread.sleep(10);
        }
    }

    static void expect(Object actual, Object expected) {
        if (!actual.equals(expected)) {
            throw new AssertionError("expected " + expected + ", got " + actual);
        }
    }

    @Override
    public void close() {
        members.forEach(KafkaShareConsumer::close);
        admin.close();
    }
}
