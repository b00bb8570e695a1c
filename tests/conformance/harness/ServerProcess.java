package ottla;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.BindException;
import java.net.DatagramSocket;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;

/**
 * An Ottla or Apache Kafka process with a temporary directory, a port and one log per launch.
 * Subclasses write the configuration. The suites use different jars, so this class needs none.
 */
public abstract class ServerProcess {
  private static final int TAIL_LINES = 30;

  // Ports below the ephemeral range, which the kernel never assigns by itself. The blocks must
  // match tests/harness/src/address.rs.
  private static final int PORTS_START = 20_000;
  private static final int PORTS_END = 29_984;
  private static final int BLOCK_SIZE = 64;

  /** Keeps the claims reachable, because the garbage collector closes an unreachable socket. */
  private static final List<DatagramSocket> CLAIMS = new ArrayList<>();
  private static int nextPort;
  private static int blockEnd;

  public String classpath = System.getenv("OTTLA_KAFKA_CLASSPATH");
  public final Path folder;
  protected String mainClass = "kafka.Kafka";
  protected final Path properties;
  protected final int port = freePort();
  private final int startupSeconds;
  private final int shutdownSeconds;
  private final List<Path> logs = new ArrayList<>();
  private volatile Process process;

  /** The program to run. Apache Kafka is loaded from {@link #classpath}. */
  public enum Kind { KAFKA, OTTLA }

  /** A condition that may throw a checked exception. */
  public interface Condition<E extends Exception> {
    /** Evaluates the condition once. */
    boolean holds() throws E;
  }

  /** Creates the temporary directory, but does not start a process. */
  protected ServerProcess(String name, int startupSeconds, int shutdownSeconds) {
    this.startupSeconds = startupSeconds;
    this.shutdownSeconds = shutdownSeconds;
    try {
      folder = Files.createTempDirectory(name + "-");
    } catch (IOException failure) {
      throw new UncheckedIOException(failure);
    }
    properties = folder.resolve("server.properties");
  }

  /** Formats the log directory with {@code ottla storage format}. */
  protected void formatWithOttla(String clusterId, String... options) {
    launch("format", List.of(System.getenv("OTTLA_BINARY"), "storage", "format",
        "--cluster-id", clusterId, "--config", properties.toString()), options);
    until(startupSeconds, folder + " to be formatted", this::isDown);
    if (process.exitValue() != 0) {
      throw new AssertionError("cannot format " + folder + ":\n" + log());
    }
  }

  /** Starts the server with {@code name=value} overrides, and waits until it listens. */
  public void start(Kind kind, String... overrides) {
    List<String> command = new ArrayList<>(kind == Kind.OTTLA
        ? List.of(System.getenv("OTTLA_BINARY"), "start")
        : List.of("java", "-Xmx400m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classpath, mainClass));
    command.add(properties.toString());
    List.of(overrides).forEach(setting -> command.addAll(List.of("--override", setting)));
    launch(kind.name().toLowerCase(), command);
    until(startupSeconds, "the server in " + folder + " to listen", () -> {
      if (isDown()) {
        throw new AssertionError("the server in " + folder + " exited:\n" + log());
      }
      try (Socket socket = new Socket()) {
        socket.connect(new InetSocketAddress("127.0.0.1", port), 500);
        return true;
      } catch (IOException refused) {
        return false;
      }
    });
  }

  public boolean isDown() {
    return process == null || !process.isAlive();
  }

  /** Sends SIGTERM and waits for the exit. The server can be launched again. */
  public void stop() {
    process.destroy();
    until(shutdownSeconds, "the server in " + folder + " to exit after SIGTERM", this::isDown);
  }

  /** Sends SIGKILL and waits for the exit. */
  public void kill() {
    process.destroyForcibly().onExit().join();
  }

  /** Kills the process, and either deletes the directory or keeps it for inspection. */
  public void close(boolean keep) {
    if (!isDown()) {
      kill();
    }
    if (keep) {
      System.out.println("# kept: " + folder);
      return;
    }
    logs.clear();
    try (var files = Files.walk(folder)) {
      files.sorted(Comparator.reverseOrder()).forEach(file -> file.toFile().delete());
    } catch (IOException ignored) {
      // An earlier call may have deleted the directory.
    }
  }

  /** Returns the log lines of all launches that contain the text, prefixed with the file name. */
  public List<String> logLines(String text) {
    List<String> found = new ArrayList<>();
    for (Path log : logs) {
      try (var lines = Files.lines(log)) {
        lines.filter(line -> line.contains(text))
            .forEach(line -> found.add(log.getFileName() + ": " + line));
      } catch (IOException failure) {
        throw new UncheckedIOException(failure);
      }
    }
    return found;
  }

  /** Returns the last log lines. */
  public String log() {
    List<String> lines = logLines("");
    return String.join("\n", lines.subList(Math.max(0, lines.size() - TAIL_LINES), lines.size()));
  }

  /**
   * Returns a free TCP port on 127.0.0.1 that no other test takes, even while its server is down.
   * No port is returned twice.
   */
  protected static synchronized int freePort() {
    while (true) {
      if (nextPort == blockEnd) {
        int start = claimBlock();
        nextPort = start + 1;
        blockEnd = start + BLOCK_SIZE - 1;
      }
      // The probe does not listen, so a child process that inherits it cannot block the port.
      try (Socket probe = new Socket()) {
        probe.setReuseAddress(true);
        probe.bind(new InetSocketAddress("127.0.0.1", nextPort++));
        return probe.getLocalPort();
      } catch (BindException taken) {
        // A program that does not claim its ports is using this port.
      } catch (IOException failure) {
        throw new UncheckedIOException(failure);
      }
    }
  }

  /** Polls until the condition holds. An exception from the condition ends the wait. */
  public static <E extends Exception> void until(int seconds, String what, Condition<E> condition)
      throws E {
    long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(seconds);
    while (!condition.holds()) {
      if (System.nanoTime() > deadline) {
        throw new AssertionError("expected within " + seconds + " s: " + what);
      }
      try {
        Thread.sleep(10);
      } catch (InterruptedException interrupted) {
        throw new IllegalStateException(interrupted);
      }
    }
  }

  /** Claims a block until the JVM exits by binding its first UDP port, and returns that port. */
  private static int claimBlock() {
    int count = (PORTS_END - PORTS_START) / BLOCK_SIZE;
    int skipped = ThreadLocalRandom.current().nextInt(count);
    for (int index = 0; index < count; index++) {
      int start = PORTS_START + (skipped + index) % count * BLOCK_SIZE;
      try {
        CLAIMS.add(new DatagramSocket(new InetSocketAddress("127.0.0.1", start)));
        return start;
      } catch (BindException claimed) {
        // The block already has an owner.
      } catch (IOException failure) {
        throw new UncheckedIOException(failure);
      }
    }
    throw new IllegalStateException("all blocks of test ports are claimed");
  }

  private void launch(String name, List<String> command, String... options) {
    Path log = folder.resolve("server-" + logs.size() + "-" + name + ".log");
    var builder = new ProcessBuilder(new ArrayList<>(command)).directory(folder.toFile());
    builder.command().addAll(List.of(options));
    try {
      process = builder.redirectErrorStream(true).redirectOutput(log.toFile()).start();
    } catch (IOException failure) {
      throw new UncheckedIOException(failure);
    }
    logs.add(log);
    // A failed or interrupted test must not leave a server running.
    Runtime.getRuntime().addShutdownHook(new Thread(process::destroyForcibly));
  }
}
