import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A tiered topic whose remote segments Aiven's plug-in and Ottla write for each other. */
final class Tiered {
    private static final TopicPartition PARTITION = new TopicPartition("years", 0);
    private static final String[] SETTINGS = {
        "remote.log.storage.system.enable=true",
        "remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager",
        "remote.log.metadata.manager.listener.name=PLAINTEXT",
        "rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1",
        "rlmm.config.remote.log.metadata.topic.num.partitions=3",
        "rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage",
        "rsm.config.storage.overwrite.enabled=true", "rsm.config.key.prefix=tier/", "rsm.config.chunk.size=65536",
        "remote.log.manager.task.interval.ms=200", "log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0" };

    /** A committed record. */
    private record Written(long offset, long time, String value) {}

    private final Node node = new Node("tiered", SETTINGS);
    private final Path store = Files.createDirectory(node.folder.resolve("store"));
    private final Admin admin = Admin.create(Map.of("bootstrap.servers", node.bootstrap));
    private final List<Written> written = new ArrayList<>();
    /** The answers of the server that has written the records. */
    private final Map<Long, Long> offsetsByTime = new TreeMap<>();
    private final List<Node> nodes = new ArrayList<>(List.of(node));
    private final boolean compresses;
    private int sent;

    private Tiered(boolean compresses) throws Exception {
        this.compresses = compresses;
    }

    private interface Steps {
        void run(Tiered tiered) throws Exception;
    }

    static void tests(Judge judge) {
        judge.test("tiered: turns on one store", () -> new Tiered(false).guarded(Tiered::turns));
        judge.test("tiered: turns on a store with compression", () -> new Tiered(true).guarded(Tiered::turns));
        judge.test("tiered: a replica moves there and back by the store", () -> new Tiered(false).guarded(Tiered::moves));
    }

    private void guarded(Steps steps) throws Exception {
        boolean failed = true;
        try {
            node.format("--standalone");
            start(node, Node.Kind.KAFKA);
            var config = Map.of("remote.storage.enable", "true", "segment.bytes", "1048576", "retention.ms", "-1", "local.retention.ms", "1");
            admin.createTopics(List.of(new NewTopic(PARTITION.topic(), 1, (short) 1).configs(config))).all().get();
            write();
            steps.run(this);
            failed = false;
        } finally {
            admin.close(Duration.ZERO);
            for (Node one : nodes) one.close(failed);
        }
    }

    private void turns() throws Exception {
        for (Node.Kind kind : List.of(Exchange.OTHER, Node.Kind.KAFKA, Exchange.OTHER)) {
            node.stop();
            start(node, kind);
            check();
            write();
        }
        check();
        Judge.expect(segmentsInStore() >= 8, "segments of each turn in the store");
        admin.deleteTopics(List.of(PARTITION.topic())).all().get();
        Judge.until("the segments of both to be deleted", () -> segmentsInStore() == 0);
    }

    private void moves() throws Exception {
        Node second = new Node("tiered", SETTINGS);
        nodes.add(0, second);
        second.join(node, 2);
        start(second, Exchange.OTHER);
        Judge.until("the second broker to be registered", () -> admin.describeCluster().nodes().get().size() == 2);
        for (int broker : List.of(2, 1)) {
            var target = Map.of(PARTITION, Optional.of(new NewPartitionReassignment(List.of(broker))));
            admin.alterPartitionReassignments(target).all().get();
            Judge.until("the move to " + broker + " to end", () -> admin.listPartitionReassignments().reassignments().get().isEmpty());
            check();
            write();
        }
        check();
    }

    private void start(Node one, Node.Kind kind) throws Exception {
        one.classpath = System.getenv("OTTLA_KAFKA_CLASSPATH") + ":" + System.getenv("OTTLA_PLUG_IN_CLASSPATH");
        one.start(kind, "rsm.config.storage.root=" + store, "rsm.config.compression.enabled=" + compresses);
    }

    /** Writes transactions that span segments, every third one aborted, and waits until all have left the disk. */
    private void write() throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", node.bootstrap, "transactional.id", "writer");
        long last = -1;
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            for (int transaction = 0; transaction < 6; transaction++) {
                List<Written> records = new ArrayList<>();
                producer.beginTransaction();
                for (int end = sent + 40; sent < end; sent++) {
                    String value = (sent + " ").repeat(3000);
                    RecordMetadata place = producer.send(new ProducerRecord<>(PARTITION.topic(), value)).get();
                    records.add(new Written(place.offset(), place.timestamp(), value));
                    last = place.offset();
                }
                if (transaction % 3 == 1) {
                    producer.abortTransaction();
                } else {
                    producer.commitTransaction();
                    written.addAll(records);
                }
            }
        }
        long end = last;
        Judge.until("all records to leave the disk", () -> offset(OffsetSpec.earliestLocal()) > end);
        for (int index = 0; index < written.size(); index += 37) {
            long time = written.get(index).time();
            offsetsByTime.putIfAbsent(time, offset(OffsetSpec.forTimestamp(time)));
        }
    }

    private void check() throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", node.bootstrap, "isolation.level", "read_committed", "auto.offset.reset", "none");
        List<Written> found = new ArrayList<>();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(PARTITION));
            consumer.seek(PARTITION, 0);
            Judge.until("all records to be read", () -> {
                consumer.poll(Duration.ofMillis(200)).forEach(one -> found.add(new Written(one.offset(), one.timestamp(), one.value())));
                return found.size() >= written.size();
            });
        }
        Judge.expect(found.equals(written), "the committed records, and no others");
        Judge.equal(0L, offset(OffsetSpec.earliest()), "the log start");
        for (var known : offsetsByTime.entrySet()) {
            Judge.equal(known.getValue(), offset(OffsetSpec.forTimestamp(known.getKey())), "the offset at " + known.getKey());
        }
    }

    private long offset(OffsetSpec spec) throws ExecutionException, InterruptedException {
        return admin.listOffsets(Map.of(PARTITION, spec)).partitionResult(PARTITION).get().offset();
    }

    private long segmentsInStore() throws Exception {
        try (var files = Files.walk(store)) {
            return files.filter(path -> path.toString().endsWith(".log")).count();
        } catch (java.io.UncheckedIOException deletedMeanwhile) {
            return -1;
        }
    }
}
