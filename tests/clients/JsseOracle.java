import java.io.BufferedReader;
import java.io.DataInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.Principal;
import java.security.PrivateKey;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.Base64;
import java.util.HashMap;
import java.util.Map;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLServerSocket;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509KeyManager;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;

/** Says what Java and Kafka make of certificates and key stores. Reads commands with tabs between their words, and prints a line for each. */
public class JsseOracle {
    /** An ApiVersions request of version 0. */
    static final byte[] REQUEST = {0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, -1, -1};

    public static void main(String[] arguments) throws IOException {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split("\t", -1);
            try {
                System.out.println("ok " + switch (words[0]) {
                    case "connect" -> connect(Integer.parseInt(words[1]), words[2], words[3], words[4]);
                    case "handshake" -> handshake(words[1], words[2], words[3], words[4]);
                    case "load" -> load(words);
                    case "write" -> write(words[1], words[2], words[3], words[4], words[5]);
                    default -> throw new AssertionError(line);
                });
            } catch (Exception failure) {
                System.out.println("failed " + failure.toString().replace('\n', ' '));
            }
        }
    }

    /** Sends a request with the client's certificate, and waits for the first bytes of the response. */
    static String connect(int port, String client, String trusted, String protocol) throws Exception {
        try (SSLSocket socket = (SSLSocket) context(client, trusted).getSocketFactory().createSocket("localhost", port)) {
            SSLParameters parameters = socket.getSSLParameters();
            parameters.setEndpointIdentificationAlgorithm("HTTPS");
            parameters.setProtocols(new String[] {protocol});
            socket.setSSLParameters(parameters);
            socket.setSoTimeout(60_000);
            socket.setTcpNoDelay(true);
            socket.getOutputStream().write(REQUEST);
            new DataInputStream(socket.getInputStream()).readInt();
            return socket.getSession().getPeerPrincipal().getName();
        }
    }

    /** The same with a server of Java's that requires a certificate. */
    static String handshake(String server, String client, String trusted, String protocol) throws Exception {
        var factory = context(server, trusted).getServerSocketFactory();
        try (SSLServerSocket listener = (SSLServerSocket) factory.createServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            listener.setNeedClientAuth(true);
            new Thread(() -> {
                try (Socket socket = listener.accept()) {
                    socket.setTcpNoDelay(true);
                    socket.getOutputStream().write(socket.getInputStream().readNBytes(REQUEST.length));
                } catch (IOException refused) {
                    // The client reports it.
                }
            }).start();
            return connect(listener.getLocalPort(), client, trusted, protocol);
        }
    }

    /** Opens stores as a broker does. The words are settings. */
    static String load(String[] words) throws IOException {
        Map<String, String> settings = new HashMap<>();
        for (int index = 1; index < words.length; index += 2) {
            settings.put(words[index], words[index + 1]);
        }
        try (DefaultSslEngineFactory factory = new DefaultSslEngineFactory()) {
            factory.configure(new ConfigDef().withClientSslSupport().parse(settings));
            return "";
        }
    }

    static String write(String pem, String type, String path, String password, String keyPassword) throws Exception {
        KeyStore store = KeyStore.getInstance(type);
        store.load(null, null);
        store.setKeyEntry("key", key(pem), keyPassword.toCharArray(), certificates(pem));
        try (FileOutputStream file = new FileOutputStream(path)) {
            store.store(file, password.toCharArray());
        }
        return "";
    }

    static SSLContext context(String own, String trusted) throws Exception {
        KeyStore store = KeyStore.getInstance("JKS");
        store.load(null, null);
        for (X509Certificate certificate : certificates(trusted)) {
            store.setCertificateEntry("trusted" + store.size(), certificate);
        }
        TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(new KeyManager[] {new OneKey(key(own), certificates(own))}, trust.getTrustManagers(), null);
        return context;
    }

    static X509Certificate[] certificates(String path) throws Exception {
        String text = Files.readString(Path.of(path));
        var bytes = new java.io.ByteArrayInputStream(text.substring(text.indexOf("-----BEGIN CERTIFICATE")).getBytes());
        return CertificateFactory.getInstance("X.509").generateCertificates(bytes).toArray(new X509Certificate[0]);
    }

    /** The key is the first section of the file. */
    static PrivateKey key(String path) throws Exception {
        byte[] der = Base64.getMimeDecoder().decode(Files.readString(Path.of(path)).split("-----")[2]);
        String algorithm = certificates(path)[0].getPublicKey().getAlgorithm();
        return java.security.KeyFactory.getInstance(algorithm).generatePrivate(new java.security.spec.PKCS8EncodedKeySpec(der));
    }

    /** Presents its chain as it is, whichever authorities the peer names. */
    record OneKey(PrivateKey key, X509Certificate[] chain) implements X509KeyManager {
        public String chooseClientAlias(String[] types, Principal[] issuers, Socket socket) {
            return java.util.List.of(types).contains(key.getAlgorithm()) ? "key" : null;
        }

        public String chooseServerAlias(String type, Principal[] issuers, Socket socket) {
            return chooseClientAlias(new String[] {type}, issuers, socket);
        }

        public String[] getClientAliases(String type, Principal[] issuers) {
            return new String[] {"key"};
        }

        public String[] getServerAliases(String type, Principal[] issuers) {
            return new String[] {"key"};
        }

        public X509Certificate[] getCertificateChain(String alias) {
            return chain;
        }

        public PrivateKey getPrivateKey(String alias) {
            return key;
        }
    }
}
