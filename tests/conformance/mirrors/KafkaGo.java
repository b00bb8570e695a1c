import java.nio.file.Path;
import java.util.Map;
import java.util.stream.IntStream;

/**
 * A writer and a consumer group of segmentio/kafka-go. Each is a process that exits when it is done.
 * This client would deliver a control record as a message.
 */
final class KafkaGo implements Application {
  private static final String TOPIC = "visits";

  private final Path directory;
  private final String binary;
  private int position;

  KafkaGo(Path directory) {
    this.directory = directory;
    binary = directory.resolve("kafka-go").toString();
  }

  @Override
  public void deploy(Deployment cluster) throws Exception {
    String sources = Path.of("tests/conformance/mirrors/kafka-go").toAbsolutePath().toString();
    Program.run(directory, "go", "build", "-C", sources, "-o", binary);
    cluster.createTopic(TOPIC, 1, Map.of());
  }

  @Override
  public void start(Deployment cluster) { }

  @Override
  public void write(Deployment cluster, int start, int end) throws Exception {
    Program.run(directory, binary, "write", cluster.bootstrap(), TOPIC, "" + start, "" + end);
  }

  @Override
  public void check(Deployment cluster, int end) throws Exception {
    String output = Program.run(directory, binary, "read", cluster.bootstrap(), TOPIC, "" + (end - position));
    var expected = IntStream.range(position, end).mapToObj(number -> number + " \"" + number + "\"");
    Judge.equal(expected.toList(), output.lines().toList(), "offsets and values that kafka-go read");
    Judge.equal(end, cluster.read(TOPIC).get(0).size(), "records that kafka-go wrote");
    position = end;
  }

  @Override
  public void stop() { }
}
