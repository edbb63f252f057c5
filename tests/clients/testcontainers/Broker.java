import java.io.IOException;
import java.util.function.Function;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Broker IMAGE apache|confluent|kraft|zookeeper: starts a broker, prints its address, and stops it when standard input ends. */
public class Broker {
    @SuppressWarnings("deprecation") // The last two modes test the older class.
    public static void main(String[] arguments) throws IOException {
        DockerImageName image = DockerImageName.parse(arguments[0]);
        DockerImageName confluent = image.asCompatibleSubstituteFor("confluentinc/cp-kafka");
        switch (arguments[1]) {
            case "apache" -> run(new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka")), it -> it.getBootstrapServers());
            case "confluent" -> run(new ConfluentKafkaContainer(confluent), it -> it.getBootstrapServers());
            case "kraft" -> run(new org.testcontainers.containers.KafkaContainer(confluent).withKraft(), it -> it.getBootstrapServers());
            case "zookeeper" -> run(new org.testcontainers.containers.KafkaContainer(confluent), it -> it.getBootstrapServers());
            default -> throw new IllegalArgumentException(arguments[1]);
        }
    }

    private static <T extends GenericContainer<T>> void run(T container, Function<T, String> address) throws IOException {
        try (container) {
            container.start();
            System.out.println(address.apply(container));
            System.in.readAllBytes();
        }
    }
}
