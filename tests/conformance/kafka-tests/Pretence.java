package org.apache.kafka.common.test.junit;

import java.io.DataInputStream;
import java.io.IOException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.function.Function;
import kafka.network.SocketServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import kafka.server.KafkaConfig;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.MetadataCache;
import org.mockito.Mockito;
import ottla.Server;

/**
 * What Apache Kafka's tests look up in the objects of a broker, asked of the node from outside.
 *
 * <p>Each object answers the few methods that are given and refuses the rest, so that a test which needs more fails
 * and says what it wanted.
 */
final class Pretence {
    private final Admin admin;
    private final Server server;
    private final KafkaBroker broker;
    private final ControllerServer controller;

    Pretence(Admin admin, Server server) {
        this.admin = admin;
        this.server = server;
        Properties complete = new Properties();
        complete.putAll(server.settings());
        // Kafka's own configuration does not do without a quorum.
        if (complete.putIfAbsent("controller.quorum.voters", Server.ID + "@127.0.0.1:1") == null) {
            complete.put("listeners", complete.get("listeners") + ",CONTROLLER://127.0.0.1:0");
            complete.put("controller.listener.names", "CONTROLLER");
        }
        complete.put("advertised.listeners", server.settings().get("listeners"));
        complete.put("listener.security.protocol.map", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT");
        KafkaConfig config = KafkaConfig.fromProps(complete);

        Properties offsetsTopic = new Properties();
        offsetsTopic.putAll(Map.of("cleanup.policy", "compact", "compression.type", "producer"));
        GroupCoordinator groups =
            answering(GroupCoordinator.class, Map.of("groupMetadataTopicConfigs", any -> offsetsTopic));
        MetadataCache cache = answering(MetadataCache.class, Map.of(
            "numPartitions", asked -> partitions((String) asked[0]),
            "getLeaderAndIsr", asked -> leaderAndIsr((String) asked[0], (int) asked[1]),
            "getAliveBrokerNodes", any -> List.copyOf(metadata(List.of()).brokers())));
        broker = answering(KafkaBroker.class, Map.of(
            "socketServer", any -> sockets(config),
            "config", any -> config,
            "metadataCache", any -> cache,
            "groupCoordinator", any -> groups,
            "boundPort", any -> server.port(),
            "isShutdown", any -> server.isDown(),
            "shutdown", any -> {
                server.stop();
                return null;
            },
            "awaitShutdown", any -> null,
            "clusterId", any -> got(admin.describeCluster().clusterId())));
        Controller decisions = answering(
            Controller.class, Map.of("findAllTopicIds", any -> CompletableFuture.completedFuture(topicIds())));
        controller = Mockito.mock(ControllerServer.class);
        Mockito.when(controller.controller()).thenReturn(decisions);
    }

    private SocketServer sockets(KafkaConfig config) {
        SocketServer sockets = Mockito.mock(SocketServer.class);
        Mockito.when(sockets.config()).thenReturn(config);
        Mockito.when(sockets.boundPort(Mockito.any())).thenReturn(server.port());
        return sockets;
    }

    KafkaBroker broker() {
        return broker;
    }

    ControllerServer controller() {
        return controller;
    }

    /** How many partitions a topic has, if this broker knows such a topic. */
    Optional<Integer> partitions(String topic) {
        return known(topic).map(found -> found.partitions().size());
    }

    private Optional<LeaderAndIsr> leaderAndIsr(String topic, int index) {
        return known(topic).stream()
            .flatMap(found -> found.partitions().stream())
            .filter(partition -> partition.partitionIndex() == index)
            .map(partition -> new LeaderAndIsr(partition.leaderId(), partition.isrNodes()))
            .findFirst();
    }

    private Optional<MetadataResponseTopic> known(String topic) {
        return Optional.of(metadata(List.of(topic)).data().topics().find(topic)).filter(found -> found.errorCode() == 0);
    }

    /** Asks this very broker; an admin client asks any. */
    MetadataResponse metadata(List<String> topics) {
        var request = new MetadataRequest.Builder(topics, false).build();
        var header = new RequestHeader(ApiKeys.METADATA, request.version(), "pretence", 0);
        byte[] sent = Utils.toArray(request.serializeWithHeader(header));
        try (Socket socket = new Socket("127.0.0.1", server.port())) {
            socket.getOutputStream().write(ByteBuffer.allocate(4 + sent.length).putInt(sent.length).put(sent).array());
            var input = new DataInputStream(socket.getInputStream());
            return (MetadataResponse) AbstractResponse.parseResponse(ByteBuffer.wrap(input.readNBytes(input.readInt())), header);
        } catch (IOException failure) {
            throw new IllegalStateException(failure);
        }
    }

    private Map<String, Uuid> topicIds() {
        Map<String, Uuid> found = new HashMap<>();
        for (var topic : got(admin.listTopics(new ListTopicsOptions().listInternal(true)).listings())) {
            found.put(topic.name(), topic.topicId());
        }
        return found;
    }

    private static <T> T got(KafkaFuture<T> future) {
        try {
            return future.get();
        } catch (InterruptedException | ExecutionException failure) {
            throw new IllegalStateException(failure);
        }
    }

    private static <T> T answering(Class<T> type, Map<String, Function<Object[], Object>> answers) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (self, method, asked) -> {
            var answer = answers.get(method.getName());
            if (answer != null) return answer.apply(asked);
            return ofEveryObject(self, method, asked);
        }));
    }

    private static Object ofEveryObject(Object self, Method method, Object[] asked) {
        return switch (method.getName()) {
            case "toString" -> "a pretence";
            case "hashCode" -> System.identityHashCode(self);
            case "equals" -> self == asked[0];
            default -> throw new UnsupportedOperationException("a test needs " + method);
        };
    }
}
