package dohle;

import java.io.IOException;
import java.io.InputStream;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.Set;

/** Unpacks the binary from the jar, once for all JVMs of a user. */
final class Binary {
    private static final Set<PosixFilePermission> PRIVATE = PosixFilePermissions.fromString("rwx------");
    private static final String PLATFORM = System.getProperty("os.name").toLowerCase(Locale.ROOT).replace(" ", "")
            + "-" + System.getProperty("os.arch").replace("amd64", "x86_64");
    private static final String RESOURCE = "bin/" + PLATFORM + "/dohle";

    private Binary() {}

    static String find() {
        return variable("DOHLE_BINARY").orElseGet(Binary::bundled);
    }

    private static synchronized String bundled() {
        if (Binary.class.getResource(RESOURCE) == null) {
            throw new DohleException("this jar has no dohle binary for " + PLATFORM + ": use the jar for that platform, or set DOHLE_BINARY");
        }
        List<String> failures = new ArrayList<>();
        for (Path directory : directories()) {
            try {
                return unpack(directory).toString();
            } catch (IOException error) {
                failures.add(directory + ": " + error);
            }
        }
        throw new DohleException("cannot unpack dohle; set DOHLE_CACHE_DIR to a writable directory that allows execution. " + failures);
    }

    private static List<Path> directories() {
        Path cache = variable("XDG_CACHE_HOME").map(Path::of).orElse(Path.of(System.getProperty("user.home"), ".cache"));
        Path temporary = Path.of(System.getProperty("java.io.tmpdir"), "dohle-" + System.getProperty("user.name"));
        // The home of a user without an account is "?".
        List<Path> usual = cache.isAbsolute() ? List.of(cache.resolve("dohle"), temporary) : List.of(temporary);
        return variable("DOHLE_CACHE_DIR").map(named -> List.of(Path.of(named, "dohle"))).orElse(usual);
    }

    private static Path unpack(Path directory) throws IOException {
        Files.createDirectories(directory, PosixFilePermissions.asFileAttribute(PRIVATE));
        checkUsable(directory);
        try (InputStream digest = Binary.class.getResourceAsStream(RESOURCE + ".sha256");
                InputStream content = Binary.class.getResourceAsStream(RESOURCE);
                var lock = FileChannel.open(directory.resolve("lock"), StandardOpenOption.CREATE, StandardOpenOption.WRITE)) {
            lock.lock();
            Path binary = directory.resolve("dohle-" + new String(digest.readNBytes(16), StandardCharsets.US_ASCII));
            if (!Files.exists(binary)) {
                // A file that is open for writing cannot be run, so it gets its name last.
                Path partial = directory.resolve("partial");
                Files.copy(content, partial, StandardCopyOption.REPLACE_EXISTING);
                try (var written = FileChannel.open(partial)) {
                    written.force(true);
                }
                Files.move(Files.setPosixFilePermissions(partial, PRIVATE), binary, StandardCopyOption.ATOMIC_MOVE);
            }
            return binary;
        }
    }

    private static void checkUsable(Path directory) throws IOException {
        Path probe = Files.createTempFile(directory, "probe", null, PosixFilePermissions.asFileAttribute(PRIVATE));
        try {
            if (!Files.getOwner(probe).equals(Files.getOwner(directory, LinkOption.NOFOLLOW_LINKS))) {
                throw new IOException("it belongs to another user");
            }
            if (!Files.isExecutable(probe)) {
                throw new IOException("it is mounted with noexec");
            }
        } finally {
            Files.delete(probe);
        }
    }

    private static Optional<String> variable(String name) {
        return Optional.ofNullable(System.getenv(name)).filter(value -> !value.isEmpty());
    }
}
