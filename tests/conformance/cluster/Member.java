import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.RaftVoterEndpoint;
import org.apache.kafka.common.Uuid;
import ottla.ServerProcess;

/** One process of the cluster, with its folder: a controller or a broker, of Apache Kafka or of Ottla. */
final class Member extends ServerProcess {
    /** The judged kind; Kafka's own, where the tests are judged. */
    static final Kind JUDGED = "kafka".equals(System.getenv("OTTLA_JUDGED")) ? Kind.KAFKA : Kind.OTTLA;
    private static final String CLUSTER_ID = "Zm9ydHktdHdvLWNsdXN0ZQ";

    final int id;
    /** `host:port` of its one listener. */
    final String address = "127.0.0.1:" + port;
    /** Id of its log directory, for the first voters of a quorum. */
    final Uuid directory = Uuid.randomUuid();
    private Kind kind;
    private final boolean controls;

    /** A controller or a broker, with an address of its own. */
    Member(Kind kind, int id, boolean controls) {
        // A JVM on a busy machine takes minutes.
        super("cluster-" + id, 600, 60);
        this.kind = kind;
        this.id = id;
        this.controls = controls;
    }

    /** Writes its configuration, for the cluster with these controllers. */
    void configure(String controllers, String... more) throws IOException {
        Files.write(properties, List.of(
            "process.roles=" + (controls ? "controller" : "broker"), "node.id=" + id, "controller.listener.names=CONTROLLER",
            "controller.quorum.bootstrap.servers=" + controllers,
            "listeners=" + (controls ? "CONTROLLER" : "PLAINTEXT") + "://" + address,
            "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT", "log.dirs=" + folder.resolve("data"),
            // A killed broker is replaced soon.
            "broker.session.timeout.ms=6000", "broker.heartbeat.interval.ms=500", "replica.lag.time.max.ms=6000",
            "offsets.topic.num.partitions=9", "transaction.state.log.num.partitions=9", "group.initial.rebalance.delay.ms=0"));
        Files.write(properties, List.of(more), StandardOpenOption.APPEND);
    }

    /** The program that it runs from its next start on, with the same configuration and directories. */
    void become(Kind next) {
        kind = next;
    }

    /** Formats its storage, each kind with its own tool. */
    void format(String... more) throws Exception {
        if (kind == Kind.OTTLA) {
            formatWithOttla(CLUSTER_ID, more);
            return;
        }
        List<String> arguments = new ArrayList<>(List.of("format", "--cluster-id", CLUSTER_ID, "--config", properties.toString()));
        arguments.addAll(Arrays.asList(more));
        var said = new ByteArrayOutputStream();
        Judge.expect(kafka.tools.StorageTool.execute(arguments.toArray(String[]::new), new PrintStream(said)) == 0, "to be formatted: " + said);
    }

    /** Starts the process and waits until it listens. */
    void start() throws Exception {
        start(kind);
    }

    /** Itself among the first voters of a quorum. */
    String voter() {
        return id + "@" + address + ":" + directory;
    }

    /** The address for other voters. */
    RaftVoterEndpoint endpoint() {
        return new RaftVoterEndpoint("CONTROLLER", "127.0.0.1", port);
    }

    Admin admin() {
        return Admin.create(Map.of("bootstrap.servers", address));
    }
}
