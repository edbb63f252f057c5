import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

/** The load of load/src/steady.rs with Kafka's Java clients. Each of the consumers reads all records. */
public record Steady(long start, int rate, int count, long firstId) {
    private static final int PRODUCERS = 4;
    private static final long DRAIN_MAX_NS = 20 * Loads.SECOND_NS;
    private static final long SLEEP_MIN_NS = 200_000;

    private record Received(int records, long[] latencies) {}

    static String run(Loads loads) throws Exception {
        var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
        var consumers = new ArrayList<KafkaConsumer<byte[], byte[]>>();
        try {
            while (producers.size() < PRODUCERS) {
                producers.add(loads.producer(Map.of("acks", "all", "linger.ms", 1)));
            }
            producers.forEach(producer -> producer.partitionsFor(loads.topic()));
            while (consumers.size() < loads.number("consumers")) {
                consumers.add(loads.consumer(loads.topic()));
            }
            consumers.forEach(consumer -> consumer.endOffsets(consumer.assignment()).forEach(consumer::seek));
            int rate = loads.number("rate");
            var load = new Steady(System.nanoTime(), rate, rate * loads.number("seconds"), ThreadLocalRandom.current().nextLong());
            var tasks = consumers.stream().map(consumer -> new FutureTask<>(() -> load.receive(consumer))).toList();
            tasks.forEach(task -> new Thread(task).start());
            load.send(producers, loads.topic());
            var received = new ArrayList<Received>();
            for (var task : tasks) {
                received.add(task.get());
            }
            int records = received.stream().mapToInt(Received::records).min().orElseThrow();
            long[] latencies = received.stream().flatMapToLong(each -> Arrays.stream(each.latencies)).sorted().toArray();
            return String.format(Locale.ROOT, "\"records\": %d, \"end_to_end_us\": %s, \"follower\": %d",
                    records, Loads.percentiles(latencies), follower(consumers.get(0)));
        } finally {
            producers.forEach(producer -> producer.close(Duration.ZERO));
            consumers.forEach(consumer -> consumer.close(CloseOptions.timeout(Duration.ZERO)));
        }
    }

    /** The id of a follower that the consumer reads from, or -1. */
    private static int follower(KafkaConsumer<byte[], byte[]> consumer) {
        var gauges = consumer.metrics().values().stream().filter(metric -> metric.metricName().name().equals("preferred-read-replica"));
        return gauges.mapToInt(metric -> ((Number) metric.metricValue()).intValue()).max().orElse(-1);
    }

    /** Like all times here, in nanoseconds since the start. */
    private long due(int number) {
        return number * Loads.SECOND_NS / rate;
    }

    private long deadline() {
        return due(count) + DRAIN_MAX_NS;
    }

    private long now() {
        return System.nanoTime() - start;
    }

    private void send(List<KafkaProducer<byte[], byte[]>> producers, String topic) {
        var random = ThreadLocalRandom.current();
        byte[] key = new byte[4];
        byte[] value = new byte[Loads.VALUE_BYTES];
        random.nextBytes(value);
        for (int number = 0; number < count && now() < deadline(); number++) {
            for (long early; (early = due(number) - now()) > 0; ) {
                LockSupport.parkNanos(Math.max(early, SLEEP_MIN_NS));
            }
            random.nextBytes(key);
            ByteBuffer.wrap(value).putLong(firstId + number);
            producers.get(number % PRODUCERS).send(new ProducerRecord<>(topic, key, value));
        }
    }

    private Received receive(KafkaConsumer<byte[], byte[]> consumer) {
        long[] arrivals = new long[count];
        Arrays.fill(arrivals, deadline());
        int records = 0;
        while (records < count && now() < deadline()) {
            for (var record : consumer.poll(Duration.ofMillis(100))) {
                long number = ByteBuffer.wrap(record.value()).getLong() - firstId;
                if (number >= 0 && number < count && arrivals[(int) number] == deadline()) {
                    arrivals[(int) number] = now();
                    records++;
                }
            }
        }
        if (records == 0) {
            throw new IllegalStateException("no record has arrived");
        }
        // The first second is not measured.
        long[] latencies = new long[count - rate];
        Arrays.setAll(latencies, index -> (arrivals[rate + index] - due(rate + index)) / 1000);
        return new Received(records, latencies);
    }
}
