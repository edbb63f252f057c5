import java.io.File;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Properties;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.MapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.SavepointRestoreSettings;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * BOOTSTRAP SOURCE TARGET TRANSACTION_TIMEOUT_MS: a Flink job that copies a topic exactly once. Subclasses choose the sink.
 * The job is never restarted: if it fails, the process ends with status 1.
 *
 * <pre>
 * run [CHECKPOINT]   starts the job, or restores it
 * checkpoint         takes a checkpoint and prints its path
 * hold               later checkpoints complete, but are not committed
 * </pre>
 */
abstract class FlinkCopy {
    private static final int PARALLELISM = 2;
    private static volatile long holdAfter = Long.MAX_VALUE;
    private long lastCheckpoint;

    abstract void addSink(DataStream<String> values, String topic, Properties producer);

    /** Values are KEY:NUMBER. */
    static byte[] key(String value) {
        return value.split(":")[0].getBytes(StandardCharsets.UTF_8);
    }

    /** Chained with the sink, and notified of a checkpoint before it: while this blocks, the sink cannot commit. */
    static final class CommitGate implements MapFunction<String, String>, CheckpointListener {
        @Override
        public String map(String value) {
            return value;
        }

        @Override
        public void notifyCheckpointComplete(long checkpoint) throws InterruptedException {
            if (checkpoint > holdAfter) {
                System.out.println("> held: " + checkpoint);
                Thread.sleep(Long.MAX_VALUE);
            }
        }
    }

    final void run(String[] arguments) {
        try {
            Configuration settings = settings();
            JobGraph job = job(settings, arguments);
            MiniCluster cluster = new MiniCluster(
                new MiniClusterConfiguration.Builder().setConfiguration(settings).setNumSlotsPerTaskManager(PARALLELISM).build());
            cluster.start();
            System.out.println("> ready: " + job.getJobID());
            while (true) {
                String[] command = Commands.next();
                switch (command[0]) {
                    case "run" -> submit(cluster, job, command);
                    case "checkpoint" -> checkpoint(cluster, job);
                    case "hold" -> holdAfter = lastCheckpoint;
                    default -> throw new IllegalArgumentException("unknown command " + command[0]);
                }
            }
        } catch (Throwable error) {
            Commands.fail(error);
        }
    }

    private static Configuration settings() {
        return Configuration.fromMap(Map.of(
            // Only the test triggers checkpoints.
            "execution.checkpointing.interval", "1 d",
            "execution.checkpointing.min-pause", "1 d",
            "execution.checkpointing.dir", new File("checkpoints").toURI().toString(),
            "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION",
            "restart-strategy.type", "none",
            "parallelism.default", String.valueOf(PARALLELISM),
            "rest.bind-address", "127.0.0.1",
            "rest.bind-port", "0",
            "jobmanager.bind-host", "127.0.0.1",
            "taskmanager.bind-host", "127.0.0.1"));
    }

    private JobGraph job(Configuration settings, String[] arguments) {
        StreamExecutionEnvironment environment = StreamExecutionEnvironment.getExecutionEnvironment(settings);
        KafkaSource<String> source = KafkaSource.<String>builder()
            .setBootstrapServers(arguments[0])
            .setTopics(arguments[1])
            .setGroupId(arguments[1])
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        DataStream<String> values = environment.fromSource(source, WatermarkStrategy.noWatermarks(), "source");
        values.map(new CommitGate());
        Properties producer = new Properties();
        producer.put("bootstrap.servers", arguments[0]);
        producer.put("transaction.timeout.ms", arguments[3]);
        addSink(values, arguments[2], producer);
        return environment.getStreamGraph().getJobGraph();
    }

    private void checkpoint(MiniCluster cluster, JobGraph job) throws Exception {
        String path = cluster.triggerCheckpoint(job.getJobID()).get();
        lastCheckpoint = Long.parseLong(path.replaceAll(".*/chk-", ""));
        System.out.println("> checkpoint: " + path);
    }

    private static void submit(MiniCluster cluster, JobGraph job, String[] command) throws Exception {
        if (command.length > 1) {
            job.setSavepointRestoreSettings(SavepointRestoreSettings.forPath(command[1]));
        }
        cluster.submitJob(job).get();
        cluster.requestJobResult(job.getJobID()).whenComplete((result, error) -> Commands.fail(error != null
            ? error
            : result.getSerializedThrowable().map(Throwable.class::cast).orElse(new IllegalStateException("the job has ended"))));
    }
}
