import java.util.List;
import java.util.Map;
import java.util.Set;

/** Apache Kafka's own tests of the requests of share groups and streams groups, of the release that Ottla follows. */
public final class KafkaRequests {
    private static final List<String> CLASSES = List.of(
        "kafka.server.ShareFetchAcknowledgeRequestTest",
        "kafka.server.ShareGroupDescribeRequestTest",
        "kafka.server.ShareGroupHeartbeatRequestTest",
        "kafka.server.StreamsGroupDescribeRequestTest",
        "kafka.server.StreamsGroupHeartbeatRequestTest",
        "kafka.server.StreamsGroupTopologyDescriptionNoPluginRequestTest");

    /** Classes whose tests get as many brokers as they ask for. The others get one. */
    private static final Set<String> ON_CLUSTERS = Set.of("ShareFetchAcknowledgeRequestTest");

    /** Why a node of Ottla need not pass some tests, and which. */
    private static final Map<String, List<String>> LEFT_OUT = Map.of(
        "has the broker load a class of Java",
        List.of(
            "StreamsGroupHeartbeatRequestTest.testAlterStreamsAssignorNameGroupConfigWithCustomAssignor",
            "StreamsGroupHeartbeatRequestTest.testDescribeStreamsAssignorNameGroupConfigFallsBackToAssignorName"));

    public static void main(String[] arguments) {
        new Runner(ON_CLUSTERS, LEFT_OUT, arguments).runAndExit(CLASSES);
    }
}
