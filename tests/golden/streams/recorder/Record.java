import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HexFormat;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.TopologyTestDriver;
import org.apache.kafka.streams.processor.StateStore;
import org.apache.kafka.streams.state.AggregationWithHeaders;
import org.apache.kafka.streams.state.KeyValueIterator;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.SessionStore;
import org.apache.kafka.streams.state.ValueAndTimestamp;
import org.apache.kafka.streams.state.ValueTimestampHeaders;
import org.apache.kafka.streams.state.WindowStore;
import org.apache.kafka.streams.test.TestRecord;

/** Runs every case of the given folders in Kafka's own TopologyTestDriver and writes what came out back into the case. */
public final class Record {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final JsonNode given;
    private final JsonNode topics;
    private final ObjectNode recorded = JSON.createObjectNode();

    private Record(JsonNode given) {
        this.given = given;
        this.topics = given.path("topics");
    }

    public static void main(String[] folders) throws IOException {
        int cases = 0;
        for (String folder : folders) {
            List<Path> files;
            try (Stream<Path> found = Files.walk(Path.of(folder))) {
                files = found.filter(file -> file.toString().endsWith(".json")).sorted().toList();
            }
            for (Path file : files) {
                ObjectNode given = (ObjectNode) JSON.readTree(file.toFile());
                given.remove("recorded");
                given.set("recorded", new Record(given).run());
                Files.writeString(file, print(given, 0, false) + "\n");
                cases++;
            }
        }
        System.out.println(cases + " cases recorded");
    }

    private JsonNode run() throws IOException {
        Path state = Files.createTempDirectory("streams-case");
        String at = "build";
        TopologyTestDriver driver = null;
        try {
            Properties configs = configs(state);
            Steps steps = new Steps(topics, configs);
            Topology topology = steps.build(given.get("steps"));
            ArrayNode lines = recorded.putArray("topology");
            topology.describe().toString().lines().forEach(lines::add);
            at = "start";
            driver = new TopologyTestDriver(topology, configs, Instant.ofEpochMilli(given.path("wall_clock").asLong(0)));
            int index = 0;
            for (JsonNode input : given.path("input")) {
                at = "input " + index++;
                give(driver, input);
            }
            at = "end";
            results(driver, steps);
        } catch (Exception | StackOverflowError refusal) {
            refused(at, refusal);
            if (driver != null) {
                outputs(driver);
            }
        } finally {
            close(driver);
            delete(state);
        }
        return recorded;
    }

    private Properties configs(Path state) {
        Properties configs = new Properties();
        configs.put("application.id", "case");
        configs.put("bootstrap.servers", "unused:9092");
        configs.put("state.dir", state.toString());
        for (Map.Entry<String, JsonNode> config : given.path("configs").properties()) {
            configs.put(config.getKey(), config.getValue().textValue());
        }
        return configs;
    }

    // Input.

    private void give(TopologyTestDriver driver, JsonNode input) {
        if (input.has("advance")) {
            driver.advanceWallClockTime(Duration.ofMillis(input.get("advance").longValue()));
            return;
        }
        String topic = input.get("topic").textValue();
        pipe(driver, topic, input.path("timestamp").longValue(),
            bytes(topic, "key", input), bytes(topic, "value", input), headers(input.path("headers")));
    }

    /** What stands in raw_key or raw_value is taken as it is; all else goes through the topic's serde. */
    private byte[] bytes(String topic, String part, JsonNode input) {
        if (input.has("raw_" + part)) {
            return HexFormat.of().parseHex(input.get("raw_" + part).textValue());
        }
        String serde = topics.get(topic).get(part).textValue();
        return Types.serde(serde).serializer().serialize(topic, Types.fromJson(serde, input.get(part)));
    }

    private static Headers headers(JsonNode pairs) {
        Headers headers = new RecordHeaders();
        for (JsonNode pair : pairs) {
            headers.add(pair.get(0).textValue(), pair.get(1).isNull() ? null : pair.get(1).textValue().getBytes(StandardCharsets.UTF_8));
        }
        return headers;
    }

    /** Below the public TestInputTopic, which refuses the negative timestamps that a broker can deliver. */
    private static void pipe(TopologyTestDriver driver, String topic, long timestamp, byte[] key, byte[] value, Headers headers) {
        try {
            Method pipe = TopologyTestDriver.class.getDeclaredMethod(
                "pipeRecord", String.class, long.class, byte[].class, byte[].class, Headers.class);
            pipe.setAccessible(true);
            pipe.invoke(driver, topic, timestamp, key, value, headers);
        } catch (InvocationTargetException refusal) {
            if (refusal.getCause() instanceof RuntimeException cause) {
                throw cause;
            }
            throw new IllegalStateException(refusal.getCause());
        } catch (ReflectiveOperationException change) {
            throw new LinkageError("TopologyTestDriver has changed", change);
        }
    }

    // What came out.

    private void results(TopologyTestDriver driver, Steps steps) {
        outputs(driver);
        ObjectNode stores = JSON.createObjectNode();
        for (String name : steps.stores) {
            StateStore store = driver.getAllStateStores().get(name);
            JsonNode contents = contents(store);
            if (contents != null) {
                stores.set(name, contents);
            }
        }
        if (!stores.isEmpty()) {
            recorded.set("stores", stores);
        }
        if (!steps.calls.isEmpty()) {
            ArrayNode calls = recorded.putArray("calls");
            steps.calls.forEach(calls::add);
        }
    }

    private void outputs(TopologyTestDriver driver) {
        ObjectNode output = recorded.putObject("output");
        ArrayNode internal = recorded.putArray("internal_topics");
        for (String topic : new TreeSet<>(driver.producedTopicNames())) {
            if (!topics.has(topic)) {
                internal.add(topic);
                continue;
            }
            ArrayNode records = output.putArray(topic);
            driver.createOutputTopic(topic, new ByteArrayDeserializer(), new ByteArrayDeserializer())
                .readRecordsToList().forEach(record -> records.add(record(topic, record)));
        }
        recorded.put("dropped", driver.metrics().entrySet().stream()
            .filter(metric -> metric.getKey().name().equals("dropped-records-total"))
            .mapToLong(metric -> ((Number) metric.getValue().metricValue()).longValue()).sum());
    }

    private JsonNode record(String topic, TestRecord<byte[], byte[]> record) {
        ObjectNode node = JSON.createObjectNode();
        decode(node, topic, "key", record.key());
        decode(node, topic, "value", record.value());
        node.put("timestamp", record.timestamp());
        headers(node, record.headers());
        return node;
    }

    private static void headers(ObjectNode node, Headers headers) {
        ArrayNode pairs = JSON.createArrayNode();
        for (Header header : headers) {
            ArrayNode pair = pairs.addArray().add(header.key());
            boolean trace = header.key().endsWith("stacktrace");
            pair.add(header.value() == null ? null : trace ? "..." : new String(header.value(), StandardCharsets.UTF_8));
        }
        if (!pairs.isEmpty()) {
            node.set("headers", pairs);
        }
    }

    /** Bytes that the topic's serde cannot read are given as raw_key or raw_value. */
    private void decode(ObjectNode node, String topic, String part, byte[] bytes) {
        try {
            node.set(part, Types.toJson(Types.serde(topics.get(topic).get(part).textValue()).deserializer().deserialize(topic, bytes)));
        } catch (RuntimeException unreadable) {
            node.put("raw_" + part, HexFormat.of().formatHex(bytes));
        }
    }

    private static JsonNode contents(StateStore store) {
        List<JsonNode> entries = new ArrayList<>();
        if (store instanceof KeyValueStore<?, ?> map) {
            add(entries, map.all());
        } else if (store instanceof WindowStore<?, ?> windows) {
            add(entries, windows.all());
            entries.sort(Comparator.comparing(Record::windowOrder));
        } else if (store instanceof SessionStore<?, ?> sessions) {
            add(entries, sessions.findSessions(null, null, 0, Long.MAX_VALUE));
            entries.sort(Comparator.comparing(Record::windowOrder));
        } else {
            return null; // A store that nobody uses, or a versioned one, which cannot be listed.
        }
        return JSON.createArrayNode().addAll(entries);
    }

    private static String windowOrder(JsonNode entry) {
        JsonNode key = entry.get("key");
        return String.format("%s %020d %020d", key.get("key").asText(), key.get("start").longValue(), key.get("end").longValue());
    }

    private static void add(List<JsonNode> entries, KeyValueIterator<?, ?> found) {
        try (found) {
            while (found.hasNext()) {
                KeyValue<?, ?> entry = found.next();
                ObjectNode node = JSON.createObjectNode();
                node.set("key", Types.toJson(entry.key));
                if (entry.value instanceof ValueAndTimestamp<?> value) {
                    node.set("value", Types.toJson(value.value()));
                    node.put("timestamp", value.timestamp());
                } else if (entry.value instanceof ValueTimestampHeaders<?> value) {
                    node.set("value", Types.toJson(value.value()));
                    node.put("timestamp", value.timestamp());
                    headers(node, value.headers());
                } else if (entry.value instanceof AggregationWithHeaders<?> value) {
                    node.set("value", Types.toJson(value.aggregation()));
                    headers(node, value.headers());
                } else {
                    node.set("value", Types.toJson(entry.value));
                }
                entries.add(node);
            }
        }
    }

    private void refused(String at, Throwable refusal) {
        ObjectNode error = recorded.putObject("error");
        error.put("at", at);
        ArrayNode causes = error.putArray("causes");
        for (Throwable cause = refusal; cause != null; cause = cause.getCause()) {
            String message = String.valueOf(cause.getMessage());
            int trace = message.indexOf(", stacktrace=");
            causes.addObject().put("class", cause.getClass().getName())
                .put("message", (trace < 0 ? message : message.substring(0, trace)).strip());
        }
    }

    private static void close(TopologyTestDriver driver) {
        try {
            if (driver != null) {
                driver.close();
            }
        } catch (RuntimeException afterRefusal) {
            System.err.println("closing: " + afterRefusal.getMessage());
        }
    }

    private static void delete(Path folder) throws IOException {
        try (Stream<Path> files = Files.walk(folder)) {
            for (Path file : files.sorted(Comparator.reverseOrder()).toList()) {
                Files.deleteIfExists(file);
            }
        }
    }

    // Printing: one record, step or line of text a line.

    private static String print(JsonNode node, int depth, boolean open) {
        String line = line(node);
        if (!node.isContainerNode() || node.isEmpty() || !open && depth > 0 && line.length() + 2 * depth <= 120) {
            return line;
        }
        List<String> parts = new ArrayList<>();
        if (node.isArray()) {
            node.forEach(part -> parts.add(print(part, depth + 1, false)));
        } else {
            node.properties().forEach(field -> parts.add(
                JSON.getNodeFactory().textNode(field.getKey()) + ": " + print(field.getValue(), depth + 1, opened(field.getKey(), field.getValue(), depth))));
        }
        String indent = "  ".repeat(depth + 1);
        String[] ends = node.isArray() ? new String[] {"[", "]"} : new String[] {"{", "}"};
        return ends[0] + "\n" + indent + String.join(",\n" + indent, parts) + "\n" + "  ".repeat(depth) + ends[1];
    }

    /** These always take a line for each part; all else does so only where one line would be too long. */
    private static boolean opened(String field, JsonNode value, int depth) {
        return depth == 0 && List.of("topics", "steps", "input", "recorded").contains(field)
            || depth == 1 && List.of("output", "topology", "stores", "error", "calls").contains(field)
            || depth == 2 && value.isArray();
    }

    private static String line(JsonNode node) {
        if (!node.isContainerNode()) {
            return node.toString();
        }
        List<String> parts = new ArrayList<>();
        if (node.isArray()) {
            node.forEach(part -> parts.add(line(part)));
            return "[" + String.join(", ", parts) + "]";
        }
        Iterator<Map.Entry<String, JsonNode>> fields = node.properties().iterator();
        fields.forEachRemaining(field -> parts.add(JSON.getNodeFactory().textNode(field.getKey()) + ": " + line(field.getValue())));
        return "{" + String.join(", ", parts) + "}";
    }
}
