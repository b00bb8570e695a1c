package ottla;

import java.io.IOException;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.errors.TopicExistsException;

/** A node of Ottla, as a process with a folder of its own. */
public final class Server {
    /** Id of a node that is by itself, and of the first broker of a cluster. */
    public static final int ID = 0;
    private static final int CONTROLLER_ID = 3000;
    private static final String CLUSTER_ID = "anVkZ2VkLWJ5LWthZmthIQ";
    private static final long PATIENCE_NS = 40_000_000_000L;

    private final Path folder;
    private final int port;
    private final Properties settings = new Properties();
    private Process process;

    private Server(int id, String roles, String listener) {
        try (ServerSocket free = new ServerSocket(0)) {
            folder = Files.createTempDirectory("ottla-judged-");
            port = free.getLocalPort();
        } catch (IOException failure) {
            throw new IllegalStateException(failure);
        }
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
        run("storage", "format", "--cluster-id", CLUSTER_ID, "--config");
        until("the node is formatted", this::isDown);
        if (process.exitValue() != 0) throw new IllegalStateException("cannot format a node: " + log());
    }

    private void store() {
        try (var file = Files.newBufferedWriter(folder.resolve("server.properties"))) {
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

    /** Starts the binary with these words, and the file of settings behind them. */
    private void run(String... words) {
        var command = new ProcessBuilder(System.getenv("OTTLA_BINARY"));
        command.command().addAll(List.of(words));
        command.command().add(folder.resolve("server.properties").toString());
        command.redirectErrorStream(true);
        command.redirectOutput(ProcessBuilder.Redirect.appendTo(folder.resolve("log").toFile()));
        try {
            process = command.start();
        } catch (IOException failure) {
            throw new IllegalStateException(failure);
        }
    }

    /** Returns when it listens. */
    public void start() {
        run("start");
        until("the node listens", () -> {
            if (isDown()) throw new IllegalStateException("the node ended: " + log());
            try (Socket socket = new Socket("127.0.0.1", port)) {
                return socket.isConnected();
            } catch (IOException refused) {
                return false;
            }
        });
    }

    /** Stops it in order; it can start again. */
    public void stop() {
        process.destroy();
        until("the node has ended", this::isDown);
    }

    /** Kills it, and removes what it has left. */
    public void remove() {
        if (process != null) process.destroyForcibly();
        until("the node is gone", this::isDown);
        try (var files = Files.walk(folder)) {
            files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
        } catch (IOException left) {
            // What cannot be removed lies in a temporary folder and harms nobody.
        }
    }

    public boolean isDown() {
        return process == null || !process.isAlive();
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

    /** The end of what it has printed. */
    public String log() {
        try {
            String text = Files.readString(folder.resolve("log"));
            return text.substring(Math.max(0, text.length() - 2000));
        } catch (IOException missing) {
            return "";
        }
    }

    /** Waits for a condition. */
    public static void until(String what, BooleanSupplier condition) {
        long deadline = System.nanoTime() + PATIENCE_NS;
        while (!condition.getAsBoolean()) {
            if (System.nanoTime() > deadline) throw new AssertionError("expected within 40 s: " + what);
            try {
                Thread.sleep(10);
            } catch (InterruptedException interrupted) {
                throw new IllegalStateException(interrupted);
            }
        }
    }
}
