import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.processor.StreamPartitioner;
import org.apache.kafka.streams.processor.api.ContextualProcessor;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * StreamsHop BOOTSTRAP SOURCE TARGET: copies a topic with Kafka Streams, exactly once, and writes before each value how many its partition
 * had before. That count is state, and comes back from a changelog. Ends only if a thread of Streams does.
 */
public class StreamsHop extends ContextualProcessor<String, String, String, String> {
    @Override
    public void process(Record<String, String> record) {
        KeyValueStore<String, Long> counts = context().getStateStore("counts");
        String partition = String.valueOf(context().taskId().partition());
        long before = Optional.ofNullable(counts.get(partition)).orElse(0L);
        counts.put(partition, before + 1);
        context().forward(record.withKey(partition).withValue(before + " " + record.value()));
    }

    public static void main(String[] arguments) {
        StreamPartitioner<String, String> same = (topic, key, value, count) -> Optional.of(Set.of(Integer.valueOf(key)));
        Topology topology = new Topology()
            .addSource("source", arguments[1])
            .addProcessor("count", StreamsHop::new, "source")
            .addStateStore(Stores.keyValueStoreBuilder(Stores.inMemoryKeyValueStore("counts"), Serdes.String(), Serdes.Long()), "count")
            .addSink("target", arguments[2], same, "count");
        Properties settings = new Properties();
        settings.put("bootstrap.servers", arguments[0]);
        settings.put("application.id", "to-" + arguments[2]);
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        settings.put("state.dir", "state");
        // Its successor need not wait for the end of its session.
        settings.put("group.instance.id", "only");
        KafkaStreams streams = new KafkaStreams(topology, settings);
        streams.setUncaughtExceptionHandler(error -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
            return null;
        });
        streams.start();
    }
}
