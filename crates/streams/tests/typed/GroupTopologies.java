import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.function.Consumer;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData.Subtopology;
import org.apache.kafka.common.message.StreamsGroupHeartbeatRequestData.TopicInfo;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.processor.internals.InternalTopologyBuilder;
import org.apache.kafka.streams.processor.internals.StreamThread;

/**
 * Writes group-topologies.txt: the topologies of Golden.java, as Apache Kafka Streams sends them in StreamsGroupHeartbeat.
 *
 * With the class path of Golden.java: javac Golden.java GroupTopologies.java; java GroupTopologies > group-topologies.txt
 */
public class GroupTopologies {
    static final Map<String, String> OTHERS =
        Map.of("topology.optimization", "all", "replication.factor", "2", "topic.segment.bytes", "1048576");

    public static void main(String[] arguments) throws Exception {
        both("word count", Golden::wordCount);
        both("steps", Golden::steps);
        both("windows", Golden::windows);
        both("stream joins", Golden::streamJoins);
        both("table joins", Golden::tableJoins);
        both("transformed", Golden::transformed);
        both("grouped table", Golden::groupedTable);
        both("enriched", Golden::enriched);
        // Kafka Streams 4.4 fails to describe "cogrouped": its copartitioned topics lie in two subtopologies.
        both("processors", Golden::processors);
        both("names", Golden::names);
        both("many joins", GroupTopologies::manyJoins);
    }

    static void manyJoins(StreamsBuilder builder) {
        KStream<String, String> merged = builder.stream("first");
        for (int number = 0; number < 24; number++) {
            KStream<String, String> stream = builder.stream(List.of("a-" + number, "left" + number * number));
            KTable<String, String> table = builder.table("rows." + 7 * number);
            KStream<String, String> joined = stream.join(table, String::concat);
            if (number == 4) merged.join(table, String::concat).to("out");
            if (number % 2 == 0) merged = merged.merge(joined);
            else joined.to("out");
        }
        merged.to("out");
    }

    static void both(String name, Consumer<StreamsBuilder> steps) throws Exception {
        print(name, steps, Map.of());
        print(name + ", optimised", steps, OTHERS);
    }

    static void print(String name, Consumer<StreamsBuilder> steps, Map<String, String> more) throws Exception {
        Properties settings = new Properties();
        settings.put("application.id", "golden");
        settings.put("bootstrap.servers", "127.0.0.1:1");
        settings.putAll(more);
        StreamsBuilder builder = new StreamsBuilder();
        steps.accept(builder);
        System.out.println("# " + name);
        for (Subtopology part : sent(builder.build(settings), new StreamsConfig(settings))) {
            System.out.println(part.subtopologyId() + " reads " + part.sourceTopics() + " writes " + part.repartitionSinkTopics());
            part.repartitionSourceTopics().forEach(topic -> print("repartition", topic));
            part.stateChangelogTopics().forEach(topic -> print("changelog", topic));
            part.copartitionGroups().forEach(group ->
                System.out.println("  copartitioned " + group.sourceTopics() + " " + group.repartitionSourceTopics()));
        }
    }

    static void print(String kind, TopicInfo topic) {
        System.out.print("  " + kind + " " + topic.name() + " " + topic.partitions() + " " + topic.replicationFactor());
        topic.topicConfigs().forEach(config -> System.out.print(" " + config.key() + "=" + config.value()));
        System.out.println();
    }

    /** The steps from a topology to the request are private. */
    @SuppressWarnings("unchecked")
    static List<Subtopology> sent(Topology topology, StreamsConfig config) throws Exception {
        Field field = Topology.class.getDeclaredField("internalTopologyBuilder");
        field.setAccessible(true);
        InternalTopologyBuilder internal = (InternalTopologyBuilder) field.get(topology);
        internal.rewriteTopology(config);
        internal.buildTopology();
        Method describe = StreamThread.class.getDeclaredMethod("initBrokerTopology", StreamsConfig.class, InternalTopologyBuilder.class);
        Method convert = Class.forName("org.apache.kafka.clients.consumer.internals.StreamsGroupHeartbeatRequestManager$HeartbeatState")
            .getDeclaredMethod("fromStreamsToHeartbeatRequest", Map.class);
        describe.setAccessible(true);
        convert.setAccessible(true);
        return (List<Subtopology>) convert.invoke(null, describe.invoke(null, config, internal));
    }
}
