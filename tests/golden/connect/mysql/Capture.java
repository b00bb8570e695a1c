import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.metrics.PluginMetrics;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;
import org.apache.kafka.connect.source.SourceTaskContext;
import org.apache.kafka.connect.storage.OffsetStorageReader;

/**
 * Prints the events of Debezium's connector for MariaDB or MySQL with their offsets, without a worker or a broker.
 *
 * <p>Load tables.sql into the database inventory; run this with the connector on the class path, and with a properties file of
 * the connector that has task.class and keeps the schema history in a file; run changes.sql behind the first copy. In the
 * golden files a schema stands only where it differs from the last one of its topic.
 */
public class Capture {
    public static void main(String[] arguments) throws Exception {
        Properties file = new Properties();
        try (var in = Files.newInputStream(Path.of(arguments[0]))) {
            file.load(in);
        }
        Map<String, String> config = new HashMap<>();
        file.stringPropertyNames().forEach(key -> config.put(key, file.getProperty(key)));
        JsonConverter json = new JsonConverter();
        json.configure(Map.of("schemas.enable", "true", "replace.null.with.default", "false"), false);
        JsonConverter plain = new JsonConverter();
        plain.configure(Map.of("schemas.enable", "false"), false);
        SourceTask task = (SourceTask) Class.forName(config.get("task.class")).getDeclaredConstructor().newInstance();
        task.initialize(new NoOffsets(config));
        task.start(config);
        PrintStream out = new PrintStream(System.out, true, "UTF-8");
        while (true) {
            List<SourceRecord> records = task.poll();
            for (SourceRecord record : records == null ? List.<SourceRecord>of() : records) {
                String topic = record.topic();
                String key = text(json.fromConnectData(topic, record.keySchema(), record.key()));
                String value = text(json.fromConnectData(topic, record.valueSchema(), record.value()));
                String offset = text(plain.fromConnectData(topic, null, record.sourceOffset()));
                out.printf("{\"topic\":\"%s\",\"key\":%s,\"value\":%s,\"offset\":%s}%n", topic, key, value, offset);
            }
        }
    }

    private static String text(byte[] json) throws Exception {
        return json == null ? "null" : new String(json, "UTF-8");
    }

    /** A worker that knows no offsets. */
    private record NoOffsets(Map<String, String> configs) implements SourceTaskContext {
        @Override
        public PluginMetrics pluginMetrics() {
            return null;
        }

        @Override
        public OffsetStorageReader offsetStorageReader() {
            return new OffsetStorageReader() {
                @Override
                public <T> Map<String, Object> offset(Map<String, T> partition) {
                    return null;
                }

                @Override
                public <T> Map<Map<String, T>, Map<String, Object>> offsets(Collection<Map<String, T>> partitions) {
                    return new HashMap<>();
                }
            };
        }
    }
}
