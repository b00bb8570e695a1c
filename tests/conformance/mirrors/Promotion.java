import java.nio.file.Files;
import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.Map;
import ottla.ServerProcess.Kind;

/**
 * Moves applications from Apache Kafka to Ottla with one mirror. Each application gets four batches
 * of input: before the mirror exists, while it copies, while the application is stopped, and after
 * the promotion.
 */
final class Promotion {
  private static final String SECTION = "Mirror the cluster";
  private static final int BATCH = 30;

  final Map<String, Application> applications = new LinkedHashMap<>();
  private final Deployment source;
  private final Deployment destination;
  private final Manual manual;

  Promotion(Deployment source, Deployment destination) throws Exception {
    this.source = source;
    this.destination = destination;
    manual = new Manual(source, destination);
    applications.put("Debezium", new Debezium(directory("debezium")));
    applications.put("kafka-go", new KafkaGo(directory("kafka-go")));
    applications.put("Kafka Streams", new StreamsCount(directory("streams")));
    applications.put("a materialized view", new MaterializedView(directory("view")));
  }

  void startClusters() throws Exception {
    destination.start(Kind.OTTLA, 1);
    source.start(Kind.KAFKA, 1);
  }

  void deploy(Application application) throws Exception {
    application.deploy(source);
    application.write(source, 0, BATCH);
    application.check(source, BATCH);
  }

  void mirrorAndStop() throws Exception {
    manual.write("mirror.properties", "bootstrap.servers=kafka-1:9092\n");
    manual.run(manual.block(SECTION, 1, "sh"));
    for (Application application : applications.values()) {
      application.write(source, BATCH, 2 * BATCH);
      application.check(source, 2 * BATCH);
      application.stop();
      application.write(source, 2 * BATCH, 3 * BATCH);
    }
  }

  void promote() throws Exception {
    manual.repeat(manual.block(SECTION, 5, "sh"), output -> true);
    manual.run(manual.block(SECTION, 6, "sh"));
    // No application can pass by still using the source.
    source.kill();
  }

  void resume(Application application) throws Exception {
    application.start(destination);
    try {
      application.write(destination, 3 * BATCH, 4 * BATCH);
      application.check(destination, 4 * BATCH);
    } finally {
      application.stop();
    }
  }

  /** Creates a directory that is kept or deleted together with the destination's. */
  private Path directory(String name) throws Exception {
    return Files.createDirectory(destination.brokers.get(0).folder.resolve(name));
  }
}
