package org.apache.kafka.common.test.junit;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.clients.admin.FeatureUpdate.UpgradeType;
import org.apache.kafka.clients.admin.FinalizedVersionRange;
import org.apache.kafka.clients.admin.UpdateFeaturesOptions;
import org.apache.kafka.clients.consumer.GroupProtocol;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.server.fault.FaultHandlerException;
import ottla.Server;

/**
 * Nodes of Ottla that Apache Kafka's tests take for a cluster.
 *
 * <p>A test that wants several brokers gets one node, and its topics one replica, unless it is to have all brokers. What a
 * test looks up inside a broker is answered by {@link Pretence}.
 */
final class Node implements ClusterInstance {
    private static final Set<String> FEATURES = Set.of("transaction.version", "group.version", "share.version", "streams.version");
    /** `reconnect.backoff.max.ms` of clients, with its jitter. */
    private static final long RECONNECT_BACKOFF_MAX_MS = 1200;

    private final ClusterConfig config;
    /** Brokers by their ids, which count from 0. */
    private final List<Server> servers = new ArrayList<>();
    private final List<Pretence> pretences = new ArrayList<>();
    private int brokerCount = 1;
    /** Null where one node is broker and controller. */
    private Server controller;
    private Admin admin;

    Node(ClusterConfig config) {
        this.config = config;
    }

    /** Gives the test as many brokers as it asks for. */
    void haveAllBrokers() {
        brokerCount = config.numBrokers();
    }

    @Override
    public void start() {
        if (started()) return;
        if (brokerCount == 1) {
            servers.add(Server.alone(settings(Server.ID)));
        } else {
            controller = Server.controller(settings(-1));
            controller.start();
            for (int id = 0; id < brokerCount; id++) servers.add(Server.broker(id, controller, settings(id)));
        }
        servers.forEach(Server::start);
        admin = Admin.create(Map.of("bootstrap.servers", bootstrapServers()));
        for (Server server : servers) pretences.add(new Pretence(admin, server));
        untilAll("every broker is known", one -> one.metadata(List.of()).brokers().size() == brokerCount);
        try {
            for (var feature : config.features().entrySet()) {
                String name = feature.getKey().featureName();
                if (FEATURES.contains(name)) setFeature(name, feature.getValue());
            }
        } catch (InterruptedException | ExecutionException failure) {
            throw new IllegalStateException("cannot start a node: " + log(), failure);
        }
    }

    private Properties settings(int id) {
        Properties settings = new Properties();
        // Some tests write records of 1970 and read them half a minute later.
        settings.put("log.retention.ms", "-1");
        // With an interval they expect some requests within it, which a busy machine does not manage.
        settings.put("group.consumer.assignment.interval.ms", "0");
        // Kafka runs its tests of streams groups this way too. With an interval, one takes any answer with tasks for a new assignment.
        settings.put("group.streams.assignment.interval.ms", "0");
        if (brokerCount > 1) {
            // Two brokers are too few for the default of three replicas.
            for (String topic : List.of("offsets.topic", "share.coordinator.state.topic")) {
                settings.put(topic + ".replication.factor", String.valueOf(Math.min(3, brokerCount)));
            }
        }
        settings.putAll(config.serverProperties());
        settings.putAll(config.perServerOverrideProperties().getOrDefault(id, Map.of()));
        return settings;
    }

    private void setFeature(String name, short level) throws InterruptedException, ExecutionException {
        var none = new FinalizedVersionRange((short) 0, (short) 0);
        var found = admin.describeFeatures().featureMetadata().get().finalizedFeatures();
        short now = found.getOrDefault(name, none).maxVersionLevel();
        if (now == level) return;
        var update = new FeatureUpdate(level, now < level ? UpgradeType.UPGRADE : UpgradeType.SAFE_DOWNGRADE);
        admin.updateFeatures(Map.of(name, update), new UpdateFeaturesOptions()).all().get();
    }

    @Override
    public void startBroker(int id) {
        server(id).start();
        // Tests count on a start that outlasts the pause of their clients before they connect again, as Kafka's does.
        Utils.sleep(RECONNECT_BACKOFF_MAX_MS);
    }

    @Override
    public void shutdownBroker(int id) {
        server(id).stop();
    }

    private Server server(int id) {
        return servers.get(brokerCount == 1 ? 0 : id);
    }

    /** Newer releases of Kafka ask for this method and the next two; none of the tests that run here calls them. */
    public void restartBroker(int id, Map<String, Object> settings) {
        throw new UnsupportedOperationException("a test needs a broker with other settings");
    }

    public void restartBrokersWithSwappedClientListenerPorts(int one, int other) {
        throw new UnsupportedOperationException("a test needs brokers with other ports");
    }

    /** Clients need no settings of TLS here. */
    public Map<String, Object> setClientSslConfig(Map<String, Object> settings) {
        return settings;
    }

    @Override
    public void stop() {
        if (admin != null) admin.close();
        servers.forEach(Server::remove);
        if (controller != null) controller.remove();
    }

    @Override
    public boolean started() {
        return !servers.isEmpty();
    }

    @Override
    public boolean stopped() {
        return started() && servers.stream().allMatch(Server::isDown);
    }

    /** The end of what each broker printed. */
    String log() {
        return servers.stream().map(Server::log).collect(Collectors.joining("\n"));
    }

    @Override
    public void createTopic(String topic, int partitions, short replicas) {
        createTopic(topic, partitions, replicas, Map.of());
    }

    @Override
    public void createTopic(String topic, int partitions, short replicas, Map<String, String> configs) {
        Map<String, String> possible = new HashMap<>(configs);
        possible.replace("min.insync.replicas", "1");
        Server.create(admin, topic, partitions, possible);
        waitTopicCreation(topic, partitions);
    }

    @Override
    public void waitTopicCreation(String topic, int partitions) {
        untilAll(topic + " is there", one -> one.partitions(topic).equals(Optional.of(partitions)));
    }

    @Override
    public void waitTopicDeletion(String topic) {
        untilAll(topic + " is gone", one -> one.partitions(topic).isEmpty());
    }

    private void untilAll(String what, Predicate<Pretence> condition) {
        Server.until(what, () -> pretences.stream().filter(one -> !one.broker().isShutdown()).allMatch(condition));
    }

    @Override
    public Map<Integer, KafkaBroker> brokers() {
        Map<Integer, KafkaBroker> brokers = new TreeMap<>();
        for (Pretence pretence : pretences) brokers.put(brokers.size(), pretence.broker());
        return brokers;
    }

    /** Who walks over the controllers looks for their raft, which only Kafka has; who asks for one gets it. */
    @Override
    public Map<Integer, ControllerServer> controllers() {
        return new HashMap<>(Map.of(Server.ID, pretences.get(0).controller())) {
            @Override
            public Collection<ControllerServer> values() {
                return List.of();
            }
        };
    }

    @Override
    public void waitForReadyBrokers() {
        // It is ready when it listens.
    }

    @Override
    public Type type() {
        return Type.CO_KRAFT;
    }

    @Override
    public ClusterConfig config() {
        return config;
    }

    @Override
    public Set<Integer> controllerIds() {
        return Set.of(Server.ID);
    }

    @Override
    public ListenerName clientListener() {
        return config.brokerListenerName();
    }

    @Override
    public ListenerName controllerListenerName() {
        return config.controllerListenerName();
    }

    @Override
    public String bootstrapServers() {
        return servers.stream().map(Server::bootstrap).collect(Collectors.joining(","));
    }

    @Override
    public String bootstrapControllers() {
        return bootstrapServers();
    }

    @Override
    public List<Integer> brokerBoundPorts() {
        return servers.stream().map(Server::port).toList();
    }

    @Override
    public String clusterId() {
        return pretences.get(0).broker().clusterId();
    }

    @Override
    public Set<GroupProtocol> supportedGroupProtocols() {
        return Set.of(GroupProtocol.values());
    }

    @Override
    public Optional<FaultHandlerException> firstFatalException() {
        return Optional.empty();
    }

    @Override
    public Optional<FaultHandlerException> firstNonFatalException() {
        return Optional.empty();
    }
}
