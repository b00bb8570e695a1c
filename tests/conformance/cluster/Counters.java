import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/** Instances of Kafka Streams in a streams group. They count numbered records by their last digit, exactly once. */
final class Counters {
    static final String GROUP = "counters";
    /** Holds `digit count` for each record that was counted. */
    static final String OUTPUT = "counts";

    private final String bootstrap;
    private final String input;
    private final Path folder;
    private final List<KafkaStreams> instances = new ArrayList<>();
    private final AtomicInteger counted = new AtomicInteger();
    private int starts;

    /** Has no instance yet. The stores are in memory; the folder takes what Kafka Streams writes all the same. */
    Counters(String bootstrap, String input, Path folder) {
        this.bootstrap = bootstrap;
        this.input = input;
        this.folder = folder;
    }

    void addInstance() {
        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream(input)
            .groupBy((key, number) -> digit(number))
            .count(Materialized.as(Stores.inMemoryKeyValueStore("digits")))
            .toStream()
            .peek((digit, count) -> counted.incrementAndGet())
            .mapValues((digit, count) -> digit + " " + count)
            .to(OUTPUT);
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", bootstrap, "application.id", GROUP,
            "group.protocol", "streams", "processing.guarantee", "exactly_once_v2", "statestore.cache.max.bytes", 0,
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
            "state.dir", folder.resolve("instance-" + starts++).toString(), "commit.interval.ms", 300));
        // A transaction outlasts a broker that was killed.
        settings.putAll(Map.of("transaction.timeout.ms", 20_000, "reconnect.backoff.max.ms", 200));
        KafkaStreams instance = new KafkaStreams(builder.build(), new StreamsConfig(settings));
        instances.add(instance);
        instance.start();
    }

    void removeInstance() {
        instances.remove(0).close();
    }

    /** Waits for more records to be counted. */
    void goOn() throws Exception {
        int before = counted.get();
        Judge.until("the streams group to go on", () -> {
            for (KafkaStreams instance : instances) Judge.expect(instance.state().isRunningOrRebalancing(), "no instance in " + instance.state());
            return counted.get() > before + 100;
        });
    }

    /** Waits until each of these records is counted, and finds that none was counted twice. */
    void count(List<String> numbers) throws Exception {
        Map<String, List<String>> wanted = new TreeMap<>();
        for (String number : numbers) {
            List<String> counts = wanted.computeIfAbsent(digit(number), any -> new ArrayList<>());
            counts.add(digit(number) + " " + (counts.size() + 1));
        }
        Judge.until(numbers.size() + " counts", () -> counts().size() >= numbers.size());
        Map<String, List<String>> found = new TreeMap<>();
        for (String count : counts()) found.computeIfAbsent(count.substring(0, 1), any -> new ArrayList<>()).add(count);
        Judge.equal(wanted, found, "counts of the streams group");
    }

    private List<String> counts() {
        return Traffic.read(bootstrap, OUTPUT, "read_committed").values().stream().flatMap(List::stream).toList();
    }

    private static String digit(String number) {
        return number.substring(number.length() - 1);
    }
}
