import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * ManyTransactions BOOTSTRAP TOPIC PRODUCERS EACH: every producer commits so many transactions, each with "PRODUCER.NUMBER" in partitions 0
 * and 1. One that fails is aborted and made again. The exit status is 1 if a producer cannot go on.
 */
public class ManyTransactions {
    public static void main(String[] arguments) {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        for (int number = 0; number < Integer.parseInt(arguments[2]); number++) {
            String name = String.valueOf(number);
            new Thread(() -> write(arguments[0], arguments[1], name, Integer.parseInt(arguments[3]))).start();
        }
    }

    static void write(String bootstrap, String topic, String name, int count) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "transactional.id", name, "linger.ms", 0);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            again(producer::initTransactions);
            for (int number = 0; number < count; ) {
                producer.beginTransaction();
                try {
                    for (int partition = 0; partition < 2; partition++) {
                        producer.send(new ProducerRecord<>(topic, partition, null, name + "." + number));
                    }
                    // With v2, a descheduled sender thread can otherwise send EndTxn before the records. That is fatal on Kafka too.
                    producer.flush();
                    again(producer::commitTransaction);
                    number++;
                } catch (KafkaException failure) {
                    // Throws if the failure was fatal.
                    again(producer::abortTransaction);
                }
            }
        }
    }

    /** After a timeout the client allows nothing but the same call. */
    static void again(Runnable call) {
        while (true) {
            try {
                call.run();
                return;
            } catch (TimeoutException late) {
                System.out.println(late);
            }
        }
    }
}
