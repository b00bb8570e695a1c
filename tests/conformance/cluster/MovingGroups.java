import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.ShareGroupDescription;
import org.apache.kafka.clients.admin.SharePartitionOffsetInfo;
import org.apache.kafka.clients.admin.StreamsGroupDescription;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;

/**
 * A share group and a streams group on one broker of Apache Kafka and one of Ottla, while the leadership of what they depend on moves between
 * the two. The tests build on each other.
 */
public final class MovingGroups {
    private static final int PARTITIONS = 3;
    private static final String DATA = "numbers";
    private static final String OFFSETS = "__consumer_offsets";
    private static final String STATE = "__share_group_state";
    private static final List<String> MOVED = List.of(OFFSETS, STATE, DATA);
    /** Moves that lead through all eight ways to place the leaders, and back to the first. */
    private static final List<String> ROUND = List.of(OFFSETS, STATE, OFFSETS, DATA, OFFSETS, STATE, OFFSETS, DATA);
    private static final String QUEUE = "queue";
    /** A topic that is led with the data, for groups that come and go. */
    private static final String FEW = "few";
    private static final int FEW_RECORDS = 20;
    private static final String[] SETTINGS = {
        "default.replication.factor=2", "offsets.topic.replication.factor=2", "offsets.topic.num.partitions=2",
        "transaction.state.log.replication.factor=2", "transaction.state.log.min.isr=1", "transaction.state.log.num.partitions=2",
        "share.coordinator.state.topic.replication.factor=2", "share.coordinator.state.topic.min.isr=1", "share.coordinator.state.topic.num.partitions=2",
        // Each coordinator loads the other's snapshots, and updates behind them.
        "share.coordinator.snapshot.update.records.per.snapshot=20",
        "group.share.min.heartbeat.interval.ms=300", "group.share.heartbeat.interval.ms=300", "group.share.assignment.interval.ms=0",
        "group.streams.min.heartbeat.interval.ms=300", "group.streams.heartbeat.interval.ms=300", "group.streams.initial.rebalance.delay.ms=0",
        "group.share.delivery.count.limit=10", "auto.leader.rebalance.enable=false", "replica.fetch.backoff.ms=100"};

    private final Member controller = new Member(Member.Kind.KAFKA, 100, true);
    private final Member apache = new Member(Member.Kind.KAFKA, 1, false);
    private final Member judged = new Member(Member.JUDGED, 2, false);
    private final String bootstrap = apache.address + "," + judged.address;
    private final Map<String, Member> leaders = new HashMap<>();
    private final Counters counters = new Counters(bootstrap, DATA, controller.folder);
    private Admin admin;
    private Traffic.Feed feed;
    private Queue queue;

    private MovingGroups() throws Exception { }

    public static void main(String[] arguments) throws Exception {
        MovingGroups groups = new MovingGroups();
        Judge judge = new Judge();
        judge.test("both groups begin", groups::begin);
        judge.test("both groups go on unchanged while leaders move", groups::move);
        judge.test("share groups come and go wherever the leaders are", groups::comeAndGo);
        judge.test("members come and go under either coordinator", groups::changeMembers);
        judge.test("both groups go on when the broker that leads everything is killed", groups::kill);
        judge.test("no record is lost, and each is counted once", groups::end);
        int failures = judge.run("");
        for (Member member : List.of(groups.apache, groups.judged, groups.controller)) member.close(failures > 0);
        System.exit(failures == 0 ? 0 : 1);
    }

    private void begin() throws Exception {
        for (Member member : List.of(controller, apache, judged)) {
            member.configure(controller.address, SETTINGS);
            if (member == controller) member.format("--initial-controllers", controller.voter()); else member.format();
            member.start();
        }
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        for (Member broker : List.of(apache, judged)) {
            try (Admin own = broker.admin()) {
                Judge.until("broker " + broker.id + " to know both brokers", () -> own.describeCluster().nodes().get().size() == 2);
            }
        }
        admin.createTopics(List.of(new NewTopic(DATA, PARTITIONS, (short) 2), new NewTopic(Counters.OUTPUT, PARTITIONS, (short) 2), new NewTopic(FEW, 1, (short) 2))).all().get();
        beginsAtEarliest(QUEUE);
        Traffic.fill(bootstrap, FEW, 1, FEW_RECORDS);
        feed = new Traffic.Feed(bootstrap, DATA, PARTITIONS, 5);
        queue = new Queue(bootstrap, QUEUE, DATA, PARTITIONS, 2);
        counters.addInstance();
        counters.addInstance();
        goOn();
        leadAll(apache);
        areStable(2);
    }

    /** No member is fenced and no epoch rises: each coordinator takes the other's records for what they are. */
    private void move() throws Exception {
        List<Object> before = groups();
        // Backwards, each move happens beside other leaders than forwards.
        List<String> moves = new ArrayList<>(ROUND);
        for (String topic : ROUND) moves.add(ROUND.size(), topic);
        for (String topic : moves) {
            changeLeader(topic);
            goOn();
            Judge.equal(before, groups(), "the groups with " + places());
        }
    }

    /** Each of the requests between a group's coordinator, a partition's leader and the share coordinator goes from either kind to either. */
    private void comeAndGo() throws Exception {
        TopicPartition partition = new TopicPartition(FEW, 0);
        for (int turn = 0; turn < ROUND.size(); turn++) {
            String group = "passing-" + turn;
            beginsAtEarliest(group);
            readsFew(group, 0);
            changeLeader(ROUND.get(turn));
            admin.alterShareGroupOffsets(group, Map.of(partition, 15L)).all().get();
            hasLags(group, Map.of(partition, FEW_RECORDS - 15L));
            readsFew(group, 15);
            if (turn % 2 == 0) {
                admin.deleteShareGroupOffsets(group, Set.of(FEW)).all().get();
                hasLags(group, Map.of());
            }
            admin.deleteShareGroups(List.of(group)).all().get();
        }
        Judge.equal(Set.of(QUEUE, Counters.GROUP), admin.listGroups().all().get().stream().map(group -> group.groupId()).collect(Collectors.toSet()), "groups that are left");
    }

    private void readsFew(String group, int first) throws Exception {
        Queue passing = new Queue(bootstrap, group, FEW, 1, 1);
        passing.gets(IntStream.range(first, FEW_RECORDS).mapToObj(String::valueOf).collect(Collectors.toSet()));
        hasLags(group, Map.of(new TopicPartition(FEW, 0), 0L));
        passing.stop();
        Judge.until(group + " to be empty", () -> shareGroup(group).groupState() == GroupState.EMPTY);
    }

    /** One coordinator begins a rebalance, and the other may have to complete it. */
    private void changeMembers() throws Exception {
        for (int turn = 0; turn < 2; turn++) {
            counters.addInstance();
            Judge.until("a third instance to join", () -> streamsGroup().members().size() == 3);
            changeLeader(OFFSETS);
            areStable(3);
            goOn();
            counters.removeInstance();
            areStable(2);
        }
    }

    private void kill() throws Exception {
        for (Member broker : List.of(judged, apache)) {
            leadAll(broker);
            goOn();
            for (String topic : admin.listTopics().names().get()) Replicas.inSync(admin, topic);
            Replicas.inSync(admin, "__transaction_state");
            broker.kill();
            goOn();
            broker.start();
        }
        leadAll(judged);
    }

    private void end() throws Exception {
        Map<Integer, List<String>> written = feed.stop();
        List<String> numbers = written.values().stream().flatMap(List::stream).toList();
        queue.gets(new HashSet<>(numbers));
        Map<TopicPartition, Long> none = new HashMap<>();
        for (int partition : written.keySet()) none.put(new TopicPartition(DATA, partition), 0L);
        hasLags(QUEUE, none);
        counters.count(numbers);
        leadAll(apache);
        hasLags(QUEUE, none);
        queue.stop();
        System.out.println("# records: " + numbers.size());
    }

    private void goOn() throws Exception {
        queue.goesOn();
        counters.goOn();
    }

    private void changeLeader(String topic) throws Exception {
        lead(topic, leaders.get(topic) == apache ? judged : apache);
        System.out.println("# " + places());
    }

    private void leadAll(Member broker) throws Exception {
        for (String topic : MOVED) lead(topic, broker);
    }

    private void lead(String topic, Member broker) throws Exception {
        Replicas.lead(admin, topic, broker.id);
        if (topic.equals(DATA)) Replicas.lead(admin, FEW, broker.id);
        leaders.put(topic, broker);
    }

    private String places() {
        return MOVED.stream().map(topic -> topic + " led by " + (leaders.get(topic) == apache ? "Apache's" : "the judged")).collect(Collectors.joining(", "));
    }

    private void beginsAtEarliest(String group) throws Exception {
        var resource = new ConfigResource(ConfigResource.Type.GROUP, group);
        var entry = new ConfigEntry("share.auto.offset.reset", "earliest");
        admin.incrementalAlterConfigs(Map.of(resource, List.of(new AlterConfigOp(entry, AlterConfigOp.OpType.SET)))).all().get();
    }

    /** Waits for the lag of each partition. Start offsets say less: Kafka's leader stores one with the next acknowledgement. */
    private void hasLags(String group, Map<TopicPartition, Long> wanted) throws Exception {
        Map<TopicPartition, Long> found = new HashMap<>();
        try {
            Judge.until(60, "lags", () -> {
                found.clear();
                Map<TopicPartition, SharePartitionOffsetInfo> all = admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec())).partitionsToOffsetInfo(group).get();
                all.forEach((partition, one) -> found.put(partition, one == null ? -1 : one.lag().orElse(-1L)));
                return found.equals(wanted);
            });
        } catch (AssertionError late) {
            Judge.equal(wanted, found, "lags of " + group + " with " + places());
        }
    }

    private void areStable(int instances) throws Exception {
        Judge.until("both groups to be stable", () -> {
            ShareGroupDescription shared = shareGroup(QUEUE);
            StreamsGroupDescription streams = streamsGroup();
            return streams.groupState() == GroupState.STABLE && streams.members().size() == instances && shared.members().size() == 2
                && shared.members().stream().allMatch(member -> member.memberEpoch() == shared.groupEpoch());
        });
    }

    /** Epochs, members and assignments of both groups. */
    private List<Object> groups() throws Exception {
        ShareGroupDescription shared = shareGroup(QUEUE);
        StreamsGroupDescription streams = streamsGroup();
        Set<String> members = new TreeSet<>();
        for (var member : shared.members()) {
            members.add(member.consumerId() + " " + member.memberEpoch() + " " + member.assignment().topicPartitions().stream().map(String::valueOf).sorted().toList());
        }
        for (var member : streams.members()) {
            var tasks = member.assignment().activeTasks().stream().flatMap(ids -> ids.partitions().stream().map(partition -> ids.subtopologyId() + "_" + partition));
            members.add(member.memberId() + " " + member.memberEpoch() + " " + tasks.sorted().toList());
        }
        return List.of(shared.groupEpoch(), streams.groupEpoch(), members);
    }

    private ShareGroupDescription shareGroup(String group) throws Exception {
        return admin.describeShareGroups(List.of(group)).all().get().get(group);
    }

    private StreamsGroupDescription streamsGroup() throws Exception {
        return admin.describeStreamsGroups(List.of(Counters.GROUP)).all().get().get(Counters.GROUP);
    }
}
