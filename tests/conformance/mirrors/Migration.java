import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.stream.LongStream;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.serialization.StringDeserializer;
import ottla.ServerProcess.Kind;

/** The steps of "Mirror the cluster" in the manual, in order, with faults between them. */
final class Migration {
  private static final String SECTION = "Mirror the cluster";
  private static final int JOBS = 10;

  private final Deployment source;
  private final Deployment destination;
  private final Manual manual;
  private final Shop shop = new Shop();
  private Tails tails;

  Migration(Deployment source, Deployment destination, Manual manual) {
    this.source = source;
    this.destination = destination;
    this.manual = manual;
  }

  void startApplication() throws Exception {
    // The mirror's user gets only the permissions that the manual lists.
    manual.run("""
        allow() { ottla acls --bootstrap-server kafka-1:9092 --add --allow-principal "$@"; }
        allow User:mirror --operation Read --operation DescribeConfigs --topic '*'
        allow User:mirror --operation Describe --group '*' --cluster
        allow User:mirror --operation DescribeConfigs --cluster
        allow User:app --operation All --topic '*' --group '*' --transactional-id shop
        """);
    Shop.createTopics(source);
    source.createTopic("jobs", 1, Map.of());
    shop.startProducer(source);
    shop.awaitProgress();
    shop.bill(source, shop.committed.size());
  }

  void startShareGroups() throws Exception {
    for (String group : List.of("lagging", "drained")) {
      manual.run("ottla share-groups --bootstrap-server kafka-1:9092 --reset-offsets"
          + " --topic jobs --to-earliest --execute --group " + group);
    }
    for (int round = 0; round < 2; round++) {
      Traffic.fill(source.bootstrap(), "jobs", 1, JOBS);
      acceptJobs(source, "lagging", round * JOBS, (round + 1) * JOBS);
    }
    Traffic.fill(source.bootstrap(), "jobs", 1, JOBS);
    acceptJobs(source, "drained", 0, 3 * JOBS);
  }

  void createMirror() throws Exception {
    manual.write("mirror.properties",
        manual.block(SECTION, 1, "properties").replace("SASL_SSL", "SASL_PLAINTEXT"));
    Judge.expect(manual.run(step(1)).contains("Created mirror old"), "a confirmation");
    manual.repeat(step(2), output ->
        output.lines().filter(line -> line.contains("MIRRORING")).count() == Shop.PARTITIONS + 3);
    destination.awaitInSync();
    tails = new Tails(destination, "orders", Shop.PARTITIONS);
    awaitProgress();
  }

  void killLeaders() throws Exception {
    killLeader(destination, 1, Kind.OTTLA);
    // The source's first broker is its only controller.
    killLeader(source, 2, Kind.KAFKA);
    killLeader(destination, 2, Kind.OTTLA);
    Shop.awaitCompaction(source, "stock");
    Shop.awaitCompaction(destination, "stock");
  }

  void promote() throws Exception {
    // The group stops within a batch of the source's latest leader epoch, and has orders left.
    shop.bill(source, shop.committed.size() - 1);
    awaitProgress();
    shop.stopProducer();
    manual.run(step(3));
    Judge.until("the fence to reject a producer", this::isSourceFenced);
    manual.repeat(step(5), output -> true);
    manual.run(step(6));
  }

  void compareLogs() throws Exception {
    destination.awaitInSync();
    for (int index = 0; index < Shop.PARTITIONS; index++) {
      LogDumps.compare(source, destination, "orders-" + index);
    }
    LogDumps.compare(source, destination, "prices-0");
    shop.checkStock(destination);
  }

  /** Runs the application on the destination, where it has only the copied ACLs. */
  void resumeApplication() throws Exception {
    shop.startProducer(destination);
    shop.awaitProgress();
    shop.stopProducer();
    shop.bill(destination, shop.committed.size());
    Judge.equal(shop.committed.snapshot(), shop.billed.snapshot(), "orders that the group read");
    shop.checkStock(destination);
  }

  void resumeShareGroups() throws Exception {
    // Kafka stores the start offset from before the last acknowledgement, and reports that offset.
    long start = startOffset(source, "lagging");
    Judge.expect(start >= JOBS && start <= 2 * JOBS, "a start in the second round, not " + start);
    acceptJobs(destination, "lagging", start, 3 * JOBS);
    Judge.equal(3L * JOBS, startOffset(destination, "drained"), "start of the drained group");
  }

  void deleteMirror() throws Exception {
    tails.finish(shop.committed);
    manual.run(step(8));
    Judge.equal(shop.committed.snapshot(), destination.read("orders"), "orders without the mirror");
  }

  private String step(int number) {
    return manual.block(SECTION, number, "sh");
  }

  private void awaitProgress() throws Exception {
    shop.awaitProgress();
    tails.await(shop.committed);
  }

  private void killLeader(Deployment cluster, int id, Kind kind) throws Exception {
    for (String topic : Shop.TOPICS) {
      Replicas.lead(cluster.admin, topic, id);
    }
    awaitProgress();
    var leader = cluster.brokers.get(id - 1);
    leader.kill();
    awaitProgress();
    leader.start(kind);
    cluster.awaitInSync();
  }

  private boolean isSourceFenced() throws Exception {
    var settings = source.application(Map.of("enable.idempotence", false));
    try (var producer = Traffic.producer(source.bootstrap(), settings)) {
      producer.send(new ProducerRecord<>("prices", "forgotten", "producer")).get();
      return false;
    } catch (ExecutionException failure) {
      return failure.getCause() instanceof TopicAuthorizationException;
    }
  }

  private static long startOffset(Deployment cluster, String group) throws Exception {
    return cluster.admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec()))
        .partitionsToOffsetInfo(group).get().get(new TopicPartition("jobs", 0)).startOffset();
  }

  private static void acceptJobs(Deployment cluster, String group, long start, long end)
      throws Exception {
    var settings = cluster.application(Map.of("group.id", group));
    var strings = new StringDeserializer();
    List<Long> offsets = new ArrayList<>();
    try (var consumer = new KafkaShareConsumer<>(settings, strings, strings)) {
      consumer.subscribe(List.of("jobs"));
      Judge.until("jobs for the share group", () -> {
        consumer.poll(Duration.ofMillis(200)).forEach(record -> offsets.add(record.offset()));
        return offsets.contains(end - 1);
      });
      consumer.commitSync().values()
          .forEach(error -> Judge.expect(error.isEmpty(), "accepted jobs, not " + error));
    }
    Judge.equal(LongStream.range(start, end).boxed().toList(), offsets, "jobs");
  }
}
