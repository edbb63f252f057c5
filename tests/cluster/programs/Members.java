import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Members TOPIC KIND/GROUP/ADDRESS...: like members.py, on the Java client. */
public class Members {
    public static void main(String[] arguments) {
        for (String member : List.of(arguments).subList(1, arguments.length)) {
            String[] parts = member.split("/");
            new Thread(() -> run(arguments[0], parts[0], parts[1], parts[2])).start();
        }
    }

    static void run(String topic, String kind, String group, String address) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", address, "group.id", group, "metadata.max.age.ms", 10_000));
        if (kind.equals("share")) {
            var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
            consumer.subscribe(List.of(topic));
            read(group, consumer::poll);
            return;
        }
        settings.putAll(Map.of("group.protocol", kind, "auto.offset.reset", "earliest"));
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}

            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}

            public void onPartitionsLost(Collection<TopicPartition> partitions) {
                System.out.println(group + " lost");
            }
        });
        read(group, consumer::poll);
    }

    static void read(String group, Function<Duration, ConsumerRecords<String, String>> poll) {
        while (true) {
            poll.apply(Duration.ofMillis(500)).forEach(record -> System.out.println(group + " read " + record.value()));
        }
    }
}
