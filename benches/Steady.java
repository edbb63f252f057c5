import java.io.BufferedReader;
import java.io.InputStreamReader;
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
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The load of load/src/steady.rs with Kafka's Java clients. It stays running, so that its own compiler warms up.
 *
 * <p>Each line of input, {@code BOOTSTRAP TOPIC RECORDS_PER_S SECONDS}, is one run, which prints one line of JSON.
 */
public record Steady(long start, int rate, int count, long firstId) {
    private static final int PRODUCERS = 4;
    private static final int VALUE_BYTES = 1024;
    private static final long SECOND_NS = 1_000_000_000L;
    private static final long DRAIN_MAX_NS = 3 * SECOND_NS;
    private static final long SLEEP_MIN_NS = 200_000;

    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            System.out.println(run(words[0], words[1], Integer.parseInt(words[2]), Integer.parseInt(words[3])));
        }
    }

    private static String run(String bootstrap, String topic, int rate, int seconds) throws Exception {
        var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
        var bytes = new ByteArrayDeserializer();
        try (var consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", bootstrap), bytes, bytes)) {
            Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "acks", "all", "linger.ms", 1);
            while (producers.size() < PRODUCERS) {
                producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
            }
            producers.forEach(producer -> producer.partitionsFor(topic));
            var partitions = consumer.partitionsFor(topic).stream().map(info -> new TopicPartition(topic, info.partition())).toList();
            consumer.assign(partitions);
            consumer.endOffsets(partitions).forEach(consumer::seek);
            var load = new Steady(System.nanoTime(), rate, rate * seconds, ThreadLocalRandom.current().nextLong());
            var received = new FutureTask<>(() -> load.receive(consumer));
            new Thread(received).start();
            load.send(producers, topic);
            return received.get();
        } finally {
            producers.forEach(producer -> producer.close(Duration.ZERO));
        }
    }

    /** Like all times here, in nanoseconds since the start. */
    private long due(int number) {
        return number * SECOND_NS / rate;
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
        byte[] value = new byte[VALUE_BYTES];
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

    private String receive(KafkaConsumer<byte[], byte[]> consumer) {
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
        Arrays.sort(latencies);
        return String.format(Locale.ROOT, "{\"records\": %d, \"end_to_end_us\": {\"p50\": %d, \"p99\": %d}}",
                records, latencies[latencies.length / 2], latencies[(int) (latencies.length * 0.99)]);
    }
}
