package ottla;

import java.io.IOException;
import java.nio.file.Files;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.errors.TopicExistsException;

/** A node of Ottla, as a process with a folder of its own. */
public final class Server extends ServerProcess {
    /** Id of a node that is by itself, and of the first broker of a cluster. */
    public static final int ID = 0;
    private static final int CONTROLLER_ID = 3000;
    private static final String CLUSTER_ID = "anVkZ2VkLWJ5LWthZmthIQ";
    private static final int TIMEOUT_SECONDS = 40;

    private final Properties settings = new Properties();

    private Server(int id, String roles, String listener) {
        super("ottla-judged", TIMEOUT_SECONDS, TIMEOUT_SECONDS);
        settings.put("process.roles", roles);
        settings.put("node.id", String.valueOf(id));
        settings.put("listeners", listener + "://" + bootstrap());
        settings.put("log.dirs", folder.resolve("data").toString());
        // Tests that are interrupted leave no node behind.
        Runtime.getRuntime().addShutdownHook(new Thread(this::remove));
    }

    /** A node that is broker and controller. Each of the settings counts that does not say who or where the node is. */
    public static Server alone(Properties given) {
        Server server = new Server(ID, "broker,controller", "PLAINTEXT");
        given.forEach((name, value) -> server.settings.put(name, isCopies((String) name) ? "1" : String.valueOf(value)));
        server.store();
        return server;
    }

    /** The only controller of a cluster. */
    public static Server controller(Properties given) {
        Server server = new Server(CONTROLLER_ID, "controller", "CONTROLLER");
        server.join(server, given);
        return server;
    }

    /** A broker of a cluster. */
    public static Server broker(int id, Server controller, Properties given) {
        Server server = new Server(id, "broker", "PLAINTEXT");
        server.join(controller, given);
        return server;
    }

    private void join(Server controller, Properties given) {
        settings.put("controller.listener.names", "CONTROLLER");
        settings.put("controller.quorum.voters", CONTROLLER_ID + "@" + controller.bootstrap());
        settings.put("listener.security.protocol.map", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT");
        settings.putAll(given);
        store();
        formatWithOttla(CLUSTER_ID);
    }

    private void store() {
        try (var file = Files.newBufferedWriter(properties)) {
            settings.store(file, null);
        } catch (IOException failure) {
            throw new IllegalStateException(failure);
        }
    }

    /** A test that wants several brokers gets one, and its topics one replica. */
    private static boolean isCopies(String name) {
        return name.endsWith("replication.factor") || name.endsWith("min.isr") || name.equals("min.insync.replicas");
    }

    public Properties settings() {
        return settings;
    }

    public int port() {
        return port;
    }

    public String bootstrap() {
        return "127.0.0.1:" + port;
    }

    /** Returns when it listens. */
    public void start() {
        start(Kind.OTTLA);
    }

    /** Kills it, and removes what it has left. */
    public void remove() {
        close(false);
    }

    /** Creates a topic of one replica. Some tests ask for one that they or their clients have had created before. */
    public static void create(Admin admin, String topic, int partitions, Map<String, String> configs) {
        try {
            admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 1).configs(configs))).all().get();
        } catch (ExecutionException failure) {
            if (!(failure.getCause() instanceof TopicExistsException)) throw new IllegalStateException(failure);
        } catch (InterruptedException failure) {
            throw new IllegalStateException(failure);
        }
    }

    /** Waits for a condition. */
    public static void until(String what, BooleanSupplier condition) {
        until(TIMEOUT_SECONDS, what, condition::getAsBoolean);
    }
}
