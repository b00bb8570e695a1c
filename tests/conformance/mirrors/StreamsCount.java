import java.nio.file.Path;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.OffsetSpec;

/** An exactly-once count in Kafka Streams, with a repartition topic and a store's changelog. */
final class StreamsCount implements Application {
  private static final String TOPIC = "clicks";

  private final Path directory;
  private Counters counters;

  StreamsCount(Path directory) {
    this.directory = directory;
  }

  @Override
  public void deploy(Deployment cluster) throws Exception {
    cluster.createTopic(TOPIC, PARTITIONS, Map.of());
    cluster.createTopic(Counters.OUTPUT, PARTITIONS, Map.of());
    start(cluster);
  }

  @Override
  public void start(Deployment cluster) {
    counters = new Counters(cluster.bootstrap(), TOPIC, directory);
    counters.addInstance();
  }

  @Override
  public void write(Deployment cluster, int start, int end) throws Exception {
    Application.produce(cluster, TOPIC, start, end);
  }

  @Override
  public void check(Deployment cluster, int end) throws Exception {
    // Repeated records could make up the expected total while other records are still unprocessed.
    Judge.until("Kafka Streams to have no lag", () -> hasCaughtUp(cluster));
    counters.count(IntStream.range(0, end).mapToObj(String::valueOf).toList());
  }

  @Override
  public void stop() {
    counters.removeInstance();
  }

  /** Returns whether the group has committed the ends of its input and of the repartition topic. */
  private static boolean hasCaughtUp(Deployment cluster) throws Exception {
    var offsets = cluster.admin.listConsumerGroupOffsets(Counters.GROUP).partitionsToOffsetAndMetadata().get();
    if (offsets.keySet().stream().filter(partition -> partition.topic().equals(TOPIC)).count() < PARTITIONS) {
      return false;
    }
    var latest = offsets.keySet().stream().collect(Collectors.toMap(key -> key, key -> OffsetSpec.latest()));
    return cluster.admin.listOffsets(latest).all().get().entrySet().stream()
        .allMatch(end -> offsets.get(end.getKey()).offset() == end.getValue().offset());
  }
}
