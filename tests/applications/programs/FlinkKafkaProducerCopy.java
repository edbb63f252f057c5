import java.nio.charset.StandardCharsets;
import java.util.Properties;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.connectors.kafka.FlinkKafkaProducer;
import org.apache.flink.streaming.connectors.kafka.KafkaSerializationSchema;
import org.apache.kafka.clients.producer.ProducerRecord;

/** {@link FlinkCopy} with the older sink of Flink 1.x, which also commits empty transactions when it restores a checkpoint. */
@SuppressWarnings("deprecation")
public class FlinkKafkaProducerCopy extends FlinkCopy {
    @Override
    void addSink(DataStream<String> values, String topic, Properties producer) {
        KafkaSerializationSchema<String> records =
            (value, timestamp) -> new ProducerRecord<>(topic, key(value), value.getBytes(StandardCharsets.UTF_8));
        FlinkKafkaProducer<String> sink = new FlinkKafkaProducer<>(topic, records, producer, FlinkKafkaProducer.Semantic.EXACTLY_ONCE);
        sink.setTransactionalIdPrefix(topic);
        values.addSink(sink);
    }

    public static void main(String[] arguments) {
        new FlinkKafkaProducerCopy().run(arguments);
    }
}
