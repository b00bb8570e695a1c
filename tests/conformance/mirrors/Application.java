import java.util.Map;
import org.apache.kafka.clients.producer.ProducerRecord;

/** An application whose input is the numbers from 0, and whose results show each number once. */
interface Application {
  /** The number of partitions of a topic that {@link #produce} writes to. */
  int PARTITIONS = 3;

  /** Creates what the application needs, and starts it for the first time. */
  void deploy(Deployment cluster) throws Exception;

  /** Starts the application. Only the bootstrap address differs between the clusters. */
  void start(Deployment cluster) throws Exception;

  /** Adds the numbers from start to end, exclusive, whether or not the application is running. */
  void write(Deployment cluster, int start, int end) throws Exception;

  /** Waits for the results of the numbers below end, and fails unless all results are exact. */
  void check(Deployment cluster, int end) throws Exception;

  /** Shuts the application down cleanly. */
  void stop() throws Exception;

  /** Writes each number to the partition that is its remainder. */
  static void produce(Deployment cluster, String topic, int start, int end) throws Exception {
    try (var producer = Traffic.producer(cluster.bootstrap(), Map.of())) {
      for (int number = start; number < end; number++) {
        producer.send(new ProducerRecord<>(topic, number % PARTITIONS, null, "" + number)).get();
      }
    }
  }
}
