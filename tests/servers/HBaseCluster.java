import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import org.apache.hadoop.hbase.*;
import org.apache.hadoop.hbase.client.*;
import org.apache.hadoop.hbase.rest.RESTServer;
import org.apache.hadoop.hbase.security.access.Permission;
import org.apache.hadoop.hbase.security.access.UserPermission;
import org.apache.hadoop.metrics2.lib.DefaultMetricsSystem;

/**
 * A master and two region servers in one process, configured by the hbase-site.xml on the class path.
 *
 * <p>It reads lines of the form "COMMAND TABLE ARGUMENTS...", and ends the output of each with "ok". An error ends the process.
 */
public class HBaseCluster {
    static LocalHBaseCluster cluster;
    static Connection connection;
    static Admin admin;

    public static void main(String[] arguments) {
        try {
            start();
            var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
            for (String line; (line = input.readLine()) != null; ) {
                var words = line.split(" ");
                execute(words[0], TableName.valueOf(words[1]), Arrays.copyOfRange(words, 2, words.length));
                System.out.println("ok");
            }
            Runtime.getRuntime().halt(0);
        } catch (Throwable failure) {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    static void start() throws Exception {
        DefaultMetricsSystem.setMiniClusterMode(true);
        var config = HBaseConfiguration.create();
        cluster = new LocalHBaseCluster(config, 2);
        cluster.startup();
        connection = ConnectionFactory.createConnection(config);
        admin = connection.getAdmin();
        admin.balancerSwitch(false, true);
        if (config.get("hbase.rest.host") != null) new RESTServer(config).run();
        System.out.println("ok");
    }

    static void execute(String command, TableName table, String[] arguments) throws Exception {
        switch (command) {
            case "create" -> create(table, arguments[0], Arrays.copyOfRange(arguments, 1, arguments.length));
            case "add-family" -> admin.addColumnFamily(table, ColumnFamilyDescriptorBuilder.of(arguments[0]));
            case "disable" -> admin.disableTable(table);
            case "truncate" -> admin.truncateTable(table, false);
            case "split" -> {
                byte[] key = arguments[0].getBytes(UTF_8);
                admin.splitRegionAsync(regionOf(table, arguments[0]).getRegion().getRegionName(), key).get();
            }
            case "merge" -> {
                var names = new byte[arguments.length][];
                for (int i = 0; i < names.length; i++) names[i] = regionOf(table, arguments[i]).getRegion().getEncodedNameAsBytes();
                admin.mergeRegionsAsync(names, false).get();
            }
            case "move" -> {
                for (var region : admin.getRegions(table)) admin.move(region.getEncodedNameAsBytes());
            }
            case "abort-server" -> abortAndReplace(regionOf(table, arguments[0]).getServerName());
            case "grant" -> {
                var permission = Permission.newBuilder(table).withActions(Permission.Action.WRITE).build();
                admin.grant(new UserPermission(arguments[0], permission), false);
            }
            case "writes" -> System.out.println(writes(table));
            case "scan" -> scan(table);
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
    }

    static void create(TableName table, String family, String[] splitKeys) throws Exception {
        if (!List.of(admin.listNamespaces()).contains(table.getNamespaceAsString())) {
            admin.createNamespace(NamespaceDescriptor.create(table.getNamespaceAsString()).build());
        }
        var descriptor = TableDescriptorBuilder.newBuilder(table).setColumnFamily(ColumnFamilyDescriptorBuilder.of(family)).build();
        admin.createTable(descriptor, Arrays.stream(splitKeys).map(key -> key.getBytes(UTF_8)).toArray(byte[][]::new));
    }

    static HRegionLocation regionOf(TableName table, String key) throws Exception {
        return connection.getRegionLocator(table).getRegionLocation(key.getBytes(UTF_8), true);
    }

    /** The server neither flushes nor hands over its regions. Its replacement has another port. */
    static void abortAndReplace(ServerName name) throws Exception {
        var thread = cluster.getRegionServers().stream().filter(t -> name.equals(t.getRegionServer().getServerName())).findAny().get();
        thread.getRegionServer().abort("requested by a test");
        thread.join();
        var replacement = cluster.addRegionServer();
        replacement.start();
        replacement.waitForServerOnline();
    }

    /** The number of mutations since the table's regions were opened. */
    static long writes(TableName table) {
        var regions = cluster.getRegionServers().stream().flatMap(thread -> thread.getRegionServer().getRegions(table).stream());
        return regions.mapToLong(region -> region.getWriteRequestsCount()).sum();
    }

    /** Prints the row key, qualifier and value of each cell in hexadecimal. */
    static void scan(TableName table) throws Exception {
        var hex = HexFormat.of();
        for (Result row : connection.getTable(table).getScanner(new Scan())) {
            for (Cell cell : row.rawCells()) {
                var parts = List.of(row.getRow(), CellUtil.cloneQualifier(cell), CellUtil.cloneValue(cell));
                System.out.println(String.join(",", parts.stream().map(hex::formatHex).toList()));
            }
        }
    }
}
