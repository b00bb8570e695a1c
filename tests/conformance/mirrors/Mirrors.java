import java.util.List;
import ottla.ServerProcess.Kind;

/**
 * Migrates from two Apache Kafka 4.4 nodes to three Ottla nodes. With the argument "zookeeper", the
 * source is Apache Kafka 3.9. Each test continues from the state that the previous test left.
 */
public final class Mirrors {
  private final Judge judge = new Judge();
  private boolean hasFailed;

  /** Runs the tests. The working directory must be the root of the repository. */
  public static void main(String[] arguments) throws Exception {
    boolean isKraft = arguments.length == 0;
    Judge.expect(isKraft || arguments[0].equals("zookeeper"), "no argument, or \"zookeeper\"");
    System.exit(new Mirrors().run(isKraft) ? 0 : 1);
  }

  private boolean run(boolean isKraft) throws Exception {
    var source = new Deployment("source", 2, List.of("app", "mirror"));
    var destination = new Deployment("destination", 3, List.of("app"));
    var manual = new Manual(source, destination);
    var migration = new Migration(source, destination, manual);

    test("the destination starts", () -> destination.start(Kind.OTTLA, 3));
    test("the source starts", isKraft ? () -> source.start(Kind.KAFKA, 1) : source::startWithZooKeeper);
    test("after a stop, a reused producer ID loses nothing and consumers pass the control records",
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

    judge.run("");
    source.close(hasFailed);
    destination.close(hasFailed);
    return !hasFailed;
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
