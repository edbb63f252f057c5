import java.net.InetSocketAddress;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.jdbc.JdbcCatalog;
import org.apache.iceberg.rest.RESTCatalogAdapter;
import org.apache.iceberg.rest.RESTCatalogServlet;
import org.eclipse.jetty.ee10.servlet.ServletContextHandler;
import org.eclipse.jetty.server.Server;

/** Iceberg's REST catalog on loopback, over SQLite. Arguments: the port, and the folder of the database and the warehouse. */
public class RestCatalog {
    public static void main(String[] arguments) throws Exception {
        var tables = new JdbcCatalog();
        tables.setConf(new Configuration());
        tables.initialize("test", Map.of(
            "uri", "jdbc:sqlite:" + arguments[1] + "/catalog.db",
            "warehouse", "file://" + arguments[1],
            "io-impl", "org.apache.iceberg.hadoop.HadoopFileIO",
            "jdbc.schema-version", "V1",
            "clients", "1"));
        var routes = new ServletContextHandler();
        routes.addServlet(new RESTCatalogServlet(new RESTCatalogAdapter(tables)), "/*");
        var server = new Server(new InetSocketAddress("127.0.0.1", Integer.parseInt(arguments[0])));
        server.setHandler(routes);
        server.start();
    }
}
