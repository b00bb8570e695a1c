import java.io.ByteArrayOutputStream;
import java.io.File;
import java.io.IOException;
import java.io.PrintStream;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.RaftVoterEndpoint;
import org.apache.kafka.common.Uuid;

/** One process of the cluster, with its folder: a controller or a broker, of Apache Kafka or of Ottla. */
final class Member {
    /** The program that serves. */
    enum Kind { KAFKA, OTTLA }

    /** The judged kind; Kafka's own, where the tests are judged. */
    static final Kind JUDGED = "kafka".equals(System.getenv("OTTLA_JUDGED")) ? Kind.KAFKA : Kind.OTTLA;
    private static final String CLUSTER_ID = "Zm9ydHktdHdvLWNsdXN0ZQ";

    final int id;
    /** `host:port` of its one listener. */
    final String address;
    /** Id of its log directory, for the first voters of a quorum. */
    final Uuid directory = Uuid.randomUuid();
    private Kind kind;
    private final boolean controls;
    final Path folder;
    private final Path properties;
    private volatile Process process;
    private int starts;

    /** A controller or a broker, with an address of its own. */
    Member(Kind kind, int id, boolean controls) throws IOException {
        this.kind = kind;
        this.id = id;
        this.controls = controls;
        folder = Files.createTempDirectory("cluster-" + id + "-");
        properties = folder.resolve("server.properties");
        try (ServerSocket socket = new ServerSocket(0)) {
            address = "127.0.0.1:" + socket.getLocalPort();
        }
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            if (process != null) process.destroyForcibly();
        }));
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
        List<String> arguments = new ArrayList<>(List.of("format", "--cluster-id", CLUSTER_ID, "--config", properties.toString()));
        arguments.addAll(Arrays.asList(more));
        if (kind == Kind.KAFKA) {
            var said = new ByteArrayOutputStream();
            Judge.expect(kafka.tools.StorageTool.execute(arguments.toArray(String[]::new), new PrintStream(said)) == 0, "to be formatted: " + said);
            return;
        }
        arguments.addAll(0, List.of(System.getenv("OTTLA_BINARY"), "storage"));
        Process formatting = new ProcessBuilder(arguments).redirectErrorStream(true).start();
        String said = new String(formatting.getInputStream().readAllBytes());
        Judge.expect(formatting.waitFor() == 0, "to be formatted: " + said);
    }

    /** Starts the process and waits until it listens. */
    void start() throws Exception {
        List<String> command = new ArrayList<>(kind == Kind.OTTLA ? List.of(System.getenv("OTTLA_BINARY"), "start")
            : List.of("java", "-Xmx300m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
                "-cp", System.getenv("OTTLA_KAFKA_CLASSPATH"), "kafka.Kafka"));
        command.add(properties.toString());
        File log = folder.resolve("server-" + starts++ + ".log").toFile();
        process = new ProcessBuilder(command).directory(folder.toFile()).redirectErrorStream(true).redirectOutput(log).start();
        String[] parts = address.split(":");
        // A JVM on a busy machine takes minutes.
        Judge.until(600, "member " + id + " to listen: " + log, () -> {
            Judge.expect(process.isAlive(), "member " + id + " to start: " + Files.readString(log.toPath()));
            try (Socket socket = new Socket()) {
                socket.connect(new InetSocketAddress(parts[0], Integer.parseInt(parts[1])), 500);
                return true;
            } catch (IOException refused) {
                return false;
            }
        });
    }

    /** SIGTERM, and what follows of itself. */
    void stop() throws Exception {
        process.destroy();
        Judge.expect(process.waitFor(60, TimeUnit.SECONDS), "member " + id + " to end within 60 s of SIGTERM");
    }

    /** SIGKILL. */
    void kill() throws Exception {
        process.destroyForcibly().waitFor();
    }

    /** Itself among the first voters of a quorum. */
    String voter() {
        return id + "@" + address + ":" + directory;
    }

    /** The address for other voters. */
    RaftVoterEndpoint endpoint() {
        String[] parts = address.split(":");
        return new RaftVoterEndpoint("CONTROLLER", parts[0], Integer.parseInt(parts[1]));
    }

    Admin admin() {
        return Admin.create(Map.of("bootstrap.servers", address));
    }

    /** Ends the process if it still runs and removes the folder unless it is wanted for a look. */
    void close(boolean keep) throws Exception {
        if (process != null) kill();
        if (keep) {
            System.out.println("# kept: " + folder);
            return;
        }
        try (var files = Files.walk(folder)) {
            files.sorted(Comparator.reverseOrder()).forEach(path -> path.toFile().delete());
        }
    }
}
