package ottla.junit;

import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;

/**
 * A cluster in a child process. It is safe for concurrent use.
 *
 * <p>Each control method returns after its effect is visible to clients, and throws {@link
 * ControlException} if an argument is invalid.
 */
public final class OttlaCluster implements AutoCloseable {
  private final ClusterProcess process;
  private final Map<String, Object> addresses;
  private final Control control;

  private OttlaCluster(List<String> arguments, Duration timeout) {
    process = new ClusterProcess(arguments, timeout);
    String line = process.waitUntilReady();
    try {
      addresses = Json.parse(line);
    } catch (IllegalArgumentException e) {
      throw process.stopAfter(
          new OttlaException(
              "ottla test-cluster printed \"" + line + "\" instead of its addresses\n"
                  + "hint: check that the binary is Ottla",
              e));
    }
    control = new Control(controlUrl(), timeout);
  }

  /** Returns a builder for a cluster that the caller starts and closes. */
  public static Builder builder() {
    return new Builder();
  }

  /** Returns the value for a client's {@code bootstrap.servers} setting. */
  public String bootstrapServers() {
    return (String) addresses.get("bootstrap_servers");
  }

  /** Returns the Kafka cluster ID. */
  public String clusterId() {
    return (String) addresses.get("cluster_id");
  }

  /** Returns the URL of the control interface. */
  public String controlUrl() {
    return (String) addresses.get("control");
  }

  /** Returns the URL of the schema registry, if that service was started. */
  public Optional<String> schemaRegistryUrl() {
    return Optional.ofNullable((String) addresses.get("schema_registry"));
  }

  /** Returns the URL of the SQL server, if that service was started. */
  public Optional<String> sqlUrl() {
    return Optional.ofNullable((String) addresses.get("sql"));
  }

  /** Returns the JDBC URL for PostgreSQL's driver, if the SQL server was started. */
  public Optional<String> postgresUrl() {
    return Optional.ofNullable((String) addresses.get("postgres"))
        .map(url -> "jdbc:" + url.replace("//ottla@", "//"));
  }

  /** Returns the URL of the web console, if that service was started. */
  public Optional<String> consoleUrl() {
    return Optional.ofNullable((String) addresses.get("console"));
  }

  /** Makes matching requests fail. */
  public FaultHandle addFault(Fault fault) {
    Number id = (Number) control.post("/faults", fault.fields()).get("id");
    return new FaultHandle(control, id.longValue());
  }

  /** Removes all faults. */
  public void clearFaults() {
    control.delete("/faults");
  }

  /** Returns the state of every node. */
  public List<NodeState> nodes() {
    List<?> nodes = (List<?>) control.get("/nodes").get("nodes");
    return nodes.stream().map(node -> nodeState((Map<?, ?>) node)).toList();
  }

  /** Shuts a node down gracefully. */
  public void stopNode(int nodeId) {
    control.post("/nodes/" + nodeId + "/stop", Map.of());
  }

  /** Stops a node abruptly, as a crash would. */
  public void killNode(int nodeId) {
    control.post("/nodes/" + nodeId + "/kill", Map.of());
  }

  /** Restarts a stopped or killed node with its previous port and records. */
  public void startNode(int nodeId) {
    control.post("/nodes/" + nodeId + "/start", Map.of());
  }

  /** Makes a node the leader of a partition. */
  public void moveLeader(String topic, int partition, int nodeId) {
    String path = "/topics/" + encode(topic) + "/partitions/" + partition + "/leader";
    control.post(path, Map.of("node", nodeId));
  }

  /** Rebalances a group, as if a member had joined. */
  public void rebalanceGroup(String groupId) {
    control.post("/groups/" + encode(groupId) + "/rebalance", Map.of());
  }

  /** Removes all members of a group, as if their sessions had timed out. */
  public void expireGroup(String groupId) {
    control.post("/groups/" + encode(groupId) + "/expire", Map.of());
  }

  /** Advances the cluster's wall clock, and applies retention, compaction and expiration. */
  public void advanceClock(Duration duration) {
    control.post("/clock/advance", Map.of("ms", duration.toMillis()));
  }

  /** Deletes all topics, groups, schemas and faults. Create new clients afterward. */
  public void reset() {
    control.post("/reset", Map.of());
  }

  /**
   * Stops the cluster and removes its data. Further calls do nothing.
   *
   * @throws OttlaException if the process crashed, or had to be killed after the timeout
   */
  @Override
  public void close() {
    process.stop();
  }

  private static NodeState nodeState(Map<?, ?> fields) {
    int id = ((Number) fields.get("id")).intValue();
    return new NodeState(id, (String) fields.get("address"), (Boolean) fields.get("running"));
  }

  /** Encodes a name as one path segment. */
  private static String encode(String name) {
    return URLEncoder.encode(name, StandardCharsets.UTF_8).replace("+", "%20");
  }

  /** The options of a cluster. The default is one node on a free port, without topics. */
  public static final class Builder {
    private final List<String> arguments = new ArrayList<>();
    private int nodes = 1;
    private Duration timeout = Duration.ofSeconds(60);

    private Builder() {}

    /** Sets the number of nodes. Node IDs start at 1. */
    public Builder nodes(int count) {
      nodes = count;
      return this;
    }

    /** Sets the ports of the first nodes. The other nodes use free ports. */
    public Builder ports(int... ports) {
      for (int port : ports) {
        arguments.add("--port=" + port);
      }
      return this;
    }

    /** Also starts the given services. */
    public Builder services(Service... services) {
      for (Service service : services) {
        arguments.add("--with=" + service.name().toLowerCase(Locale.ROOT));
      }
      return this;
    }

    /** Creates a topic at startup. */
    public Builder topic(String name, int partitions) {
      arguments.add("--topic=" + name + ":" + partitions);
      return this;
    }

    /** Overrides a broker setting, such as {@code auto.create.topics.enable}, on every node. */
    public Builder setting(String name, String value) {
      arguments.add("--override=" + name + "=" + value);
      return this;
    }

    /** Limits startup, shutdown and each control request. The default is 60 seconds. */
    public Builder timeout(Duration timeout) {
      this.timeout = timeout;
      return this;
    }

    /**
     * Starts the cluster, and waits until clients can use it.
     *
     * @throws OttlaException if the binary is missing, rejects an option, or is not ready in time
     */
    public OttlaCluster start() {
      List<String> allArguments = new ArrayList<>(arguments);
      allArguments.add("--nodes=" + nodes);
      return new OttlaCluster(allArguments, timeout);
    }
  }
}
