import java.util.Properties;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.KafkaSinkBuilder;
import org.apache.flink.streaming.api.datastream.DataStream;

/** {@link FlinkCopy} with KafkaSink, which by default takes a new transactional id for each subtask and checkpoint. */
public class KafkaSinkCopy extends FlinkCopy {
    KafkaSinkBuilder<String> builder() {
        return KafkaSink.builder();
    }

    @Override
    void addSink(DataStream<String> values, String topic, Properties producer) {
        SerializationSchema<String> keys = FlinkCopy::key;
        values.sinkTo(builder()
            .setKafkaProducerConfig(producer)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix(topic)
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                .setTopic(topic)
                .setKeySerializationSchema(keys)
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
            .build());
    }

    public static void main(String[] arguments) {
        new KafkaSinkCopy().run(arguments);
    }
}
