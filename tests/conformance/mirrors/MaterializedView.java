import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;

/** A view that aggregates the numbers by remainder, on a SQL server that keeps its state directory. */
final class MaterializedView implements Application {
  private static final String TOPIC = "readings";
  /** A multiple of the partition count, so that each group receives its numbers in order. */
  private static final int GROUPS = 2 * PARTITIONS;

  private final Path directory;
  private final int port = Deployment.Server.reservePort();
  private final String url = "http://127.0.0.1:" + port;
  private Program server;

  MaterializedView(Path directory) {
    this.directory = directory;
  }

  @Override
  public void deploy(Deployment cluster) throws Exception {
    cluster.createTopic(TOPIC, PARTITIONS, Map.of());
    start(cluster);
    execute("""
        CREATE STREAM readings (n INT) WITH (KAFKA_TOPIC='%s', VALUE_FORMAT='DELIMITED');
        CREATE MATERIALIZED VIEW totals AS
          SELECT n %% %d AS remainder, MAX(n) AS highest, COUNT(*) AS readings, SUM(n) AS total
          FROM readings GROUP BY 1;
        """.formatted(TOPIC, GROUPS));
  }

  @Override
  public void start(Deployment cluster) throws Exception {
    Files.write(directory.resolve("sql.properties"), List.of(
        "bootstrap.servers=" + cluster.bootstrap(),
        "listeners=" + url,
        "super.users=User:ANONYMOUS",
        "ksql.streams.state.dir=" + directory.resolve("state")));
    server = new Program(directory, System.getenv("OTTLA_BINARY"), "sql-server", "sql.properties");
    server.awaitListener(port);
  }

  @Override
  public void write(Deployment cluster, int start, int end) throws Exception {
    Application.produce(cluster, TOPIC, start, end);
  }

  @Override
  public void check(Deployment cluster, int end) throws Exception {
    Judge.until("the view to have each group's last number", () ->
        select("SELECT highest FROM totals WHERE highest >= " + (end - GROUPS)).size() == GROUPS);
    var expected = IntStream.range(0, GROUPS).mapToObj(remainder -> {
      var group = IntStream.range(0, end).filter(number -> number % GROUPS == remainder).summaryStatistics();
      return remainder + "," + group.getMax() + "," + group.getCount() + "," + group.getSum();
    });
    // The output includes warnings, so an incomplete view also fails.
    Judge.equal(expected.toList(), select("SELECT * FROM totals ORDER BY remainder"), "rows of the view");
  }

  @Override
  public void stop() throws Exception {
    server.stop();
  }

  private List<String> select(String query) throws Exception {
    return execute(query).lines().skip(1).toList();
  }

  private String execute(String statements) throws Exception {
    return Program.run(directory, System.getenv("OTTLA_BINARY"), "sql", url, "--output", "csv", "-e", statements);
  }
}
