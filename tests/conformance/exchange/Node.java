import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import ottla.ServerProcess;

/** One log directory with its server.properties, on which Apache Kafka and Ottla take turns. */
final class Node extends ServerProcess {
    final Path data;
    final String bootstrap;
    private final int controller = freePort();

    /** A folder with the settings that Apache's own server.properties has, and `more`. */
    Node(String name, String... more) throws IOException {
        super("exchange-" + name, 120, 60);
        data = folder.resolve("data");
        bootstrap = "127.0.0.1:" + port;
        List<String> lines = new ArrayList<>(List.of(
            "process.roles=broker,controller", "node.id=1", "controller.quorum.bootstrap.servers=127.0.0.1:" + controller,
            "listeners=PLAINTEXT://127.0.0.1:" + port + ",CONTROLLER://127.0.0.1:" + controller,
            "inter.broker.listener.name=PLAINTEXT", "advertised.listeners=PLAINTEXT://127.0.0.1:" + port,
            "controller.listener.names=CONTROLLER",
            "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
            "num.network.threads=3", "num.io.threads=8", "socket.send.buffer.bytes=102400", "socket.receive.buffer.bytes=102400",
            "socket.request.max.bytes=104857600", "log.dirs=" + data, "num.partitions=1", "num.recovery.threads.per.data.dir=2",
            "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=3", "transaction.state.log.replication.factor=1",
            "transaction.state.log.min.isr=1", "transaction.state.log.num.partitions=3", "share.coordinator.state.topic.replication.factor=1",
            "share.coordinator.state.topic.min.isr=1", "share.coordinator.state.topic.num.partitions=1", "log.retention.hours=168",
            "log.segment.bytes=1073741824", "log.retention.check.interval.ms=300000", "group.initial.rebalance.delay.ms=0"));
        lines.addAll(Arrays.asList(more));
        Files.write(properties, lines);
    }

    /** Formats with Kafka's own tool. */
    void format(String... more) {
        List<String> arguments = new ArrayList<>(List.of("format", "--cluster-id", "Zm9ydHktdHdvLWNsdXN0ZQ", "--config", properties.toString()));
        arguments.addAll(Arrays.asList(more));
        var said = new java.io.ByteArrayOutputStream();
        int status = kafka.tools.StorageTool.execute(arguments.toArray(String[]::new), new PrintStream(said));
        Judge.expect(status == 0, "to be formatted: " + said);
    }

    /** Makes it a broker with this id in the cluster of `first`, and formats it. */
    void join(Node first, int id) throws IOException {
        Files.write(properties, List.of("process.roles=broker", "node.id=" + id, "listeners=PLAINTEXT://" + bootstrap,
            "controller.quorum.bootstrap.servers=127.0.0.1:" + first.controller), StandardOpenOption.APPEND);
        format();
    }
}
