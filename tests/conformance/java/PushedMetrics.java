import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;

/** Client metrics (KIP-714): producer and consumer push theirs, and Ottla's metrics page shows them. */
final class PushedMetrics {
    private PushedMetrics() {}

    /** Adds the test where the broker has such a page. */
    static void tests(Judge judge, Cluster cluster) {
        String listener = listener(cluster);
        if (listener == null) return;
        judge.test("client metrics: producer and consumer are on the page until they close", () -> {
            String name = Cluster.unique("pushing");
            var changes = Map.of("metrics", "*", "interval.ms", "200", "match", "client_software_name=apache-kafka-java,client_id=" + name + ".*")
                .entrySet().stream()
                .map(entry -> new AlterConfigOp(new ConfigEntry(entry.getKey(), entry.getValue()), AlterConfigOp.OpType.SET))
                .toList();
            cluster.admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.CLIENT_METRICS, name), changes)).all().get();
            String topic = cluster.create("measured", 1);
            try (var producer = Cluster.producer("client.id", name + "-p"); var consumer = Cluster.consumer("client.id", name + "-c", "group.id", name)) {
                consumer.subscribe(List.of(topic));
                // In two rounds, so that the page has to add pushes up.
                for (int total = 10; total <= 20; total += 10) {
                    for (String value : Cluster.values(10)) producer.send(new ProducerRecord<>(topic, Cluster.bytes(value)));
                    Cluster.read(consumer, 10);
                    String ofProducer = "{client_id=\"" + name + "-p\",client_instance_id=\"" + producer.clientInstanceId(Duration.ofSeconds(60)) + "\"} ";
                    String ofConsumer = "{client_id=\"" + name + "-c\",client_instance_id=\"" + consumer.clientInstanceId(Duration.ofSeconds(60)) + "\"} ";
                    var lines = List.of(
                        "kafka_client_producer_record_send_total" + ofProducer + total,
                        "kafka_client_consumer_fetch_manager_records_consumed_total" + ofConsumer + total,
                        "kafka_client_consumer_coordinator_assigned_partitions" + ofConsumer + 1);
                    Judge.until(60, lines + " on the page", () -> {
                        consumer.poll(Duration.ofMillis(50));
                        return page(listener).lines().toList().containsAll(lines);
                    });
                }
                Judge.expect(page(listener).contains("\nottla_client_metrics_left_out_total 0\n"), "room for every value");
            }
            Judge.until("a page without them", () -> !page(listener).contains("client_id=\"" + name));
        });
    }

    private static String listener(Cluster cluster) {
        try {
            var broker = new ConfigResource(ConfigResource.Type.BROKER, cluster.admin.describeCluster().nodes().get().iterator().next().idString());
            ConfigEntry entry = cluster.admin.describeConfigs(List.of(broker)).all().get().get(broker).get("ottla.http.listener");
            return entry == null ? null : entry.value();
        } catch (Exception failure) {
            throw new IllegalStateException("the broker's configuration can't be read", failure);
        }
    }

    private static String page(String listener) throws Exception {
        try (var body = URI.create("http://" + listener + "/metrics").toURL().openStream()) {
            return new String(body.readAllBytes());
        }
    }
}
