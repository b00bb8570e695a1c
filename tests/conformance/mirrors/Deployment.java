import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.Uuid;
import ottla.ServerProcess;
import ottla.ServerProcess.Kind;

/**
 * A cluster with an authorizer, whose topics have a replica on every broker. Brokers and operators
 * are super users on a plaintext listener. Applications and mirrors log in on a SASL listener.
 */
final class Deployment {
  private static final String LOGIN = "org.apache.kafka.common.security.plain.PlainLoginModule";

  final List<Server> brokers = new ArrayList<>();
  final Admin admin;
  private Server zooKeeper;

  /** Configures the brokers without starting them. Each user's password is "secret". */
  Deployment(String name, int size, List<String> users) throws IOException {
    String passwords =
        users.stream().map(user -> " user_" + user + "=\"secret\"").collect(Collectors.joining());
    for (int id = 1; id <= size; id++) {
      Server broker = new Server(name, id);
      broker.configure(
          "log.dirs=" + broker.data,
          "super.users=User:ANONYMOUS",
          "sasl.enabled.mechanisms=PLAIN",
          "listener.name.sasl_plaintext.plain.sasl.jaas.config="
              + LOGIN + " required" + passwords + ";",
          "auto.create.topics.enable=false",
          "auto.leader.rebalance.enable=false",
          "default.replication.factor=" + size,
          "min.insync.replicas=" + (size - 1),
          "transaction.state.log.min.isr=" + (size - 1),
          "share.coordinator.state.topic.min.isr=" + (size - 1),
          "group.initial.rebalance.delay.ms=0",
          // Kafka 3.9's default, which --verify requires of the destination too.
          "log.message.timestamp.after.max.ms=" + Long.MAX_VALUE,
          "log.cleaner.backoff.ms=1000",
          "log.cleaner.dedupe.buffer.size=4194304",
          "mirror.metadata.refresh.interval.ms=5000");
      for (String topic :
          List.of("offsets.topic", "transaction.state.log", "share.coordinator.state.topic")) {
        broker.configure(topic + ".num.partitions=3", topic + ".replication.factor=" + size);
      }
      brokers.add(broker);
    }
    admin = Admin.create(Map.of("bootstrap.servers", bootstrap()));
  }

  /** Starts a KRaft cluster whose first brokers are also its controllers. */
  void start(Kind kind, int controllers) throws Exception {
    String clusterId = Uuid.randomUuid().toString();
    String voters = brokers.stream().limit(controllers)
        .map(broker -> broker.id + "@" + broker.controllerAddress)
        .collect(Collectors.joining(","));
    for (Server broker : brokers) {
      boolean isController = broker.id <= controllers;
      broker.configure(
          "node.id=" + broker.id,
          "process.roles=broker" + (isController ? ",controller" : ""),
          broker.listeners() + (isController ? ",CONTROLLER://" + broker.controllerAddress : ""),
          "listener.security.protocol.map="
              + "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
          "controller.listener.names=CONTROLLER",
          "controller.quorum.voters=" + voters,
          "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer");
      broker.format(kind, clusterId);
    }
    // A broker may not listen until a majority of the controllers is running.
    List<Thread> starts =
        brokers.stream().map(broker -> new Thread(() -> broker.start(kind))).toList();
    starts.forEach(Thread::start);
    for (Thread start : starts) {
      start.join();
    }
    awaitInSync();
  }

  /** Starts ZooKeeper and Apache Kafka 3.9. */
  void startWithZooKeeper() throws Exception {
    zooKeeper = new Server("zookeeper", 1);
    zooKeeper.startZooKeeper();
    for (Server broker : brokers) {
      broker.classpath = zooKeeper.classpath;
      broker.configure(
          "broker.id=" + broker.id,
          broker.listeners(),
          "zookeeper.connect=" + zooKeeper.address,
          "authorizer.class.name=kafka.security.authorizer.AclAuthorizer");
      broker.start(Kind.KAFKA);
    }
    awaitInSync();
  }

  /** Returns the addresses of the plaintext listeners. */
  String bootstrap() {
    return brokers.stream().map(broker -> broker.address).collect(Collectors.joining(","));
  }

  /** Returns the client settings of the user "app", followed by the given settings. */
  Map<String, Object> application(Map<String, Object> more) {
    Map<String, Object> settings = new HashMap<>(Map.of(
        "bootstrap.servers", brokers.stream().map(broker -> broker.saslAddress).toList(),
        "security.protocol", "SASL_PLAINTEXT",
        "sasl.mechanism", "PLAIN",
        "sasl.jaas.config", LOGIN + " required username=\"app\" password=\"secret\";"));
    settings.putAll(more);
    return settings;
  }

  void createTopic(String name, int partitions, Map<String, String> settings) throws Exception {
    var topic = new NewTopic(name, partitions, (short) brokers.size()).configs(settings);
    admin.createTopics(List.of(topic)).all().get();
    Replicas.inSync(admin, name);
  }

  /** Returns each partition's committed values. */
  Map<Integer, List<String>> read(String topic) {
    return Traffic.read(bootstrap(), topic, "read_committed");
  }

  /** Waits until all brokers have joined, and all replicas are in sync. */
  void awaitInSync() throws Exception {
    Judge.until("all brokers", () -> admin.describeCluster().nodes().get().size() == brokers.size());
    for (String topic : admin.listTopics().names().get()) {
      Replicas.inSync(admin, topic);
    }
  }

  /** Kills the brokers that are running. */
  void kill() {
    brokers.stream().filter(broker -> !broker.isDown()).forEach(Server::kill);
  }

  void close(boolean keep) {
    brokers.forEach(broker -> broker.close(keep));
    if (zooKeeper != null) {
      zooKeeper.close(keep);
    }
  }

  /** A broker or a ZooKeeper server. */
  static final class Server extends ServerProcess {
    final int id;
    final Path data = folder.resolve("data");
    final String address = "127.0.0.1:" + port;
    final String saslAddress = "127.0.0.1:" + freePort();
    private final String controllerAddress = "127.0.0.1:" + freePort();

    private Server(String name, int id) {
      super("mirrors-" + name + "-" + id, 600, 120);
      this.id = id;
    }

    /** Returns a free port for a program that is not a broker. */
    static int reservePort() {
      return freePort();
    }

    private String listeners() {
      return "listeners=PLAINTEXT://" + address + ",SASL_PLAINTEXT://" + saslAddress;
    }

    private void configure(String... lines) throws IOException {
      Files.write(properties, List.of(lines), StandardOpenOption.CREATE, StandardOpenOption.APPEND);
    }

    private void format(Kind kind, String clusterId) {
      if (kind == Kind.OTTLA) {
        formatWithOttla(clusterId);
        return;
      }
      String[] arguments = {"format", "--cluster-id", clusterId, "--config", properties.toString()};
      Judge.equal(0, kafka.tools.StorageTool.execute(arguments, System.out), "exit status");
    }

    private void startZooKeeper() throws IOException {
      classpath = System.getenv("OTTLA_ZOOKEEPER_CLASSPATH");
      mainClass = "org.apache.zookeeper.server.ZooKeeperServerMain";
      configure("dataDir=" + data, "clientPort=" + port, "clientPortAddress=127.0.0.1",
          "admin.enableServer=false");
      start(Kind.KAFKA);
    }
  }
}
