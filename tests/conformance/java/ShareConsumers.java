import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Share groups (KIP-932): KafkaShareConsumer, which takes records from a queue and acknowledges them. */
final class ShareConsumers {
    private ShareConsumers() {}

    /** Judges share groups alone. */
    public static void main(String[] arguments) {
        Judge judge = new Judge();
        tests(judge, new Cluster());
        int failed = judge.run(arguments.length > 0 ? arguments[0] : "");
        System.exit(failed == 0 ? 0 : 1);
    }

    static void tests(Judge judge, Cluster cluster) {
        judge.test("share group: every record goes to one member", () -> {
            String group = group(cluster);
            String topic = cluster.create("shared", 2);
            Cluster.send(topic, Cluster.values(500));
            try (var one = consumer(group, "max.poll.records", 50); var other = consumer(group, "max.poll.records", 50)) {
                one.subscribe(List.of(topic));
                other.subscribe(List.of(topic));
                List<String> found = new ArrayList<>();
                Judge.until("all records", () -> {
                    for (var consumer : List.of(one, other)) {
                        for (var record : consumer.poll(Duration.ofMillis(100))) {
                            found.add(new String(record.value()));
                            consumer.acknowledge(record);
                        }
                        consumer.commitSync();
                    }
                    return found.size() >= 500;
                });
                Judge.equal(500, found.size(), "records");
                Judge.equal(new HashSet<>(Cluster.values(500)), new HashSet<>(found), "values");
            }
        });
        judge.test("share group: released records come again, accepted and rejected ones do not", () -> {
            String group = group(cluster);
            String topic = cluster.create("released", 1);
            Cluster.send(topic, List.of("accept", "release", "reject"));
            try (var consumer = consumer(group)) {
                consumer.subscribe(List.of(topic));
                Map<String, Integer> counts = new HashMap<>();
                Judge.until("five deliveries of one record", () -> {
                    for (var record : consumer.poll(Duration.ofMillis(100))) {
                        String value = new String(record.value());
                        Judge.equal(counts.merge(value, 1, Integer::sum), (int) record.deliveryCount().get(), "deliveries of " + value);
                        consumer.acknowledge(record, AcknowledgeType.valueOf(value.toUpperCase()));
                    }
                    consumer.commitSync().forEach((partition, error) -> Judge.expect(error.isEmpty(), "no error, not " + error));
                    return counts.getOrDefault("release", 0) == 5;
                });
                for (int more = 0; more < 5; more++) {
                    Judge.equal(0, consumer.poll(Duration.ofMillis(100)).count(), "records beyond the delivery limit");
                }
                Judge.equal(Map.of("accept", 1, "release", 5, "reject", 1), counts, "deliveries");
            }
        });
        judge.test("share group: rejected and exhausted records become dead letters", () -> {
            String letters = Cluster.unique("dlq.letters");
            var allowed = Map.of("errors.deadletterqueue.group.enable", "true");
            cluster.admin.createTopics(List.of(new NewTopic(letters, 1, (short) 1).configs(allowed))).all().get();
            String group = group(cluster, "errors.deadletterqueue.topic.name", letters,
                "errors.deadletterqueue.copy.record.enable", "true", "share.delivery.count.limit", "2");
            String topic = cluster.create("failing", 1);
            Cluster.send(topic, List.of("accept", "reject", "release"));
            try (var consumer = consumer(group)) {
                consumer.subscribe(List.of(topic));
                for (int count : List.of(3, 1)) {
                    for (var record : take(consumer, count)) {
                        consumer.acknowledge(record, AcknowledgeType.valueOf(new String(record.value()).toUpperCase()));
                    }
                    consumer.commitSync();
                }
                List<String> found = new ArrayList<>();
                for (var letter : Cluster.readAll(letters, 2)) {
                    StringBuilder text = new StringBuilder(new String(letter.value()));
                    // Only Ottla writes the topic ID.
                    letter.headers().remove("__dlq.errors.topic.id").forEach(header -> text.append(" " + header.key() + "=" + new String(header.value())));
                    found.add(text.toString().replace("__dlq.errors.", ""));
                }
                String form = "%s topic=" + topic + " partition=0 offset=%d group=" + group + " delivery.count=%d message=%s";
                var expected = Set.of(
                    form.formatted("reject", 1, 1, "Offset rejected by client."),
                    form.formatted("release", 2, 2, "Offset delivery count exceeded the threshold."));
                Judge.equal(expected, new HashSet<>(found), "dead letters");
            }
        });
        judge.test("share group: a member that leaves gives its records back", () -> {
            String group = group(cluster);
            String topic = cluster.create("left", 1);
            Cluster.send(topic, Cluster.values(20));
            try (var first = consumer(group)) {
                first.subscribe(List.of(topic));
                Judge.equal(20, take(first, 20).size(), "records");
            }
            try (var second = consumer(group)) {
                second.subscribe(List.of(topic));
                var again = take(second, 20);
                Judge.equal(Set.of(2), again.stream().map(record -> (int) record.deliveryCount().get()).collect(Collectors.toSet()), "delivery counts");
                again.forEach(second::acknowledge);
                second.commitSync();
            }
        });
        judge.test("share group: records that arrive later wake a member that waits", () -> {
            String group = group(cluster);
            String topic = cluster.create("later", 1);
            try (var consumer = consumer(group)) {
                consumer.subscribe(List.of(topic));
                for (int round = 0; round < 5; round++) {
                    consumer.poll(Duration.ofMillis(200));
                    Cluster.send(topic, List.of("round " + round));
                    var records = take(consumer, 1);
                    Judge.equal("round " + round, new String(records.get(0).value()), "value");
                    records.forEach(consumer::acknowledge);
                }
            }
        });
    }

    /** A share group that begins at the start of its topics. */
    private static String group(Cluster cluster, String... configs) throws Exception {
        String group = Cluster.unique("queue");
        var resource = new ConfigResource(ConfigResource.Type.GROUP, group);
        Map<String, String> settings = Cluster.pairs((Object[]) configs);
        settings.put("share.auto.offset.reset", "earliest");
        List<AlterConfigOp> changes = new ArrayList<>();
        settings.forEach((key, value) -> changes.add(new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET)));
        cluster.admin.incrementalAlterConfigs(Map.of(resource, changes)).all().get();
        return group;
    }

    private static KafkaShareConsumer<byte[], byte[]> consumer(String group, Object... configs) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", Cluster.BOOTSTRAP, "group.id", group));
        settings.put("share.acknowledgement.mode", "explicit");
        settings.putAll(Cluster.pairs(configs));
        return new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    /** Polls until there are records; all of them come at once. */
    private static List<ConsumerRecord<byte[], byte[]>> take(KafkaShareConsumer<byte[], byte[]> consumer, int count) throws Exception {
        List<ConsumerRecord<byte[], byte[]>> found = new ArrayList<>();
        Judge.until(count + " records", () -> {
            consumer.poll(Duration.ofMillis(100)).forEach(found::add);
            return found.size() >= count;
        });
        return found;
    }
}
