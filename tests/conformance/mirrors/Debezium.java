import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/**
 * Debezium's MariaDB connector on Apache Kafka's distributed worker. The connector is created only
 * on the source, so the destination's worker depends on the mirrored config and offset topics.
 *
 * <p>Each write renames a column, so the events are right only if the connector has recovered its
 * schema history. That recovery reads until it has received the topic's last offset.
 */
final class Debezium implements Application {
  private static final String TOPIC = "mariadb.shop.parcels";
  private static final ObjectMapper JSON = new ObjectMapper();

  private final Path directory;
  private final int databasePort = Deployment.Server.reservePort();
  private final int workerPort = Deployment.Server.reservePort();
  private final HttpClient http = HttpClient.newHttpClient();
  /** Each event's operation and row. The first row is from the snapshot, which must not repeat. */
  private final List<String> expected = new ArrayList<>(List.of("r {\"original\":-1}"));
  private String column = "original";
  private Program worker;

  Debezium(Path directory) {
    this.directory = directory;
  }

  @Override
  public void deploy(Deployment cluster) throws Exception {
    startDatabase();
    execute("CREATE DATABASE shop; CREATE TABLE shop.parcels (original INT); INSERT INTO shop.parcels VALUES (-1)");
    cluster.createTopic(TOPIC, 1, Map.of());
    start(cluster);
    String config = JSON.writeValueAsString(Map.of(
        "connector.class", "io.debezium.connector.mariadb.MariaDbConnector",
        "database.hostname", "127.0.0.1",
        "database.port", "" + databasePort,
        "database.user", "root",
        "database.server.id", "2",
        "database.include.list", "shop",
        "topic.prefix", "mariadb",
        "include.schema.changes", "false",
        "schema.history.internal.kafka.topic", "schema-history",
        // A literal address would be mirrored with the config, and would still name the source.
        "schema.history.internal.kafka.bootstrap.servers", "${file:worker.properties:bootstrap.servers}"));
    var response = send(request("connectors/parcels/config").PUT(HttpRequest.BodyPublishers.ofString(config)));
    Judge.equal(201, response.statusCode(), "status of the response " + response.body());
    check(cluster, 0);
  }

  @Override
  public void start(Deployment cluster) throws Exception {
    Files.write(directory.resolve("worker.properties"), List.of(
        "bootstrap.servers=" + cluster.bootstrap(),
        "listeners=http://127.0.0.1:" + workerPort,
        "group.id=connect",
        "config.storage.topic=connect-configs",
        "config.storage.replication.factor=-1",
        "offset.storage.topic=connect-offsets",
        "offset.storage.replication.factor=-1",
        "offset.storage.partitions=" + PARTITIONS,
        "status.storage.topic=connect-status",
        "status.storage.replication.factor=-1",
        "key.converter=org.apache.kafka.connect.json.JsonConverter",
        "value.converter=org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable=false",
        "config.providers=file",
        "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider",
        "plugin.path=" + System.getenv("OTTLA_DEBEZIUM_PLUGINS"),
        "plugin.discovery=service_load",
        // A task that is cancelled does not commit its offsets, and repeats events.
        "task.shutdown.graceful.timeout.ms=120000",
        "offset.flush.timeout.ms=120000"));
    worker = new Program(directory, "java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", System.getenv("OTTLA_KAFKA_CLASSPATH"),
        "org.apache.kafka.connect.cli.ConnectDistributed", "worker.properties");
    worker.awaitListener(workerPort);
    Judge.until("the worker to be healthy", () -> send(request("health")).statusCode() == 200);
  }

  @Override
  public void write(Deployment cluster, int start, int end) throws Exception {
    String renamed = "from_" + start;
    String rows = IntStream.range(start, end).mapToObj(number -> "(" + number + ")").collect(Collectors.joining(","));
    execute("ALTER TABLE shop.parcels RENAME COLUMN " + column + " TO " + renamed
        + "; INSERT INTO shop.parcels VALUES " + rows);
    column = renamed;
    IntStream.range(start, end).forEach(number -> expected.add("c {\"" + renamed + "\":" + number + "}"));
  }

  @Override
  public void check(Deployment cluster, int end) throws Exception {
    Judge.until(expected.size() + " change events", () -> {
      String status = send(request("connectors/parcels/status")).body();
      Judge.expect(!status.contains("\"FAILED\""), "no failure in " + status);
      return cluster.read(TOPIC).get(0).size() >= expected.size();
    });
    List<String> events = new ArrayList<>();
    for (String value : cluster.read(TOPIC).get(0)) {
      JsonNode event = JSON.readTree(value);
      events.add(event.get("op").asText() + " " + event.get("after"));
    }
    Judge.equal(expected, events, "change events");
  }

  /** Stops only the worker. The database runs until the suite exits. */
  @Override
  public void stop() throws Exception {
    worker.stop();
  }

  private void startDatabase() throws Exception {
    String data = "--datadir=" + directory.resolve("mariadb");
    String user = "--user=" + System.getProperty("user.name");
    String logSize = "--innodb-log-file-size=16M";
    Program.run(directory, "mariadb-install-db", "--no-defaults", data, user, logSize,
        "--auth-root-authentication-method=normal", "--skip-test-db");
    // Debian installs the server outside an ordinary user's PATH.
    String server = Files.exists(Path.of("/usr/sbin/mariadbd")) ? "/usr/sbin/mariadbd" : "mariadbd";
    new Program(directory, server, "--no-defaults", data, user, logSize, "--bind-address=127.0.0.1",
        "--port=" + databasePort, "--socket=socket", "--server-id=1", "--log-bin=binlog", "--binlog-format=ROW")
        .awaitListener(databasePort);
  }

  private void execute(String statements) throws Exception {
    Program.run(directory, "mariadb", "--no-defaults", "--host=127.0.0.1", "--port=" + databasePort,
        "--user=root", "--execute=" + statements);
  }

  private HttpRequest.Builder request(String path) {
    return HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + workerPort + "/" + path))
        .header("Content-Type", "application/json").timeout(Duration.ofMinutes(2));
  }

  private HttpResponse<String> send(HttpRequest.Builder request) throws Exception {
    return http.send(request.build(), HttpResponse.BodyHandlers.ofString());
  }
}
