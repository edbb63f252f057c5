import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import javax.security.auth.callback.Callback;
import javax.security.sasl.AuthorizeCallback;
import org.apache.kafka.common.security.kerberos.KerberosName;
import org.apache.kafka.common.security.kerberos.KerberosShortNamer;
import org.apache.zookeeper.server.auth.SaslServerCallbackHandler;

/** Prints a table of rules and principals again, with the names that Kafka and ZooKeeper give. "!" is a failure. */
public class KerberosNames {
    public static void main(String[] arguments) throws Exception {
        List<String> lines = Files.readAllLines(Path.of(arguments[0]));
        String[] header = lines.get(0).split("\t");
        System.out.println(lines.get(0));
        for (String line : lines.subList(1, lines.size())) {
            String[] row = line.split("\t");
            System.out.print(row[0] + "\t" + row[1]);
            for (int column = 2; column < header.length; column++) {
                try {
                    String principal = header[column];
                    System.out.print("\t" + (row[0].equals("kafka") ? ofKafka(row[1], principal) : ofZooKeeper(row[0], row[1], principal)));
                } catch (Exception failure) {
                    System.out.print("\t!");
                }
            }
            System.out.println();
        }
    }

    static String ofKafka(String rules, String principal) throws Exception {
        var namer = KerberosShortNamer.fromUnparsedRules("EXAMPLE.TEST", List.of(rules.trim().split("\\s*,\\s*", -1)));
        return namer.shortName(KerberosName.parse(principal));
    }

    static String ofZooKeeper(String mode, String rules, String principal) throws Exception {
        System.setProperty("zookeeper.security.auth_to_local", rules);
        System.setProperty("zookeeper.kerberos.removeHostFromPrincipal", String.valueOf(mode.contains("-host")));
        System.setProperty("zookeeper.kerberos.removeRealmFromPrincipal", String.valueOf(mode.contains("-realm")));
        org.apache.zookeeper.server.auth.KerberosName.setConfiguration();
        var callback = new AuthorizeCallback(principal, principal);
        new SaslServerCallbackHandler(Map.of()).handle(new Callback[] {callback});
        return callback.getAuthorizedID();
    }
}
