package dohle;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.function.Consumer;

/** Runs {@code dohle test-cluster}, and exchanges JSON lines with it. Thread-safe. Its process exits when the JVM does. */
final class Supervisor {
    private static final int ERROR_OUTPUT_MAX = 4000;

    /** The first response, with the addresses. */
    final Map<?, ?> ready;
    volatile Duration timeout = Duration.ofSeconds(30);

    private final Process process;
    private final Map<Long, CompletableFuture<Map<?, ?>>> pending = new ConcurrentHashMap<>();
    private final StringBuffer errors = new StringBuffer();
    /** An error response for all requests, once the process has exited. */
    private final CompletableFuture<Map<?, ?>> exited;
    private long nextId = 1;

    Supervisor(List<String> flags) {
        List<String> command = new ArrayList<>(List.of(Binary.find(), "test-cluster"));
        command.addAll(flags);
        try {
            process = new ProcessBuilder(command).start();
        } catch (IOException error) {
            throw new DohleException(error.getMessage() + " (DOHLE_BINARY selects another one)");
        }
        var first = new CompletableFuture<Map<?, ?>>();
        pending.put(0L, first);
        exited = CompletableFuture.allOf(read(process.getInputStream(), this::deliver), read(process.getErrorStream(), this::noteError))
                .thenCombine(process.onExit(), (read, ended) -> "the cluster has stopped (status " + ended.exitValue() + ") " + errors)
                .thenApply(reason -> Map.of("error", reason.strip()));
        try {
            ready = (Map<?, ?>) await(first);
        } catch (DohleException error) {
            stop();
            throw error;
        }
    }

    Object call(String command, Map<String, ?> fields) {
        var response = new CompletableFuture<Map<?, ?>>();
        Map<String, Object> request = new HashMap<>(fields);
        synchronized (this) {
            request.putAll(Map.of("id", nextId, "command", command, "timeout_ms", timeout.toMillis()));
            pending.put(nextId++, response);
            try {
                process.getOutputStream().write((Json.write(request) + "\n").getBytes(StandardCharsets.UTF_8));
                process.getOutputStream().flush();
            } catch (IOException closed) {
                return await(exited);
            }
        }
        return await(response);
    }

    void stop() {
        // Unlike Process.destroy, this leaves the streams open.
        process.toHandle().destroy();
        exited.join();
    }

    private Object await(CompletableFuture<Map<?, ?>> pendingResponse) {
        try {
            var response = (Map<?, ?>) CompletableFuture.anyOf(pendingResponse, exited).get();
            if (response.containsKey("error")) {
                throw new DohleException((String) response.get("error"));
            }
            return response.get("result");
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            throw new DohleException("interrupted while waiting for the cluster");
        } catch (ExecutionException error) {
            throw new IllegalStateException(error);
        }
    }

    private void deliver(String line) {
        try {
            Map<?, ?> response = Json.readObject(line);
            pending.remove(response.get("id")).complete(response);
        } catch (RuntimeException malformed) {
            noteError("unexpected output: " + line);
            process.toHandle().destroy();
        }
    }

    private void noteError(String line) {
        errors.append(line + "\n").delete(0, Math.max(0, errors.length() - ERROR_OUTPUT_MAX));
    }

    private CompletableFuture<Void> read(InputStream stream, Consumer<String> onLine) {
        var done = new CompletableFuture<Void>();
        var thread = new Thread(() -> {
            try (var lines = new BufferedReader(new InputStreamReader(stream, StandardCharsets.UTF_8))) {
                lines.lines().forEach(onLine);
            } catch (IOException error) {
                noteError(error.toString());
            } finally {
                done.complete(null);
            }
        }, "dohle");
        thread.setDaemon(true);
        thread.start();
        return done;
    }
}
