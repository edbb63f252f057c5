import org.apache.flink.connector.kafka.sink.KafkaSinkBuilder;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;

/** {@link KafkaSinkCopy} that reuses transactional ids, and finds open transactions with ListTransactions. Connector 4.0 or later. */
public class PoolingSinkCopy extends KafkaSinkCopy {
    @Override
    KafkaSinkBuilder<String> builder() {
        return super.builder().setTransactionNamingStrategy(TransactionNamingStrategy.POOLING);
    }

    public static void main(String[] arguments) {
        new PoolingSinkCopy().run(arguments);
    }
}
