import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import org.apache.spark.sql.SparkSession;

/**
 * Copies Iceberg tables into Parquet files with Spark. Each line of input has the URI of a REST catalog, the name of a
 * table and an output directory, separated by tabs. The response is one line: "ok", or the error.
 */
public class SparkReader {
    public static void main(String[] arguments) throws IOException {
        SparkSession spark = SparkSession.builder()
                .master("local[1]")
                .config("spark.driver.host", "127.0.0.1")
                .config("spark.ui.enabled", "false")
                .config("spark.log.level", "ERROR")
                .config("spark.sql.session.timeZone", "UTC")
                .config("spark.sql.codegen.wholeStage", "false")
                .config("spark.sql.parquet.outputTimestampType", "TIMESTAMP_MICROS")
                .getOrCreate();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] request = line.split("\t");
            try {
                copy(spark, request[0], request[1], request[2]);
                System.out.println("ok");
            } catch (Exception error) {
                System.out.println(error.toString().replace('\n', ' '));
            }
        }
        spark.stop();
    }

    static void copy(SparkSession spark, String uri, String table, String directory) {
        String catalog = "node_" + uri.replaceAll("\\W", "_");
        String prefix = "spark.sql.catalog." + catalog;
        spark.conf().set(prefix, "org.apache.iceberg.spark.SparkCatalog");
        spark.conf().set(prefix + ".type", "rest");
        spark.conf().set(prefix + ".uri", uri);
        spark.conf().set(prefix + ".cache-enabled", "false");
        spark.sql("SELECT * FROM " + catalog + ".topics.`" + table + "`").write().mode("overwrite").parquet(directory);
    }
}
