// Runs two brokers of the Apache Kafka release on the class path, and saves the partition directories that its follower
// and its cleaner wrote. See ../README.md.
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.Callable;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.AppInfoParser;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;

public class Record {
    static final long START_MS = 1_700_000_000_000L;
    static final long SEGMENT_MS = 1_000_000;
    static final int BATCHES = 100;
    static final int RECORDS_PER_BATCH = 3;

    public static void main(String[] arguments) throws Exception {
        Path root = Files.createTempDirectory("golden-log");
        String address = freeAddress();
        String controller = freeAddress();
        KafkaConfig followerConfig = format(root, 2, freeAddress(), controller);
        KafkaRaftServer leader = start(format(root, 1, address, controller));
        // The follower registers and then stays away, so that it later fetches several batches at a time.
        start(followerConfig).shutdown();
        try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", address))) {
            admin.createTopics(List.of(topic("follower", "delete", 1, 2), topic("cleaner", "compact", 1))).all().get();
            produce(address, "follower");
            produce(address, "cleaner");
            KafkaRaftServer follower = start(followerConfig);
            await(() -> admin.describeTopics(List.of("follower")).allTopicNames().get()
                .get("follower").partitions().get(0).isr().size() == 2);
            await(() -> Files.readString(root.resolve("1/cleaner-offset-checkpoint"))
                .contains("cleaner 0 " + BATCHES * RECORDS_PER_BATCH));
            follower.shutdown();
        }
        leader.shutdown();
        save(root.resolve("2/follower-0"));
        save(root.resolve("1/cleaner-0"));
        Utils.delete(root.toFile());
        System.exit(0);
    }

    static String freeAddress() throws Exception {
        try (ServerSocket socket = new ServerSocket(0)) {
            return "127.0.0.1:" + socket.getLocalPort();
        }
    }

    static KafkaConfig format(Path root, int id, String address, String controller) throws Exception {
        Properties settings = new Properties();
        settings.put("node.id", "" + id);
        settings.put("process.roles", id == 1 ? "broker,controller" : "broker");
        settings.put("listeners", "PLAINTEXT://" + address + (id == 1 ? ",CONTROLLER://" + controller : ""));
        settings.put("controller.listener.names", "CONTROLLER");
        settings.put("controller.quorum.voters", "1@" + controller);
        settings.put("log.dirs", root.resolve("" + id).toString());
        // Appends of about 1 kB give a small segment many index entries.
        settings.put("replica.fetch.max.bytes", "1000");
        settings.put("log.cleaner.io.buffer.size", "2000");
        settings.put("log.index.interval.bytes", "100");
        settings.put("log.cleaner.backoff.ms", "500");
        Path file = root.resolve(id + ".properties");
        try (var writer = Files.newBufferedWriter(file)) {
            settings.store(writer, null);
        }
        StorageTool.execute(new String[] {"format", "-t", "Z29sZGVuLWxvZy1vbGRlcg", "-c", file.toString()}, System.out);
        return KafkaConfig.fromProps(settings);
    }

    static KafkaRaftServer start(KafkaConfig config) {
        KafkaRaftServer server = new KafkaRaftServer(config, Time.SYSTEM);
        server.startup();
        return server;
    }

    static NewTopic topic(String name, String policy, Integer... replicas) {
        return new NewTopic(name, Map.of(0, List.of(replicas)))
            .configs(Map.of("cleanup.policy", policy, "retention.ms", "-1", "segment.ms", "" + SEGMENT_MS));
    }

    /** Writes batches whose timestamps are out of order and whose keys partly repeat, and then rolls the segment. */
    static void produce(String address, String topic) throws Exception {
        Random random = new Random(1);
        Map<String, Object> settings = Map.of("bootstrap.servers", address, "linger.ms", 60_000);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int number = 1; number <= BATCHES * RECORDS_PER_BATCH; number++) {
                String key = random.nextBoolean() ? "repeated" : "k" + number;
                producer.send(new ProducerRecord<>(topic, 0, START_MS + number + random.nextInt(40), key, "v"));
                if (number % RECORDS_PER_BATCH == 0) {
                    producer.flush();
                }
            }
            producer.send(new ProducerRecord<>(topic, 0, START_MS + 2 * SEGMENT_MS, "last", "v"));
        }
    }

    static void await(Callable<Boolean> condition) throws Exception {
        while (!condition.call()) {
            Thread.sleep(100);
        }
    }

    static void save(Path directory) throws Exception {
        Path target = Path.of(AppInfoParser.getVersion()).resolve(directory.getFileName());
        Utils.delete(target.toFile());
        Files.createDirectories(target);
        try (var files = Files.newDirectoryStream(directory, file -> !file.toString().endsWith(".deleted"))) {
            for (Path file : files) {
                Files.copy(file, target.resolve(file.getFileName()));
            }
        }
    }
}
