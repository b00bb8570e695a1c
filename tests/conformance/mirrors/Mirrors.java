import java.util.ArrayList;
import java.util.List;
import ottla.ServerProcess.Kind;

/**
 * Migrates from two Apache Kafka 4.4 nodes to three Ottla nodes. With the argument "zookeeper", the
 * source is Apache Kafka 3.9. Each test continues from the state that the previous test left.
 *
 * <p>Without an argument, four applications then go through a {@link Promotion} between two new
 * clusters. The argument "applications" selects only that part.
 */
public final class Mirrors {
  private final Judge judge = new Judge();
  private final List<Deployment> deployments = new ArrayList<>();
  private boolean hasFailed;

  /** Runs the tests. The working directory must be the root of the repository. */
  public static void main(String[] arguments) throws Exception {
    var suite = new Mirrors();
    switch (String.join(" ", arguments)) {
      case "" -> {
        suite.addMigration(true);
        suite.addApplications();
      }
      case "zookeeper" -> suite.addMigration(false);
      case "applications" -> suite.addApplications();
      default -> throw new AssertionError("expected no argument, \"zookeeper\" or \"applications\"");
    }
    boolean hasPassed = suite.judge.run("") == 0;
    suite.deployments.forEach(deployment -> deployment.close(!hasPassed));
    System.exit(hasPassed ? 0 : 1);
  }

  private void addMigration(boolean isKraft) throws Exception {
    var source = deployment("source", 2, List.of("app", "mirror"));
    var destination = deployment("destination", 3, List.of("app"));
    var manual = new Manual(source, destination);
    var migration = new Migration(source, destination, manual);

    test("the destination starts", () -> destination.start(Kind.OTTLA, 3));
    test("the source starts", isKraft ? () -> source.start(Kind.KAFKA, 1) : source::startWithZooKeeper);
    test("after a stop, a reused producer ID loses nothing and consumers pass the abort marker",
        () -> Failover.run(source, destination, manual));
    test("the application runs on the source", migration::startApplication);
    if (isKraft) {
      test("share groups accept records on the source", migration::startShareGroups);
    }
    test("a mirror with minimal permissions catches up", migration::createMirror);
    test("consumers tail the mirror while leaders are killed on both sides", migration::killLeaders);
    test("a fenced source is verified and promoted", migration::promote);
    test("kafka-dump-log.sh shows equal offsets and CRCs", migration::compareLogs);
    test("a group reads every committed record exactly once", migration::resumeApplication);
    if (isKraft) {
      test("the start offsets of share groups arrive", migration::resumeShareGroups);
    }
    test("the topics outlive the mirror", migration::deleteMirror);
    if (isKraft) {
      test("one broker is replaced and rolled back", () -> Replacement.followReadme(source));
      test("Ottla replaces the source's nodes one by one", () -> Replacement.replaceKafka(source, manual));
      test("Kafka starts on the destination's directories", () -> Replacement.rollBack(destination));
      test("the application continues on Kafka", migration::resumeApplication);
    }
  }

  private void addApplications() throws Exception {
    var promotion = new Promotion(
        deployment("old", 2, List.of("app")), deployment("new", 2, List.of("app")));
    test("the applications' clusters start", () -> {
      // The migration's brokers would compete for the CPU.
      deployments.forEach(Deployment::kill);
      promotion.startClusters();
    });
    promotion.applications.forEach((name, application) ->
        test(name + " runs on Apache Kafka", () -> promotion.deploy(application)));
    test("the applications are mirrored while they run, and stop with a backlog", promotion::mirrorAndStop);
    test("the applications' topics are verified and promoted", promotion::promote);
    // These tests do not depend on each other.
    promotion.applications.forEach((name, application) ->
        judge.test(name + " continues on Ottla with exact results", () -> {
          Judge.expect(!hasFailed, "the earlier tests to pass");
          promotion.resume(application);
        }));
  }

  private Deployment deployment(String name, int size, List<String> users) throws Exception {
    var deployment = new Deployment(name, size, users);
    deployments.add(deployment);
    return deployment;
  }

  private void test(String name, Judge.Body body) {
    judge.test(name, () -> {
      Judge.expect(!hasFailed, "the earlier tests to pass");
      hasFailed = true;
      body.run();
      hasFailed = false;
    });
  }
}
