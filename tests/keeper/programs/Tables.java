import java.nio.file.Path;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.hbase.*;
import org.apache.hadoop.hbase.client.*;

/** A standalone HBase in the working directory. After each kill of a member, a new client finds it there, creates a table, writes and reads. */
public class Tables {
    static final byte[] FAMILY = {'f'}, ROW = {'r'};

    public static void main(String[] arguments) {
        try {
            run(arguments[0]);
            Runtime.getRuntime().halt(0);
        } catch (Throwable failure) {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    static void run(String hosts) throws Exception {
        var config = configuration(hosts);
        var cluster = new LocalHBaseCluster(config);
        cluster.startup();
        var master = cluster.getMaster(0);
        while (!master.isInitialized()) {
            if (master.isStopped()) throw new AssertionError("the master has ended");
            Thread.sleep(100);
        }
        for (String member : hosts.split(",")) {
            String port = member.split(":")[1];
            System.out.println("kill " + port);
            System.in.read();
            addTable(config, TableName.valueOf("t" + port));
            // Each of them ends when it loses its session.
            if (master.isStopped() || cluster.getRegionServer(0).isStopped()) throw new AssertionError("a server has ended");
            var servers = master.getZooKeeper().getRecoverableZooKeeper().getChildren("/hbase/rs", false);
            if (servers.size() != 1) throw new AssertionError("region servers: " + servers);
        }
    }

    static void addTable(Configuration config, TableName name) throws Exception {
        try (var connection = ConnectionFactory.createConnection(config); var admin = connection.getAdmin()) {
            admin.createTable(TableDescriptorBuilder.newBuilder(name).setColumnFamily(ColumnFamilyDescriptorBuilder.of(FAMILY)).build());
            connection.getTable(name).put(new Put(ROW).addColumn(FAMILY, ROW, name.getName()));
            for (var table : admin.listTableNames()) {
                var value = connection.getTable(table).get(new Get(ROW)).value();
                if (!TableName.valueOf(value).equals(table)) throw new AssertionError("the row of " + table);
            }
        }
    }

    static Configuration configuration(String hosts) {
        var config = HBaseConfiguration.create();
        config.set("hbase.zookeeper.quorum", hosts);
        config.set("hbase.client.registry.impl", "org.apache.hadoop.hbase.client.ZKConnectionRegistry");
        config.set("hbase.rootdir", Path.of("hbase").toUri().toString());
        config.set("hbase.tmp.dir", Path.of("tmp").toAbsolutePath().toString());
        config.set("hbase.unsafe.stream.capability.enforce", "false");
        config.set("hbase.wal.provider", "filesystem");
        for (String server : new String[] {"hbase.master.", "hbase.regionserver."}) {
            config.set(server + "hostname", "localhost");
            config.set(server + "ipc.address", "127.0.0.1");
            config.set(server + "port", "0");
            config.set(server + "info.port", "-1");
        }
        return config;
    }
}
