import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Objects;
import sun.security.krb5.Config;
import sun.security.krb5.PrincipalName;
import sun.security.krb5.Realm;
import sun.security.krb5.internal.KerberosTime;

/** Prints what the JDK reads from each krb5.conf in a table, where "|" ends a line. It contacts no server. Arguments: TABLE SCRATCH_FILE. */
public class KerberosConfig {
    public static void main(String[] arguments) throws Exception {
        System.setProperty("java.security.krb5.conf", arguments[1]);
        var usesDns = Config.class.getDeclaredMethod("useDNS_KDC");
        var realmOfHost = PrincipalName.class.getDeclaredMethod("mapHostToRealm", String.class);
        usesDns.setAccessible(true);
        realmOfHost.setAccessible(true);
        for (String row : Files.readAllLines(Path.of(arguments[0]))) {
            String text = row.substring(0, row.lastIndexOf('\t'));
            Files.writeString(Path.of(arguments[1]), text.replace('|', '\n'));
            Config.refresh();
            Config config = Config.getInstance();
            String realm = Objects.toString(config.get("libdefaults", "default_realm"), "");
            List<String> path = List.of(Realm.getRealmsList("A.TEST", "C.B.TEST"));
            System.out.printf(
                "%s\trealm=%s host=%s skew=%d dns=%s kdcs=%s path=%s%n",
                text, realm, Objects.toString(realmOfHost.invoke(null, "h.b.test"), realm), KerberosTime.getDefaultSkew(),
                usesDns.invoke(config), kdcs(config), String.join(",", path.subList(1, path.size())));
        }
    }

    private static String kdcs(Config config) {
        try {
            return Objects.toString(config.getAll("realms", "A.TEST", "kdc"), "").trim().replaceAll(" +", ",");
        } catch (IllegalArgumentException realmIsNoBlock) {
            return "";
        }
    }
}
