import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Members of a share group that accept, release and reject numbered records, and note what a broker must not do. */
final class Queue {
    /** An acknowledgement that the broker has confirmed. */
    private record Confirmed(int member, AcknowledgeType type, int deliveryCount) { }

    /** The last one of each record, by its value. */
    private final Map<String, Confirmed> confirmed = new ConcurrentHashMap<>();
    private final Set<String> delivered = ConcurrentHashMap.newKeySet();
    /** Records that have left the queue for sure, by partition. */
    private final Map<Integer, Integer> settled = new ConcurrentHashMap<>();
    private final List<String> faults = new CopyOnWriteArrayList<>();
    private final List<Thread> threads = new ArrayList<>();
    private final int partitions;
    private volatile boolean stops;

    Queue(String bootstrap, String group, String topic, int partitions, int members) {
        this.partitions = partitions;
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", group,
            "share.acknowledgement.mode", "explicit", "reconnect.backoff.max.ms", "200");
        for (int number = 0; number < members; number++) {
            int member = number;
            Thread thread = new Thread(() -> {
                try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                    consumer.subscribe(List.of(topic));
                    while (!stops) work(member, consumer);
                } catch (RuntimeException failure) {
                    faults.add("member " + member + " ended with " + failure);
                }
            });
            thread.setDaemon(true);
            thread.start();
            threads.add(thread);
        }
    }

    private void work(int member, KafkaShareConsumer<String, String> consumer) {
        var records = consumer.poll(Duration.ofMillis(200));
        for (var record : records) {
            check(member, record);
            delivered.add(record.value());
            consumer.acknowledge(record, typeFor(record));
        }
        consumer.commitSync().forEach((partition, failure) -> {
            if (failure.isPresent()) return;
            for (var record : records.records(partition.topicPartition())) {
                AcknowledgeType type = typeFor(record);
                confirmed.put(record.value(), new Confirmed(member, type, record.deliveryCount().orElseThrow()));
                if (type != AcknowledgeType.RELEASE) settled.merge(record.partition(), 1, Integer::sum);
            }
        });
    }

    /** Some records are released twice, so that a new leader finds records of every state between the others. */
    private static AcknowledgeType typeFor(ConsumerRecord<String, String> record) {
        int number = Integer.parseInt(record.value());
        if (number % 7 == 0 && record.deliveryCount().orElseThrow() < 3) return AcknowledgeType.RELEASE;
        return number % 11 == 0 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT;
    }

    private void check(int member, ConsumerRecord<String, String> record) {
        Confirmed before = confirmed.get(record.value());
        if (before == null) return;
        boolean isLater = record.deliveryCount().orElseThrow() > before.deliveryCount;
        // Another member may come late to a delivery of the former leader.
        if (!isLater && before.member != member) return;
        if (isLater && before.type == AcknowledgeType.RELEASE) return;
        faults.add("offset " + record.offset() + " of partition " + record.partition() + " came to member " + member
            + " with count " + record.deliveryCount().orElseThrow() + " after " + before);
    }

    /** Waits for more records to leave the queue in every partition. */
    void goesOn() throws Exception {
        Map<Integer, Integer> before = new HashMap<>(settled);
        for (int number = 0; number < partitions; number++) {
            int partition = number;
            Judge.until("the share group to go on in partition " + partition, () -> {
                isFaultless();
                return settled.getOrDefault(partition, 0) > before.getOrDefault(partition, 0) + 30;
            });
        }
    }

    /** Waits until just these records were delivered. */
    void gets(Set<String> values) throws Exception {
        Judge.until("the share group to get " + values.size() + " records", () -> {
            isFaultless();
            return delivered.containsAll(values);
        });
        Judge.equal(values.size(), delivered.size(), "records that the share group got");
    }

    /** Has the members leave. */
    void stop() throws Exception {
        stops = true;
        for (Thread thread : threads) thread.join();
        isFaultless();
    }

    private void isFaultless() {
        Judge.equal(List.of(), faults.stream().limit(10).toList(), "faults of the share group");
    }
}
