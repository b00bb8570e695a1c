import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.ProducerState;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.PolicyViolationException;

/** Stops a mirror during a transaction. Neither cluster may have assigned a producer ID yet. */
final class Failover {
  static final String TOPIC = "payments";
  private static final String TOOL =
      "ottla cluster-mirrors --bootstrap-server ottla-1:9092 --mirror standby ";

  private Failover() { }

  static void run(Deployment source, Deployment destination, Manual manual) throws Exception {
    Values committed = new Values();
    source.createTopic(TOPIC, 1, Map.of());
    writeWithProducerIdZero(source, committed);
    manual.write("standby.properties", "bootstrap.servers=kafka-1:9092\n");
    manual.run(TOOL + "--create --mirror-config standby.properties");
    Replicas.inSync(destination.admin, TOPIC);
    Tails tails = new Tails(destination, TOPIC, 1);
    tails.await(committed);
    Judge.expect(producerIds(destination).contains(0L), "the source's producer in the mirror");
    try (var early = Traffic.producer(destination.bootstrap(), Map.of("enable.idempotence", false))) {
      Judge.refused(PolicyViolationException.class,
          early.send(new ProducerRecord<>(TOPIC, "too-early"))::get);
    }

    Map<String, Object> settings = Map.of("transactional.id", "open", "transaction.timeout.ms", 600_000);
    try (var open = Traffic.producer(source.bootstrap(), settings)) {
      open.initTransactions();
      open.beginTransaction();
      open.send(new ProducerRecord<>(TOPIC, "never-committed")).get();
      Judge.until("the open transaction in the mirror", () ->
          Traffic.read(destination.bootstrap(), TOPIC, "read_uncommitted").get(0).contains("never-committed"));
      manual.run(TOOL + "--stop --topics " + TOPIC);
      open.abortTransaction();
    }

    Judge.equal(List.of(), producerIds(destination), "producers after the stop");
    writeWithProducerIdZero(destination, committed);
    tails.finish(committed);
    manual.run(TOOL + "--delete");
    source.admin.deleteTopics(List.of(TOPIC)).all().get();
  }

  /**
   * Writes one record from each new producer, until a producer gets its ID from the broker with the
   * first block of IDs. That batch has the same ID, epoch and sequence number on both clusters.
   */
  private static void writeWithProducerIdZero(Deployment cluster, Values committed) throws Exception {
    Judge.until("a producer with ID 0", () -> {
      String value = "payment-" + committed.size();
      try (var producer = Traffic.producer(cluster.bootstrap(), Map.of())) {
        producer.send(new ProducerRecord<>(TOPIC, value)).get();
      }
      committed.add(0, value);
      return producerIds(cluster).contains(0L);
    });
  }

  private static List<Long> producerIds(Deployment cluster) throws Exception {
    var partition = new TopicPartition(TOPIC, 0);
    var state = cluster.admin.describeProducers(List.of(partition)).partitionResult(partition).get();
    return state.activeProducers().stream().map(ProducerState::producerId).toList();
  }
}
