import java.nio.channels.FileChannel;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.SimpleRecord;

/** A directory that changes hands after a power failure, when only Ottla's write-ahead log has the last records. */
final class PowerCut {
    private static final TopicPartition PARTITION = new TopicPartition("orders", 0);
    private static final MemoryRecords BATCH = MemoryRecords.withRecords(Compression.NONE, new SimpleRecord(Workload.bytes("order")));

    static void tests(Judge judge) {
        if (Exchange.OTHER != Node.Kind.OTTLA) return;
        judge.test("power cut: Ottla restores the records, and Kafka then has them", () -> {
            Node node = afterPowerCut();
            node.start(Node.Kind.OTTLA);
            Judge.equal(4L, endOffset(node), "the end offset after the replay");
            node.kill();
            node.start(Node.Kind.KAFKA);
            Judge.equal(4L, endOffset(node), "the end offset on Kafka");
            node.close(false);
        });
        judge.test("power cut: Ottla keeps what Kafka has written since", () -> {
            Node node = afterPowerCut();
            node.start(Node.Kind.KAFKA);
            Judge.equal(1L, endOffset(node), "the end offset without the write-ahead log");
            append(node, 1);
            node.kill();
            node.start(Node.Kind.OTTLA);
            Judge.equal(2L, endOffset(node), "the end offset after Kafka's record");
            node.close(false);
        });
    }

    /** Returns a stopped node that has acknowledged four records, of which only the first is in its segment. */
    private static Node afterPowerCut() throws Exception {
        Node node = new Node("power-cut");
        node.format("--standalone");
        node.start(Node.Kind.OTTLA);
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", node.bootstrap))) {
            Pair.create(admin, PARTITION.topic());
        }
        append(node, 4);
        node.kill();
        Path segment = node.data.resolve(PARTITION.toString()).resolve("00000000000000000000.log");
        try (FileChannel file = FileChannel.open(segment, StandardOpenOption.WRITE)) {
            file.truncate(BATCH.sizeInBytes());
        }
        return node;
    }

    private static void append(Node node, int count) throws Exception {
        try (Raw raw = new Raw(node.bootstrap)) {
            for (int number = 0; number < count; number++) {
                Judge.equal((short) 0, raw.produce(PARTITION.topic(), 0, BATCH, null).errorCode(), "the error code");
            }
        }
    }

    private static long endOffset(Node node) throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", node.bootstrap))) {
            Pair.led(admin, PARTITION.topic());
            return admin.listOffsets(Map.of(PARTITION, OffsetSpec.latest())).partitionResult(PARTITION).get().offset();
        }
    }
}
