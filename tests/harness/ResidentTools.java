import java.io.*;
import java.lang.management.ManagementFactory;
import java.lang.reflect.Field;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.Charset;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import javax.management.ObjectName;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Apache Kafka's tools one after the other in one JVM, each as if it had its own. resident_tools.py is the client.
 *
 * <p>A request is a line with the path of a folder. There, `command` holds the class and its arguments, each ended by NUL, and `stdin`
 * the input; `stdout` and `stderr` get the output. The response is a line with the exit status and `clean`, or `dirty` if the tool
 * has left something behind. The JVM halts at the end of its standard input, so it does not outlive its parent.
 */
public class ResidentTools {
    private static final Charset NATIVE = Charset.forName(System.getProperty("sun.jnu.encoding"));
    private static final long THREADS_END_MS = 2000;
    /** Class and field of the counters behind default client ids, such as adminclient-1. */
    private static final Map<String, String> CLIENT_ID_SEQUENCES = Map.of(
        "org.apache.kafka.clients.admin.KafkaAdminClient", "ADMIN_CLIENT_ID_SEQUENCE",
        "org.apache.kafka.clients.consumer.ConsumerConfig", "CONSUMER_CLIENT_ID_SEQUENCE",
        "org.apache.kafka.clients.producer.ProducerConfig", "PRODUCER_CLIENT_ID_SEQUENCE",
        "org.apache.kafka.tools.BrokerApiVersionsCommand$AdminClient", "ADMIN_CLIENT_ID_SEQUENCE");

    // Log4j and Scala keep the System.out and System.err that they see first, so these two stay and only their targets change.
    private static final Redirect STDOUT = new Redirect(), STDERR = new Redirect();

    public static void main(String[] arguments) throws Exception {
        var requests = new BufferedReader(new InputStreamReader(System.in, NATIVE));
        PrintStream responses = System.out;
        System.setOut(STDOUT.printStream());
        System.setErr(STDERR.printStream());
        ExecutorService worker = Executors.newSingleThreadExecutor();
        for (String line; (line = requests.readLine()) != null; ) {
            Path folder = Path.of(line);
            worker.execute(() -> {
                try {
                    responses.println(new Run().serve(folder));
                } catch (Throwable failure) {
                    failure.printStackTrace(new PrintStream(new FileOutputStream(FileDescriptor.err)));
                    Runtime.getRuntime().halt(1);
                }
            });
        }
        Runtime.getRuntime().halt(0);
    }

    private static void resetStaticState() throws ReflectiveOperationException {
        for (var sequence : CLIENT_ID_SEQUENCES.entrySet()) {
            ((AtomicInteger) field(sequence.getKey(), sequence.getValue()).get(null)).set(1);
        }
        field("org.apache.kafka.tools.consumer.ConsoleConsumer", "messageCount").setInt(null, 0);
    }

    private static Field field(String className, String name) throws ReflectiveOperationException {
        Field field = Class.forName(className).getDeclaredField(name);
        field.setAccessible(true);
        return field;
    }

    /** A client that was not closed is still registered with JMX. One that failed to start may still hold a cached login. */
    private static boolean clientsAreClosed() throws Exception {
        for (String cache : List.of("STATIC_INSTANCES", "DYNAMIC_INSTANCES")) {
            if (!((Map<?, ?>) field("org.apache.kafka.common.security.authenticator.LoginManager", cache).get(null)).isEmpty()) {
                return false;
            }
        }
        return ManagementFactory.getPlatformMBeanServer().queryNames(new ObjectName("kafka.*:type=app-info,*"), null).isEmpty();
    }

    /** One run of a tool, with the life cycle of a JVM: main, the other non-daemon threads or an exit, then the shutdown hooks. */
    private static final class Run {
        private final ThreadGroup threads = new ThreadGroup("main");
        private final List<Thread> hooks = new CopyOnWriteArrayList<>();
        private final CompletableFuture<Integer> status = new CompletableFuture<>();
        private final CompletableFuture<Void> ended = new CompletableFuture<>();
        private volatile boolean halted;
        private volatile int statusOfMain;

        String serve(Path folder) throws Exception {
            String[] words = new String(Files.readAllBytes(folder.resolve("command")), NATIVE).split("\0", -1);
            resetStaticState();
            Exit.setShutdownHookAdder((name, hook) -> hooks.add(new Thread(threads, hook, Objects.toString(name, "shutdown-hook"))));
            Exit.setExitProcedure((code, message) -> exit(code));
            Exit.setHaltProcedure((code, message) -> {
                halted = true;
                exit(code);
            });
            try (var stdin = new BufferedInputStream(new FileInputStream(folder.resolve("stdin").toFile()));
                 var stdout = new FileOutputStream(folder.resolve("stdout").toFile());
                 var stderr = new FileOutputStream(folder.resolve("stderr").toFile())) {
                System.setIn(stdin);
                STDOUT.target(stdout);
                STDERR.target(stderr);
                new Thread(threads, () -> callMain(words[0], Arrays.copyOfRange(words, 1, words.length - 1)), "main").start();
                awaitExit();
                if (!halted) {
                    hooks.forEach(Thread::start);
                    for (Thread hook : hooks) hook.join();
                }
                STDOUT.target(OutputStream.nullOutputStream());
                STDERR.target(OutputStream.nullOutputStream());
            }
            ended.complete(null);
            return (status.get() & 0xff) + (threadsEnd() && clientsAreClosed() ? " clean" : " dirty");
        }

        private void callMain(String className, String[] arguments) {
            try {
                Class.forName(className).getMethod("main", String[].class).invoke(null, (Object) arguments);
            } catch (ReflectiveOperationException | LinkageError failure) {
                statusOfMain = 1;
                threads.uncaughtException(Thread.currentThread(), failure instanceof InvocationTargetException ? failure.getCause() : failure);
            }
        }

        /** Like System.exit, this blocks while the hooks run. Then the thread unwinds, and what it still prints is dropped. */
        private void exit(int code) {
            status.complete(code);
            ended.join();
            throw new Error("the tool has exited");
        }

        private void awaitExit() throws InterruptedException {
            while (!status.isDone()) {
                Optional<Thread> running = liveThreads().stream().filter(thread -> !thread.isDaemon()).findFirst();
                if (running.isPresent()) running.get().join(10);
                else status.complete(statusOfMain);
            }
        }

        private boolean threadsEnd() throws InterruptedException {
            long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(THREADS_END_MS);
            for (Thread thread : liveThreads()) TimeUnit.NANOSECONDS.timedJoin(thread, deadline - System.nanoTime());
            return liveThreads().isEmpty();
        }

        private List<Thread> liveThreads() {
            Thread[] found = new Thread[threads.activeCount() + 64];
            return Arrays.asList(found).subList(0, threads.enumerate(found));
        }
    }

    private static final class Redirect extends FilterOutputStream {
        Redirect() {
            super(OutputStream.nullOutputStream());
        }

        synchronized void target(OutputStream target) {
            out = target;
        }

        @Override
        public synchronized void write(int oneByte) throws IOException {
            out.write(oneByte);
        }

        @Override
        public synchronized void write(byte[] bytes, int offset, int length) throws IOException {
            out.write(bytes, offset, length);
        }

        /** A stream that a tool cannot close for the next one. */
        PrintStream printStream() {
            return new PrintStream(this, true) {
                @Override
                public void close() {
                    flush();
                }
            };
        }
    }
}
