import com.mongodb.ServerAddress;
import com.mongodb.ServerCursor;
import com.mongodb.client.MongoClient;
import com.mongodb.client.model.*;
import com.mongodb.kafka.connect.sink.MongoSinkConfig;
import com.mongodb.kafka.connect.source.MongoSourceConfig;
import com.mongodb.kafka.connect.source.statistics.JmxStatisticsManager;
import java.lang.reflect.*;
import java.nio.charset.StandardCharsets;
import java.nio.file.*;
import java.util.*;
import java.util.function.Supplier;
import org.apache.kafka.connect.data.*;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.source.SourceRecord;
import org.bson.*;
import org.bson.json.*;

/**
 * Writes the answers of MongoDB's own connectors into golden.txt, without a server. With the jars of
 * org.mongodb.kafka:mongo-kafka-connect and of Kafka on the class path: java Recorder.java golden.txt
 */
public class Recorder {
    static final String PACKAGE = "com.mongodb.kafka.connect.";

    public static void main(String[] arguments) throws Exception {
        List<String> lines = new ArrayList<>();
        List<RawBsonDocument> events = new ArrayList<>();
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            if (line.startsWith("=")) continue;
            lines.add(line);
            String[] parts = line.split(" \\| ");
            switch (parts[0]) {
                case "" -> events.clear();
                case "event" -> events.add(RawBsonDocument.parse(parts[1]));
                case "source" -> lines.addAll(source(settings(parts[1]), events));
                case "sink" -> lines.add("= " + sink(settings(parts[1]), data(parts[2]), data(parts[3])));
                default -> { }
            }
        }
        Files.write(Path.of(arguments[0]), lines);
    }

    static Map<String, String> settings(String text) {
        Map<String, String> settings = new HashMap<>(Map.of("connection.uri", "mongodb://ann:xyzzy@b:1,A/?w=1", "database", "d", "topics", "t"));
        for (String pair : text.replace("~", PACKAGE).split(" ; ")) {
            if (pair.contains("=")) settings.put(pair.split("=", 2)[0], pair.split("=", 2)[1]);
        }
        return settings;
    }

    static List<String> source(Map<String, String> settings, List<RawBsonDocument> events) throws Exception {
        Object client = server(MongoClient.class, new ArrayDeque<>(events));
        Object task = create("source.StartedMongoSourceTask", (Supplier<Object>) () -> null, new MongoSourceConfig(settings), client, null, new JmxStatisticsManager(false, "c"));
        List<String> answers = new ArrayList<>();
        for (Object polled : (List<?>) call(task, "poll")) {
            SourceRecord record = (SourceRecord) polled;
            answers.add("= " + String.join(" | ", "" + record.sourcePartition().get("ns"), record.topic(), shown(record.keySchema(), record.key()), shown(record.valueSchema(), record.value())));
        }
        return answers;
    }

    /** A client, database, collection, stream or cursor that has these events. */
    static Object server(Class<?> type, Deque<RawBsonDocument> events) {
        Class<?> own = type.getSimpleName().equals("MongoIterable") ? com.mongodb.client.ChangeStreamIterable.class : type.getSimpleName().equals("MongoCursor") ? com.mongodb.client.MongoChangeStreamCursor.class : type;
        return Proxy.newProxyInstance(own.getClassLoader(), new Class<?>[] {own}, (self, method, given) -> switch (method.getName()) {
            case "tryNext" -> events.poll();
            case "available" -> events.size();
            case "getServerCursor" -> new ServerCursor(1, new ServerAddress());
            default -> method.getReturnType().isInterface() ? server(method.getReturnType(), events) : null;
        });
    }

    static String sink(Map<String, String> settings, SchemaAndValue key, SchemaAndValue value) throws Exception {
        settings.put("errors.tolerance", "all");
        SinkRecord record = new SinkRecord("t", 3, key.schema(), key.value(), value.schema(), value.value(), 7);
        Object processed = create("sink.MongoProcessedSinkRecordData", record, new MongoSinkConfig(settings));
        if (call(processed, "getException") != null) return "refused";
        Object model = call(processed, "getWriteModel");
        BsonDocument write = new BsonDocument();
        if (model instanceof InsertOneModel<?> insert) write = (BsonDocument) insert.getDocument();
        if (model instanceof DeleteOneModel<?> delete) write.append("q", (BsonDocument) delete.getFilter()).append("limit", new BsonInt32(1));
        if (model instanceof ReplaceOneModel<?> replace) write.append("q", (BsonDocument) replace.getFilter()).append("u", (BsonDocument) replace.getReplacement()).append("upsert", new BsonBoolean(replace.getReplaceOptions().isUpsert()));
        if (model instanceof UpdateOneModel<?> update) write.append("q", (BsonDocument) update.getFilter()).append("u", (BsonDocument) update.getUpdate()).append("upsert", new BsonBoolean(update.getOptions().isUpsert()));
        @SuppressWarnings("deprecation")
        String json = write.toJson(JsonWriterSettings.builder().outputMode(JsonMode.STRICT).build());
        return call(processed, "getNamespace") + " | " + json.replaceAll("(edTS\": \\{\"\\$date\": )\\d+", "$10");
    }

    static SchemaAndValue data(String text) {
        if (text.equals("null")) return SchemaAndValue.NULL;
        if (text.startsWith("text ")) return new SchemaAndValue(Schema.STRING_SCHEMA, text.substring(5));
        return converter(text.startsWith("{\"schema\"")).toConnectData("t", text.getBytes(StandardCharsets.UTF_8));
    }

    static String shown(Schema schema, Object value) {
        if (value == null || value instanceof String) return String.valueOf(value);
        return new String(converter(true).fromConnectData("t", schema, value), StandardCharsets.UTF_8);
    }

    static JsonConverter converter(boolean hasSchemas) {
        JsonConverter converter = new JsonConverter();
        converter.configure(Map.of("schemas.enable", hasSchemas), false);
        return converter;
    }

    static Object create(String name, Object... arguments) throws Exception {
        Constructor<?> constructor = Class.forName(PACKAGE + name).getDeclaredConstructors()[0];
        constructor.setAccessible(true);
        return constructor.newInstance(arguments);
    }

    static Object call(Object object, String name) throws Exception {
        Method method = object.getClass().getDeclaredMethod(name);
        method.setAccessible(true);
        return method.invoke(object);
    }
}
