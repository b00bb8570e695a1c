package org.apache.kafka.streams.integration.utils;

import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.AlterConfigOp.OpType;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.kafka.server.util.MockTime;
import ottla.Server;

/**
 * A node of Ottla that the integration tests of Kafka Streams take for their cluster.
 *
 * <p>This class comes before Kafka's own of the same name on the class path, with the methods that the tests use here.
 * One that needs another fails and names it. A test that wants several brokers gets one, and its topics one replica.
 */
public class EmbeddedKafkaCluster {
    public final MockTime time = new MockTime(System.currentTimeMillis(), System.nanoTime());
    private final Server server;

    public EmbeddedKafkaCluster(int brokers) {
        this(brokers, new Properties());
    }

    public EmbeddedKafkaCluster(int brokers, Properties settings) {
        Properties all = new Properties();
        // Tests of groups would wait for longer otherwise, or ask for shorter sessions than they may have.
        all.put("group.initial.rebalance.delay.ms", "0");
        all.put("group.min.session.timeout.ms", "0");
        all.put("group.streams.min.session.timeout.ms", "100");
        all.put("group.streams.min.heartbeat.interval.ms", "100");
        all.putAll(settings);
        server = Server.alone(all);
    }

    public void start() {
        server.start();
    }

    public void stop() {
        server.remove();
    }

    public String bootstrapServers() {
        return server.bootstrap();
    }

    public void createTopics(String... topics) {
        for (String topic : topics) createTopic(topic);
    }

    public void createTopic(String topic) {
        createTopic(topic, 1, 1);
    }

    public void createTopic(String topic, int partitions) {
        createTopic(topic, partitions, 1);
    }

    public void createTopic(String topic, int partitions, int replicas) {
        createTopic(topic, partitions, replicas, Map.of());
    }

    public void createTopic(String topic, int partitions, int replicas, Map<String, String> configs) {
        try (Admin admin = createAdminClient()) {
            Server.create(admin, topic, partitions, configs);
        }
    }

    public void deleteTopics(String... topics) {
        try (Admin admin = createAdminClient()) {
            for (String topic : topics) delete(admin, topic);
        }
    }

    public void deleteTopic(String topic) {
        deleteTopics(topic);
    }

    public void deleteAllTopics() {
        deleteTopics(topics(new ListTopicsOptions()).toArray(String[]::new));
    }

    public Set<String> getAllTopicsInCluster() {
        return topics(new ListTopicsOptions().listInternal(true));
    }

    private Set<String> topics(ListTopicsOptions options) {
        try (Admin admin = createAdminClient()) {
            return admin.listTopics(options).names().get();
        } catch (InterruptedException | ExecutionException failure) {
            throw new IllegalStateException(failure);
        }
    }

    public void setGroupStandbyReplicas(String group, int replicas) {
        set(group, "streams.num.standby.replicas", replicas);
    }

    public void setGroupSessionTimeout(String group, int timeoutMs) {
        set(group, "streams.session.timeout.ms", timeoutMs);
    }

    public void setGroupHeartbeatTimeout(String group, int intervalMs) {
        set(group, "streams.heartbeat.interval.ms", intervalMs);
    }

    public void setGroupStreamsInitialRebalanceDelay(String group, int delayMs) {
        set(group, "streams.initial.rebalance.delay.ms", delayMs);
    }

    private void set(String group, String key, int value) {
        var resource = new ConfigResource(ConfigResource.Type.GROUP, group);
        var entry = new ConfigEntry(key, String.valueOf(value));
        try (Admin admin = createAdminClient()) {
            admin.incrementalAlterConfigs(Map.of(resource, Set.of(new AlterConfigOp(entry, OpType.SET)))).all().get();
        } catch (InterruptedException | ExecutionException failure) {
            throw new IllegalStateException(failure);
        }
    }

    private static void delete(Admin admin, String topic) {
        try {
            admin.deleteTopics(Set.of(topic)).all().get();
        } catch (ExecutionException failure) {
            // Some tests delete what they may have created.
            if (!(failure.getCause() instanceof UnknownTopicOrPartitionException)) throw new IllegalStateException(failure);
        } catch (InterruptedException failure) {
            throw new IllegalStateException(failure);
        }
    }

    public Admin createAdminClient() {
        return Admin.create(Map.of("bootstrap.servers", bootstrapServers()));
    }
}
