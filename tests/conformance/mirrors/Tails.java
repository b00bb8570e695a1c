import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import java.util.stream.IntStream;
import org.apache.kafka.common.TopicPartition;

/** A Java consumer and a librdkafka consumer that follow a topic's committed records. */
final class Tails {
  private final Values readByJava = new Values();
  private final Values readByLibrdkafka = new Values();
  private final FutureTask<Void> javaTask;
  private final Process python;
  private volatile boolean isStopping;

  Tails(Deployment cluster, String topic, int partitions) throws IOException {
    javaTask = new FutureTask<>(() -> follow(cluster, topic, partitions), null);
    new Thread(javaTask).start();
    python = new ProcessBuilder(System.getenv("OTTLA_PYTHON"), "tests/conformance/mirrors/tail.py",
        cluster.bootstrap(), topic, String.valueOf(partitions))
        .redirectError(ProcessBuilder.Redirect.INHERIT).start();
    Runtime.getRuntime().addShutdownHook(new Thread(python::destroyForcibly));
    new Thread(() -> python.inputReader().lines().map(line -> line.split(" "))
        .forEach(fields -> readByLibrdkafka.add(Integer.parseInt(fields[0]), fields[1]))).start();
  }

  /** Waits until both consumers have read the values that are committed now. */
  void await(Values committed) throws Exception {
    Map<Integer, List<String>> expected = committed.snapshot();
    Judge.until("the Java consumer to catch up", () -> {
      if (javaTask.isDone()) {
        javaTask.get();
      }
      return readByJava.hasReached(expected, "the Java consumer");
    });
    Judge.until("librdkafka to catch up", () -> {
      Judge.expect(python.isAlive(), "librdkafka to report no error");
      return readByLibrdkafka.hasReached(expected, "librdkafka");
    });
  }

  /** Stops the consumers once they have read exactly the committed values. */
  void finish(Values committed) throws Exception {
    await(committed);
    isStopping = true;
    javaTask.get();
    python.toHandle().destroy();
    Judge.equal(committed.size(), readByJava.size(), "records read by the Java consumer");
    Judge.equal(committed.size(), readByLibrdkafka.size(), "records read by librdkafka");
  }

  private void follow(Deployment cluster, String topic, int partitions) {
    // A reset would hide a wrongly reported log truncation.
    Map<String, Object> settings =
        Map.of("isolation.level", "read_committed", "auto.offset.reset", "none");
    try (var consumer = Traffic.consumer(cluster.bootstrap(), settings)) {
      consumer.assign(
          IntStream.range(0, partitions).mapToObj(index -> new TopicPartition(topic, index)).toList());
      consumer.assignment().forEach(partition -> consumer.seek(partition, 0));
      while (!isStopping) {
        consumer.poll(Duration.ofMillis(200))
            .forEach(record -> readByJava.add(record.partition(), record.value()));
      }
    }
  }
}
