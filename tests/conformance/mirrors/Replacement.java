import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import ottla.ServerProcess.Kind;

/** The steps of "Replace nodes one by one" and "Roll back to Kafka" in the manual. */
final class Replacement {
  private static final String SECTION = "Replace nodes one by one";

  private Replacement() { }

  /** Performs the README's steps on one Kafka broker, while a producer is running. */
  static void followReadme(Deployment cluster) throws Exception {
    String section = Files.readString(Path.of("README.md")).split("## Replace one broker")[1];
    cluster.createTopic("trial", 2, Map.of());
    var feed = new Traffic.Feed(cluster.bootstrap(), "trial", 2, 50);
    var broker = cluster.brokers.get(1);
    for (String line : section.split("```(sh)?\n")[1].lines().toList()) {
      // Kafka's jars come without its scripts, and the stop script would stop every broker here.
      broker.stop();
      switch (line.split("#")[0].strip()) {
        case "$KAFKA_HOME/bin/kafka-server-stop.sh" -> {
          continue;
        }
        case "$KAFKA_HOME/bin/kafka-server-start.sh server.properties" -> broker.start(Kind.KAFKA);
        case "ottla start server.properties" -> broker.start(Kind.OTTLA);
        default -> throw new AssertionError("unknown command in the README: " + line);
      }
      cluster.awaitInSync();
      Replicas.lead(cluster.admin, "trial", broker.id);
      feed.goesOn();
    }
    Judge.equal(feed.stop(), cluster.read("trial"), "acknowledged records");
  }

  /** Replaces a Kafka broker and then the node with the controller, while a producer is running. */
  static void replaceKafka(Deployment cluster, Manual manual) throws Exception {
    var orders = cluster.read("orders");
    cluster.createTopic("events", 2, Map.of());
    var feed = new Traffic.Feed(cluster.bootstrap(), "events", 2, 50);
    String quorum = manual.run(manual.block(SECTION, 6, "sh"));
    Judge.expect(quorum.lines().anyMatch(line -> line.matches("LeaderId:\\s+1")), "controller 1");
    for (var broker : List.of(cluster.brokers.get(1), cluster.brokers.get(0))) {
      manual.repeat(manual.block(SECTION, 2, "sh"), output -> output.contains("NOT CHECKED"));
      broker.stop();
      broker.start(Kind.OTTLA);
      manual.repeat(manual.block(SECTION, 4, "sh"), String::isEmpty);
      manual.run(manual.block(SECTION, 5, "sh"));
      feed.goesOn();
    }
    Judge.equal(feed.stop(), cluster.read("events"), "acknowledged records");
    Judge.equal(orders, cluster.read("orders"), "records that Kafka wrote");
  }

  /** Starts Apache Kafka on the directories of a former mirror destination. */
  static void rollBack(Deployment cluster) throws Exception {
    List<String> topics = List.of(Failover.TOPIC, "orders", "prices");
    var before = topics.stream().map(cluster::read).toList();
    var crashed = cluster.brokers.get(0);
    for (var broker : cluster.brokers) {
      // After a crash, Kafka's log recovery also reads the abort marker of the stop.
      if (broker == crashed) {
        broker.kill();
      } else {
        broker.stop();
      }
      broker.start(Kind.KAFKA);
      cluster.awaitInSync();
    }
    for (String topic : topics) {
      Replicas.lead(cluster.admin, topic, crashed.id);
    }
    Judge.equal(before, topics.stream().map(cluster::read).toList(), "records on Kafka");
  }
}
