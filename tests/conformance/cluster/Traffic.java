import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Producers and consumers of the cluster. */
final class Traffic {
    private Traffic() { }

    /** Spreads records over the partitions of a topic. */
    static void fill(String bootstrap, String topic, int partitions, int count) {
        try (var producer = producer(bootstrap, Map.of())) {
            for (int number = 0; number < count; number++) producer.send(new ProducerRecord<>(topic, number % partitions, null, "" + number));
        }
    }

    /** The records of each partition in their order, from the beginning to the end. */
    static Map<Integer, List<String>> read(String bootstrap, String topic, String isolation) {
        Map<Integer, List<String>> read = new TreeMap<>();
        try (var consumer = consumer(bootstrap, Map.of("isolation.level", isolation))) {
            List<TopicPartition> all = consumer.partitionsFor(topic).stream().map(one -> new TopicPartition(topic, one.partition())).toList();
            all.forEach(partition -> read.put(partition.partition(), new ArrayList<>()));
            consumer.assign(all);
            consumer.seekToBeginning(all);
            Map<TopicPartition, Long> ends = consumer.endOffsets(all);
            while (!all.stream().allMatch(partition -> consumer.position(partition) >= ends.get(partition))) {
                consumer.poll(Duration.ofMillis(200)).forEach(record -> read.get(record.partition()).add(record.value()));
            }
        }
        return read;
    }

    /** Number of records that a new group consumes and commits. */
    static int consumeAndCommit(String bootstrap, String topic, String group) {
        int consumed = 0;
        try (var consumer = consumer(bootstrap, Map.of("group.id", group))) {
            consumer.subscribe(List.of(topic));
            for (int idle = 0; idle < 5; ) {
                int count = consumer.poll(Duration.ofMillis(200)).count();
                consumed += count;
                idle = count == 0 && consumed > 0 ? idle + 1 : 0;
            }
            consumer.commitSync();
        }
        return consumed;
    }

    /** Commits two transactions around an aborted one, each with a record in every partition; returns what was committed. */
    static Set<String> transactions(String bootstrap, String topic, String id, int partitions) {
        Set<String> committed = new TreeSet<>();
        try (var producer = producer(bootstrap, Map.of("transactional.id", id))) {
            producer.initTransactions();
            for (int round = 0; round < 3; round++) {
                producer.beginTransaction();
                for (int partition = 0; partition < partitions; partition++) {
                    String value = id + "/" + round + "/" + partition;
                    producer.send(new ProducerRecord<>(topic, partition, null, value));
                    if (round != 1) committed.add(value);
                }
                if (round == 1) {
                    producer.flush();
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                }
            }
        }
        return committed;
    }

    static KafkaProducer<String, String> producer(String bootstrap, Map<String, Object> more) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", bootstrap, "acks", "all", "reconnect.backoff.max.ms", "200"));
        settings.putAll(more);
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer(String bootstrap, Map<String, Object> more) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", bootstrap, "auto.offset.reset", "earliest", "enable.auto.commit", "false"));
        settings.putAll(more);
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    /** An idempotent producer that goes on while nodes end, and never gives up. */
    static final class Feed {
        private final KafkaProducer<String, String> producer;
        private final Map<Integer, Map<Long, String>> acknowledged = new TreeMap<>();
        private final AtomicInteger count = new AtomicInteger();
        private final List<Exception> failures = new ArrayList<>();
        private final Thread thread;
        private volatile boolean stops;

        Feed(String bootstrap, String topic, int partitions) {
            this(bootstrap, topic, partitions, 1);
        }

        Feed(String bootstrap, String topic, int partitions, int pauseMs) {
            for (int partition = 0; partition < partitions; partition++) acknowledged.put(partition, new ConcurrentSkipListMap<>());
            producer = producer(bootstrap, Map.of("delivery.timeout.ms", 600_000, "max.block.ms", 600_000));
            thread = new Thread(() -> {
                for (int number = 0; !stops; number++) {
                    String value = "" + number;
                    producer.send(new ProducerRecord<>(topic, number % partitions, null, value), (where, failure) -> {
                        if (failure == null) {
                            acknowledged.get(where.partition()).put(where.offset(), value);
                            count.incrementAndGet();
                        } else {
                            synchronized (failures) {
                                failures.add(failure);
                            }
                        }
                    });
                    try {
                        Thread.sleep(pauseMs);
                    } catch (InterruptedException over) {
                        return;
                    }
                }
            });
            thread.setDaemon(true);
            thread.start();
        }

        /** Waits for more records to be acknowledged in every partition. */
        void goesOn() throws Exception {
            Map<Integer, Integer> before = new HashMap<>();
            acknowledged.forEach((partition, records) -> before.put(partition, records.size()));
            Judge.until("records to be acknowledged in every partition", () ->
                acknowledged.entrySet().stream().allMatch(entry -> entry.getValue().size() > before.get(entry.getKey()) + 50));
        }

        /** Ends, and returns what was acknowledged, by partition in the order of offsets. */
        Map<Integer, List<String>> stop() throws Exception {
            stops = true;
            thread.join();
            producer.close();
            Judge.equal(List.of(), failures, "records that were given up");
            Map<Integer, List<String>> all = new TreeMap<>();
            acknowledged.forEach((partition, records) -> all.put(partition, List.copyOf(records.values())));
            return all;
        }
    }
}
