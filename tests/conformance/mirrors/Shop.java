import java.nio.file.Files;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.FutureTask;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

/**
 * The application that migrates: a producer that aborts every third transaction, and a consumer
 * group that reads its orders.
 *
 * <p>Compaction rewrites batches, and each replica compacts on its own schedule, so there are two
 * compacted topics. In "prices", only old records are compacted, before the mirror starts, and the
 * batches must be equal. Both clusters compact "stock" all the time, and the latest values must be
 * equal.
 */
final class Shop {
  static final int PARTITIONS = 3;
  static final List<String> TOPICS = List.of("orders", "prices", "stock");
  private static final int ORDERS_PER_TRANSACTION = 4 * PARTITIONS;
  /** Limits the load, so that a slow machine does not get more work. */
  private static final long PAUSE_MS = 200;

  final Values committed = new Values();
  final Values billed = new Values();
  private final Map<String, String> stock = new TreeMap<>();
  private FutureTask<Void> producing;
  private volatile int transactions;
  private volatile boolean isStopping;

  /** Creates the topics, and waits until compaction has left gaps in every replica of "prices". */
  static void createTopics(Deployment cluster) throws Exception {
    cluster.createTopic("orders", PARTITIONS, Map.of());
    cluster.createTopic("stock", 1,
        Map.of("cleanup.policy", "compact", "segment.ms", "5000", "min.cleanable.dirty.ratio", "0"));
    long day = Duration.ofDays(1).toMillis();
    cluster.createTopic("prices", 1,
        Map.of("cleanup.policy", "compact", "segment.ms", "" + day, "min.compaction.lag.ms", "" + day));
    try (var producer = Traffic.producer(cluster.bootstrap(), Map.of("batch.size", 200))) {
      long old = System.currentTimeMillis() - 2 * day;
      for (int number = 1; number <= 200; number++) {
        String key = number % 30 == 0 ? "kept-" + number : "replaced";
        producer.send(new ProducerRecord<>("prices", 0, old, key, "" + number));
      }
      producer.flush();
      producer.send(new ProducerRecord<>("prices", "recent", "rolls-the-segment")).get();
    }
    awaitCompaction(cluster, "prices");
    Judge.equal(8, cluster.read("prices").get(0).size(), "prices after compaction");
  }

  /** Waits until every broker has compacted the topic at least once. */
  static void awaitCompaction(Deployment cluster, String topic) throws Exception {
    for (var broker : cluster.brokers) {
      var checkpoint = broker.data.resolve("cleaner-offset-checkpoint");
      Judge.until(topic + " in " + checkpoint, () -> Files.exists(checkpoint)
          && Files.readAllLines(checkpoint).stream().anyMatch(line -> line.matches(topic + " 0 [1-9].*")));
    }
  }

  void startProducer(Deployment cluster) {
    // The timeouts are long enough for every transaction to end as planned.
    var settings = cluster.application(Map.of("transactional.id", "shop", "compression.type", "lz4",
        "max.block.ms", 600_000, "delivery.timeout.ms", 600_000, "transaction.timeout.ms", 600_000));
    isStopping = false;
    producing = new FutureTask<>(() -> {
      try (var producer = Traffic.producer(cluster.bootstrap(), settings)) {
        producer.initTransactions();
        while (!isStopping) {
          transact(producer, transactions);
          transactions++;
        }
      }
      return null;
    });
    new Thread(producing).start();
  }

  /** Waits for more committed and aborted transactions. */
  void awaitProgress() throws Exception {
    int target = transactions + 6;
    Judge.until("more transactions", () -> {
      if (producing.isDone()) {
        producing.get();
      }
      return transactions >= target;
    });
  }

  void stopProducer() throws Exception {
    isStopping = true;
    producing.get();
  }

  /** Runs a member of the group until the group has read this many orders in total, and commits. */
  void bill(Deployment cluster, int total) throws Exception {
    var settings = cluster.application(
        Map.of("group.id", "billing", "isolation.level", "read_committed", "max.poll.records", 1));
    try (var consumer = Traffic.consumer(cluster.bootstrap(), settings)) {
      consumer.subscribe(List.of("orders"));
      Judge.until("the group to read " + total + " orders", () -> {
        while (billed.size() < total) {
          var records = consumer.poll(Duration.ofMillis(200));
          if (records.isEmpty()) {
            return false;
          }
          records.forEach(record -> billed.add(record.partition(), record.value()));
        }
        return true;
      });
      consumer.commitSync();
    }
  }

  /** Checks the latest committed value of each key in "stock". The producer must be stopped. */
  void checkStock(Deployment cluster) throws Exception {
    Map<String, String> latest = new TreeMap<>();
    var settings = Map.<String, Object>of("group.id", "stock", "isolation.level", "read_committed");
    try (var consumer = Traffic.consumer(cluster.bootstrap(), settings)) {
      consumer.subscribe(List.of("stock"));
      Judge.until("the stock to be " + stock, () -> {
        consumer.poll(Duration.ofMillis(200))
            .forEach(record -> latest.put(record.key(), record.value()));
        return latest.equals(stock);
      });
    }
  }

  private void transact(KafkaProducer<String, String> producer, int number) throws Exception {
    producer.beginTransaction();
    for (int index = 0; index < ORDERS_PER_TRANSACTION; index++) {
      producer.send(new ProducerRecord<>("orders", index % PARTITIONS, null, number + "/" + index));
    }
    // Each item is updated for a while and then never again, so its last value must survive.
    String item = "item-" + number / 4;
    String quantity = number % 5 == 0 ? null : "" + number;
    producer.send(new ProducerRecord<>("prices", item, "" + number));
    producer.send(new ProducerRecord<>("stock", item, quantity));
    producer.flush();
    // Pausing here means that most faults interrupt an open transaction.
    Thread.sleep(PAUSE_MS);
    if (number % 3 == 1) {
      producer.abortTransaction();
      return;
    }
    producer.commitTransaction();
    stock.put(item, quantity);
    for (int index = 0; index < ORDERS_PER_TRANSACTION; index++) {
      committed.add(index % PARTITIONS, number + "/" + index);
    }
  }
}
