import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.processor.api.ContextualProcessor;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * BOOTSTRAP SOURCE TARGET [KEY=VALUE...]: a Kafka Streams application, exactly once. For each word of a value it writes
 * WORD=COUNT, where COUNT numbers the words of the key and is kept in RocksDB with a changelog. If the stream thread dies, the process
 * ends with status 1.
 *
 * <pre>
 * stall WORD   the stream thread stops the next time it has written this word, with its transaction open
 * resume       it continues
 * </pre>
 */
public class StreamsCount extends ContextualProcessor<String, String, String, String> {
    private static volatile String stallAfter;

    @Override
    public void process(Record<String, String> record) {
        KeyValueStore<String, Long> counts = context().getStateStore("counts");
        for (String word : record.value().split(" ")) {
            long count = Optional.ofNullable(counts.get(record.key())).orElse(0L) + 1;
            counts.put(record.key(), count);
            context().forward(record.withValue(word + "=" + count));
            while (word.equals(stallAfter)) {
                LockSupport.parkNanos(50_000_000);
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        Topology topology = new Topology()
            .addSource("source", arguments[1])
            .addProcessor("count", StreamsCount::new, "source")
            .addStateStore(Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore("counts"), Serdes.String(), Serdes.Long()), "count")
            .addSink("target", arguments[2], "count");
        Properties settings = new Properties();
        settings.put("bootstrap.servers", arguments[0]);
        settings.put("application.id", arguments[1]);
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        settings.put("state.dir", "state");
        for (int index = 3; index < arguments.length; index++) {
            String[] setting = arguments[index].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
        KafkaStreams streams = new KafkaStreams(topology, settings);
        streams.setUncaughtExceptionHandler((Throwable error) -> {
            Commands.fail(error);
            return null;
        });
        streams.start();
        while (true) {
            String[] command = Commands.next();
            stallAfter = switch (command[0]) {
                case "stall" -> command[1];
                case "resume" -> null;
                default -> throw new IllegalArgumentException("unknown command " + command[0]);
            };
            System.out.println("> " + command[0] + ": done");
        }
    }
}
