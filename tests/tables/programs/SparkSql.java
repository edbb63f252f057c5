import java.util.Scanner;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSession;

/** Runs each line of standard input as SQL, and prints its rows as one line of JSON. The argument is the URL of the catalog `rest`. */
public class SparkSql {
    public static void main(String[] arguments) {
        var spark = SparkSession.builder()
            .master("local[1]")
            .config("spark.driver.host", "127.0.0.1")
            .config("spark.driver.bindAddress", "127.0.0.1")
            .config("spark.ui.enabled", "false")
            .config("spark.sql.shuffle.partitions", "1")
            .config("spark.sql.extensions", "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions")
            .config("spark.sql.catalog.rest", "org.apache.iceberg.spark.SparkCatalog")
            .config("spark.sql.catalog.rest.type", "rest")
            .config("spark.sql.catalog.rest.uri", arguments[0])
            .config("spark.sql.catalog.rest.io-impl", "org.apache.iceberg.hadoop.HadoopFileIO")
            .config("spark.sql.catalog.rest.cache-enabled", "false")
            .getOrCreate();
        spark.sparkContext().setLogLevel("WARN");
        try (var lines = new Scanner(System.in)) {
            while (lines.hasNextLine()) {
                System.out.println(spark.sql(lines.nextLine()).collectAsList().stream().map(Row::json).toList());
            }
        } finally {
            System.out.close();
            spark.stop();
        }
    }
}
