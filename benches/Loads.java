import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.FutureTask;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.tools.ProducerPerformance;

/**
 * Loads with Kafka's Java clients. The program stays running, so that its own compiler warms up.
 *
 * <p>Each line of input is one run: the load's name and {@code KEY=VALUE} words, separated by tabs. It prints one line of JSON.
 * A key with a dot is a setting of the clients.
 */
public record Loads(Map<String, String> options, Map<String, String> settings) {
    static final long SECOND_NS = 1_000_000_000L;
    static final int VALUE_BYTES = 1024;
    private static final long BACKLOG_MAX_NS = 60 * SECOND_NS;

    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split("\t");
            var loads = new Loads(new HashMap<>(), new HashMap<>());
            for (String word : List.of(words).subList(1, words.length)) {
                String[] pair = word.split("=", 2);
                (pair[0].contains(".") ? loads.settings : loads.options).put(pair[0], pair[1]);
            }
            // What an earlier run has left must not pause this one.
            System.gc();
            try {
                System.out.println("{" + loads.run(words[0]) + "}");
            } catch (Exception error) {
                error.printStackTrace();
                System.out.println("{}");
            }
        }
    }

    private String run(String name) throws Exception {
        return switch (name) {
            case "steady" -> Steady.run(this);
            case "backlog" -> steadyBesideBacklog();
            case "tool" -> producerTool();
            case "transactions" -> transactions();
            default -> throw new IllegalArgumentException("unknown load " + name);
        };
    }

    String topic() {
        return options.get("topic");
    }

    int number(String option) {
        return Integer.parseInt(options.get(option));
    }

    KafkaProducer<byte[], byte[]> producer(Map<String, Object> more) {
        var all = new HashMap<String, Object>(settings);
        all.putAll(more);
        return new KafkaProducer<>(all, new ByteArraySerializer(), new ByteArraySerializer());
    }

    /** It has all partitions of the topic. */
    KafkaConsumer<byte[], byte[]> consumer(String topic) {
        var consumer = new KafkaConsumer<>(Map.<String, Object>copyOf(settings), new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(consumer.partitionsFor(topic).stream().map(info -> new TopicPartition(topic, info.partition())).toList());
        return consumer;
    }

    static String percentiles(long[] sorted) {
        int count = sorted.length;
        return String.format(Locale.ROOT, "{\"p50\": %d, \"p99\": %d, \"p99.9\": %d}",
                sorted[count / 2], sorted[(int) (count * 0.99)], sorted[(int) (count * 0.999)]);
    }

    /** Apache's kafka-producer-perf-test at full speed. */
    private String producerTool() throws Exception {
        int records = number("records");
        var arguments = new ArrayList<>(List.of("--topic", topic(), "--num-records", "" + records, "--record-size", "" + number("size")));
        arguments.addAll(List.of("--throughput", "-1", "--command-property"));
        settings.forEach((key, value) -> arguments.add(key + "=" + value));
        var printed = new ByteArrayOutputStream();
        PrintStream out = System.out;
        System.setOut(new PrintStream(printed));
        try {
            ProducerPerformance.main(arguments.toArray(String[]::new));
        } finally {
            System.setOut(out);
        }
        var summary = Pattern.compile("(?m)^" + records + " records sent, [^(]*\\(([\\d.]+) MB/sec\\).*99.9th").matcher(printed.toString());
        if (!summary.find()) {
            throw new IllegalStateException("the tool has not sent all records: " + printed);
        }
        return "\"records\": " + records + ", \"rate\": " + summary.group(1);
    }

    /** One transaction after the other, each with a record for every partition. */
    private String transactions() {
        var times = new ArrayList<Long>();
        try (var producer = producer(Map.of("transactional.id", topic()))) {
            int partitions = producer.partitionsFor(topic()).size();
            producer.initTransactions();
            for (long end = System.nanoTime() + number("seconds") * SECOND_NS, begin; (begin = System.nanoTime()) < end; ) {
                producer.beginTransaction();
                for (int partition = 0; partition < partitions; partition++) {
                    producer.send(new ProducerRecord<>(topic(), partition, null, new byte[VALUE_BYTES]));
                }
                producer.commitTransaction();
                times.add((System.nanoTime() - begin) / 1000);
            }
            long[] sorted = times.stream().mapToLong(Long::longValue).sorted().toArray();
            return "\"records\": " + sorted.length * partitions + ", \"latency_us\": " + percentiles(sorted);
        }
    }

    /** The reader begins when the steady load begins to count. */
    private String steadyBesideBacklog() throws Exception {
        var rate = new FutureTask<>(() -> {
            Thread.sleep(1000);
            return readBacklog(options.get("backlog"), number("records"));
        });
        new Thread(rate).start();
        return Steady.run(this) + ", \"rate\": " + rate.get();
    }

    /** Returns MiB/s. */
    private double readBacklog(String topic, int records) {
        try (var consumer = consumer(topic)) {
            consumer.seekToBeginning(consumer.assignment());
            long begin = System.nanoTime();
            for (int read = 0; read < records; read += consumer.poll(Duration.ofMillis(100)).count()) {
                if (System.nanoTime() - begin > BACKLOG_MAX_NS) {
                    throw new IllegalStateException("only " + read + " records of the backlog have arrived");
                }
            }
            return (double) records * VALUE_BYTES / (1 << 20) * SECOND_NS / (System.nanoTime() - begin);
        }
    }
}
