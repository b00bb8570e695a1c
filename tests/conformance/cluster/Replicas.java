import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;

/** Leaders and replicas of topics that lie on every broker. */
final class Replicas {
    private Replicas() { }

    /** Has one broker lead every partition of a topic. */
    static void lead(Admin admin, String topic, int leader) throws Exception {
        Map<TopicPartition, Optional<NewPartitionReassignment>> wanted = new HashMap<>();
        for (TopicPartitionInfo partition : inSync(admin, topic)) {
            List<Integer> order = new ArrayList<>(List.of(leader));
            partition.replicas().stream().map(Node::id).filter(id -> id != leader).forEach(order::add);
            wanted.put(new TopicPartition(topic, partition.partition()), Optional.of(new NewPartitionReassignment(order)));
        }
        admin.alterPartitionReassignments(wanted).all().get();
        Judge.until("broker " + leader + " to lead " + topic, () -> {
            List<TopicPartitionInfo> all = of(admin, topic);
            if (!all.isEmpty() && all.stream().allMatch(one -> one.leader() != null && one.leader().id() == leader)) return true;
            admin.electLeaders(ElectionType.PREFERRED, wanted.keySet()).partitions().get();
            return false;
        });
    }

    /** The partitions of a topic, once all their replicas are in sync. */
    static List<TopicPartitionInfo> inSync(Admin admin, String topic) throws Exception {
        List<TopicPartitionInfo> all = new ArrayList<>();
        Judge.until("every replica of " + topic + " to be in sync", () -> {
            all.clear();
            return all.addAll(of(admin, topic)) && all.stream().allMatch(one -> one.isr().size() == one.replicas().size() && one.leader() != null);
        });
        return all;
    }

    /** The partitions of a topic; none while the broker that is asked does not know it. */
    static List<TopicPartitionInfo> of(Admin admin, String topic) throws Exception {
        try {
            return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
        } catch (ExecutionException notYet) {
            return List.of();
        }
    }
}
