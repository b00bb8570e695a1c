import java.time.Duration;
import java.util.Arrays;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KGroupedStream;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.SessionWindows;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.WindowedSerdes;

/**
 * An instance of an application on Kafka Streams, {@code Instance TOPOLOGY KEY=VALUE...}. It prints its states, and closes on
 * SIGTERM. With {@code describe} before its arguments it prints the topology.
 */
public final class Instance {
    private static final Duration SECOND = Duration.ofSeconds(1);
    /** Longer than any record is late. */
    private static final Duration GRACE = Duration.ofDays(1);

    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        settings.put("default.key.serde", Serdes.StringSerde.class.getName());
        settings.put("default.value.serde", Serdes.StringSerde.class.getName());
        boolean describes = arguments[0].equals("describe");
        int name = describes ? 1 : 0;
        for (int at = name + 1; at < arguments.length; at++) {
            String[] setting = arguments[at].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
        StreamsBuilder builder = new StreamsBuilder();
        add(arguments[name], builder, settings.getProperty("application.id"));
        if (describes) {
            System.out.print(builder.build(settings).describe());
            return;
        }
        KafkaStreams streams = new KafkaStreams(builder.build(settings), settings);
        CountDownLatch ended = new CountDownLatch(1);
        streams.setStateListener((state, before) -> {
            System.out.println(state);
            if (state.hasCompletedShutdown()) ended.countDown();
        });
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(Duration.ofSeconds(60))));
        streams.start();
        ended.await();
        if (streams.state() == KafkaStreams.State.ERROR) System.exit(1);
    }

    /** The same steps as in crates/streams/examples/instance/topologies.rs. Results go to topics whose names begin with the application's id. */
    private static void add(String name, StreamsBuilder builder, String application) {
        String output = application + ".";
        switch (name) {
            case "judged" -> {
                counts(builder, output);
                joins(builder, output);
            }
            case "filter-and-map" -> {
                KStream<String, String> input = builder.stream("input");
                input.filter((key, value) -> !value.endsWith("7"))
                    .map((key, value) -> new org.apache.kafka.streams.KeyValue<>(value, key.toUpperCase()))
                    .to(output + "results");
            }
            case "windowed-count" -> {
                KStream<String, String> input = builder.stream("input");
                input.groupByKey()
                    .windowedBy(TimeWindows.ofSizeAndGrace(SECOND.multipliedBy(60), GRACE))
                    .count()
                    .toStream()
                    .to(output + "results", Produced.with(WindowedSerdes.timeWindowedSerdeFrom(String.class, 60_000), Serdes.Long()));
            }
            case "stream-table-join" -> {
                KStream<String, String> input = builder.stream("input");
                KTable<String, String> rows = builder.table("rows");
                input.join(rows, String::concat).to(output + "results");
            }
            case "restore" -> {
                KStream<String, String> input = builder.stream("input");
                input.groupByKey().count(Materialized.as("counts"));
            }
            default -> throw new IllegalArgumentException("there is no topology " + name);
        }
    }

    /** Words, and lines by window and session. */
    private static void counts(StreamsBuilder builder, String output) {
        KStream<String, String> lines = builder.stream("lines");
        lines.flatMapValues(line -> Arrays.asList(line.split(" ")))
            .groupBy((key, word) -> word)
            .count(Materialized.as("words"))
            .toStream()
            .mapValues(Instance::text)
            .to(output + "words");
        KGroupedStream<String, String> byKey = lines.groupByKey(Grouped.with(Serdes.String(), Serdes.String()));
        byKey.windowedBy(TimeWindows.ofSizeAndGrace(SECOND.multipliedBy(10), GRACE))
            .count()
            .toStream((key, count) -> key.key() + "@" + key.window().start())
            .mapValues(Instance::text)
            .to(output + "windows");
        byKey.windowedBy(SessionWindows.ofInactivityGapAndGrace(SECOND.multipliedBy(5), GRACE))
            .count()
            .toStream((key, count) -> key.key() + "@" + key.window().start() + "/" + key.window().end())
            .mapValues(Instance::text)
            .to(output + "sessions");
    }

    private static String text(Long count) {
        return count == null ? null : count.toString();
    }

    /** Streams and tables, joined in four ways. */
    private static void joins(StreamsBuilder builder, String output) {
        KStream<String, String> clicks = builder.stream("clicks");
        KStream<String, String> searches = builder.stream("searches");
        KTable<String, String> customers = builder.table("customers");
        KTable<String, String> profiles = builder.table("profiles");
        KTable<String, String> orders = builder.table("orders");
        clicks.join(searches, Instance::pair, JoinWindows.ofTimeDifferenceAndGrace(SECOND.multipliedBy(2), GRACE))
            .to(output + "pairs");
        clicks.join(customers, Instance::pair).to(output + "enriched");
        customers.join(profiles, Instance::pair).toStream().to(output + "profiles");
        // The value of an order begins with its customer.
        orders.<String, String, String>join(customers, order -> order.split(":")[0], Instance::pair)
            .toStream()
            .to(output + "orders");
    }

    private static String pair(String one, String two) {
        return one + "+" + two;
    }
}
