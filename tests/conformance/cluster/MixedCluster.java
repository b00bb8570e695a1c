import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ExecutionException;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.QuorumInfo;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.errors.DuplicateVoterException;
import org.apache.kafka.common.errors.RetriableException;

/**
 * Nodes of Apache Kafka and of Ottla in one cluster. The forms build on each other: a broker among Kafka's; with the argument "controller"
 * their only controller as well; with "quorum" three controllers and two of the brokers; with "voters" a controller joins a quorum of Kafka's,
 * leads it, and is what is left of it.
 */
public final class MixedCluster {
    private static final int PARTITIONS = 6;
    private static final Map<String, String> TWO_IN_SYNC = Map.of("min.insync.replicas", "2");

    /** The first voters. */
    private final List<Member> controllers = new ArrayList<>();
    private final List<Member> brokers = new ArrayList<>();
    /** A broker of the judged kind. */
    private final Member judged;
    /** The controller that joins later; null in other forms. */
    private final Member newcomer;
    private boolean failed = true;

    private MixedCluster(String form) throws Exception {
        Member.Kind kafka = Member.Kind.KAFKA;
        List<Member.Kind> voters = switch (form) {
            case "broker" -> List.of(kafka);
            case "controller" -> List.of(Member.JUDGED);
            case "quorum" -> List.of(Member.JUDGED, Member.JUDGED, Member.JUDGED);
            case "voters" -> List.of(kafka, kafka);
            default -> throw new IllegalArgumentException("no such form: " + form);
        };
        boolean isByOthers = List.of("broker", "controller").contains(form);
        for (Member.Kind kind : voters) controllers.add(new Member(kind, 100 + controllers.size(), true));
        for (Member.Kind kind : List.of(kafka, isByOthers ? kafka : Member.JUDGED, Member.JUDGED)) brokers.add(new Member(kind, 1 + brokers.size(), false));
        judged = brokers.get(2);
        newcomer = form.equals("voters") ? new Member(Member.JUDGED, 110, true) : null;
        List<Member> all = new ArrayList<>(controllers);
        if (newcomer != null) all.add(newcomer);
        String addresses = all.stream().map(controller -> controller.address).collect(Collectors.joining(","));
        all.addAll(brokers);
        for (Member member : all) member.configure(addresses);
    }

    public static void main(String[] arguments) throws Exception {
        MixedCluster cluster = new MixedCluster(arguments.length == 0 ? "broker" : arguments[0]);
        Judge judge = new Judge();
        judge.test("the cluster forms", cluster::forms);
        judge.test("clients change the cluster through a judged broker", cluster::changes);
        judge.test("groups keep their offsets on every broker", cluster::groups);
        judge.test("transactions span every broker", cluster::transactions);
        if (cluster.newcomer == null) judge.test("nothing is lost or doubled while nodes end in turn", cluster::endInTurn);
        else judge.test("a controller joins the others, leads them, and stays when they leave", cluster::takesOver);
        judge.test("every broker has the same records", cluster::sameEverywhere);
        judge.test("a judged broker leaves in good order", cluster::leaves);
        judge.test("a broker changes to the other program and back", cluster::changesPrograms);
        int failures = judge.run("");
        cluster.close(failures > 0);
        System.exit(failures == 0 ? 0 : 1);
    }

    private void forms() throws Exception {
        String voters = controllers.stream().map(Member::voter).collect(Collectors.joining(","));
        for (Member controller : controllers) {
            controller.format("--initial-controllers", voters);
            controller.start();
        }
        for (Member broker : brokers) {
            broker.format();
            broker.start();
        }
        for (Member broker : brokers) {
            try (Admin admin = broker.admin()) {
                Judge.until("broker " + broker.id + " to know every broker", () ->
                    admin.describeCluster().nodes().get().stream().map(Node::id).collect(Collectors.toSet()).equals(Set.of(1, 2, 3)));
            }
        }
        failed = false;
    }

    private void changes() throws Exception {
        begun();
        try (Admin admin = judged.admin()) {
            admin.createTopics(List.of(new NewTopic("acked", PARTITIONS, (short) 3).configs(TWO_IN_SYNC))).all().get();
            Replicas.inSync(admin, "acked");
            for (Member broker : brokers) {
                try (Admin other = broker.admin()) {
                    Judge.until("broker " + broker.id + " to know the topic", () -> other.listTopics().names().get().contains("acked"));
                }
            }
        }
    }

    private void groups() throws Exception {
        begun();
        try (Admin admin = judged.admin()) {
            admin.createTopics(List.of(new NewTopic("grouped", PARTITIONS, (short) 3).configs(TWO_IN_SYNC))).all().get();
            Replicas.inSync(admin, "grouped");
            Traffic.fill(bootstrap(), "grouped", PARTITIONS, 600);
            Set<Integer> coordinators = new HashSet<>();
            for (int number = 0; number < 9; number++) {
                String group = "group-" + number;
                Judge.equal(600, Traffic.consumeAndCommit(bootstrap(), "grouped", group), "records consumed by " + group);
                long committed = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get().values().stream().mapToLong(offset -> offset.offset()).sum();
                Judge.equal(600L, committed, "offsets committed by " + group);
                coordinators.add(admin.describeConsumerGroups(List.of(group)).all().get().get(group).coordinator().id());
            }
            Judge.equal(Set.of(1, 2, 3), coordinators, "coordinators of nine groups");
        }
    }

    private void transactions() throws Exception {
        begun();
        try (Admin admin = judged.admin()) {
            admin.createTopics(List.of(new NewTopic("transacted", PARTITIONS, (short) 3).configs(TWO_IN_SYNC))).all().get();
            Replicas.inSync(admin, "transacted");
            Set<String> committed = new TreeSet<>();
            for (int number = 0; number < 12; number++) committed.addAll(Traffic.transactions(bootstrap(), "transacted", "transactional-" + number, PARTITIONS));
            List<String> read = Traffic.read(bootstrap(), "transacted", "read_committed").values().stream().flatMap(List::stream).sorted().toList();
            Judge.equal(List.copyOf(committed), read, "committed records");
            Set<Integer> coordinators = new HashSet<>();
            for (int number = 0; number < 12; number++) {
                String id = "transactional-" + number;
                coordinators.add(admin.describeTransactions(List.of(id)).description(id).get().coordinatorId());
            }
            Judge.equal(Set.of(1, 2, 3), coordinators, "coordinators of twelve transactional ids");
        }
    }

    /** Every node is killed and started again, then stopped and started again, while a producer goes on. */
    private void endInTurn() throws Exception {
        begun();
        Traffic.Feed feed = new Traffic.Feed(bootstrap(), "acked", PARTITIONS);
        List<Member> all = new ArrayList<>(brokers);
        all.addAll(controllers);
        for (boolean kills : new boolean[] {true, false}) {
            for (Member member : all) {
                feed.goesOn();
                if (kills) member.kill(); else member.stop();
                if (!controllers.equals(List.of(member))) feed.goesOn();
                member.start();
                feed.goesOn();
                try (Admin admin = judged.admin()) {
                    Replicas.inSync(admin, "acked");
                }
            }
        }
        hasAll(feed);
    }

    /** The newcomer becomes a voter and leads, and the others leave the voters and end, while a producer goes on. */
    private void takesOver() throws Exception {
        begun();
        Traffic.Feed feed = new Traffic.Feed(bootstrap(), "acked", PARTITIONS);
        newcomer.format("--no-initial-controllers");
        newcomer.start();
        try (Admin admin = judged.admin()) {
            Judge.until("the newcomer to follow the quorum", () -> directory(quorum(admin).observers(), newcomer) != null);
            Uuid directory = directory(quorum(admin).observers(), newcomer);
            Judge.until("the newcomer to be a voter", () -> {
                if (directory(quorum(admin).voters(), newcomer) != null) return true;
                try {
                    admin.addRaftVoter(newcomer.id, directory, Set.of(newcomer.endpoint())).all().get();
                } catch (ExecutionException notYet) {
                    boolean isUnderWay = notYet.getCause() instanceof RetriableException || notYet.getCause() instanceof DuplicateVoterException;
                    Judge.expect(isUnderWay, "the newcomer to be admitted: " + notYet);
                }
                return false;
            });
            for (int turn = 0; quorum(admin).leaderId() != newcomer.id; turn++) {
                Judge.expect(turn < 12, "the newcomer to be elected some time");
                int leading = quorum(admin).leaderId();
                Member leader = controllers.stream().filter(one -> one.id == leading).findFirst().orElseThrow();
                // A leader that resigns names its successor, and may never name the newcomer.
                if (turn == 0) leader.stop(); else leader.kill();
                feed.goesOn();
                leader.start();
                Judge.until("controller " + leading + " to follow again", () -> {
                    QuorumInfo now = quorum(admin);
                    return now.leaderId() != leading && now.voters().stream().anyMatch(voter ->
                        voter.replicaId() == leading && voter.lastFetchTimestamp().orElse(0) > System.currentTimeMillis() - 5_000);
                });
            }
            for (Member other : controllers) {
                feed.goesOn();
                admin.removeRaftVoter(other.id, directory(quorum(admin).voters(), other)).all().get();
                Judge.until("controller " + other.id + " to be no voter", () -> directory(quorum(admin).voters(), other) == null);
                other.stop();
                admin.createTopics(List.of(new NewTopic("without-" + other.id, 1, (short) 3))).all().get();
                feed.goesOn();
            }
            Judge.equal(newcomer.id, quorum(admin).leaderId(), "the leader of the quorum");
        }
        hasAll(feed);
    }

    private static QuorumInfo quorum(Admin admin) throws Exception {
        return admin.describeMetadataQuorum().quorumInfo().get();
    }

    /** The log directory with which a member is among these replicas, or null. */
    private static Uuid directory(List<QuorumInfo.ReplicaState> replicas, Member member) {
        return replicas.stream().filter(replica -> replica.replicaId() == member.id).map(QuorumInfo.ReplicaState::replicaDirectoryId).findFirst().orElse(null);
    }

    /** Ends a feed. Every record that was acknowledged is there once, in its order. */
    private void hasAll(Traffic.Feed feed) throws Exception {
        Map<Integer, List<String>> acknowledged = feed.stop();
        Map<Integer, List<String>> read = Traffic.read(bootstrap(), "acked", "read_uncommitted");
        for (int partition = 0; partition < PARTITIONS; partition++) Judge.equal(acknowledged.get(partition), read.get(partition), "records of partition " + partition);
    }

    /** Each broker leads every partition in turn, and clients read the same from each. */
    private void sameEverywhere() throws Exception {
        begun();
        Map<Integer, List<String>> first = null;
        try (Admin admin = judged.admin()) {
            for (Member leader : brokers) {
                Replicas.lead(admin, "acked", leader.id);
                Map<Integer, List<String>> read = Traffic.read(bootstrap(), "acked", "read_uncommitted");
                if (first == null) first = read;
                Judge.equal(first, read, "records of broker " + leader.id);
            }
        }
    }

    private void leaves() throws Exception {
        begun();
        judged.stop();
        try (Admin admin = brokers.get(0).admin()) {
            Judge.until("the others to lead what it led", () -> Replicas.of(admin, "acked").stream().allMatch(one -> one.leader() != null && one.leader().id() != judged.id));
        }
        judged.start();
        try (Admin admin = judged.admin()) {
            Replicas.inSync(admin, "acked");
        }
    }

    /** Kafka's broker goes on as a judged one, on its directories, and as itself again. */
    private void changesPrograms() throws Exception {
        begun();
        Map<Integer, List<String>> before = Traffic.read(bootstrap(), "acked", "read_uncommitted");
        Member changing = brokers.get(0);
        for (Member.Kind kind : List.of(Member.JUDGED, Member.Kind.KAFKA)) {
            changing.stop();
            changing.become(kind);
            changing.start();
            try (Admin admin = judged.admin()) {
                Replicas.inSync(admin, "acked");
                Replicas.lead(admin, "acked", changing.id);
            }
            Judge.equal(before, Traffic.read(bootstrap(), "acked", "read_uncommitted"), "records of the broker as " + kind);
        }
    }

    private void begun() {
        Judge.expect(!failed, "the cluster to have started");
    }

    private String bootstrap() {
        return brokers.stream().map(broker -> broker.address).collect(Collectors.joining(","));
    }

    private void close(boolean keep) throws Exception {
        for (Member broker : brokers) broker.close(keep);
        for (Member controller : controllers) controller.close(keep);
        if (newcomer != null) newcomer.close(keep);
    }
}
