package ottla.junit;

import java.io.BufferedReader;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * The {@code ottla test-cluster} child process.
 *
 * <p>The process exits and removes its data when its standard input closes. This class holds the
 * only write end of that pipe, so the cluster also stops when the JVM is killed.
 */
final class ClusterProcess {
  private static final int MAX_LOG_LINES = 50;

  private final Process process;
  private final long timeoutMs;
  private final Queue<String> log = new ConcurrentLinkedQueue<>();
  private final Thread logReader;
  private boolean stopped;

  ClusterProcess(List<String> arguments, Duration timeout) {
    String binary = Binary.find();
    List<String> command = new ArrayList<>(List.of(binary, "test-cluster"));
    command.addAll(arguments);
    try {
      process = new ProcessBuilder(command).start();
    } catch (IOException e) {
      throw new OttlaException(
          e.getMessage() + "\nhint: set OTTLA_BINARY to the path of an Ottla binary", e);
    }
    timeoutMs = timeout.toMillis();
    logReader = startThread("ottla-stderr", this::forwardLog);
  }

  /** Returns the first line of standard output, which is empty if the process printed none. */
  String waitUntilReady() {
    FutureTask<String> firstLine =
        new FutureTask<>(process.inputReader(StandardCharsets.UTF_8)::readLine);
    startThread("ottla-stdout", firstLine);
    String line;
    try {
      line = firstLine.get(timeoutMs, TimeUnit.MILLISECONDS);
    } catch (TimeoutException e) {
      throw stopAfter(error("did not start within " + timeoutMs + " ms"));
    } catch (ExecutionException e) {
      throw stopAfter(new OttlaException("cannot read from ottla test-cluster", e.getCause()));
    } catch (InterruptedException e) {
      throw stopAfter(OttlaException.interrupted(e));
    }
    if (line == null) {
      stop();
      return "";
    }
    return line;
  }

  /** Stops the process, and throws unless it exits cleanly. Further calls do nothing. */
  synchronized void stop() {
    if (stopped) {
      return;
    }
    stopped = true;
    try {
      process.getOutputStream().close();
      if (!process.waitFor(timeoutMs, TimeUnit.MILLISECONDS)) {
        process.destroyForcibly().waitFor();
        throw error("did not stop within " + timeoutMs + " ms");
      }
      logReader.join(timeoutMs);
    } catch (IOException e) {
      throw new OttlaException("cannot close the standard input of ottla test-cluster", e);
    } catch (InterruptedException e) {
      throw OttlaException.interrupted(e);
    }
    if (process.exitValue() != 0) {
      throw error("failed with exit status " + process.exitValue());
    }
  }

  /** Stops the process because of a failure, and returns that failure. */
  OttlaException stopAfter(OttlaException failure) {
    try {
      stop();
    } catch (OttlaException e) {
      failure.addSuppressed(e);
    }
    return failure;
  }

  private void forwardLog() {
    try (BufferedReader reader = process.errorReader(StandardCharsets.UTF_8)) {
      for (String line = reader.readLine(); line != null; line = reader.readLine()) {
        System.err.println(line);
        log.add(line);
        if (log.size() > MAX_LOG_LINES) {
          log.remove();
        }
      }
    } catch (IOException e) {
      log.add("cannot read the rest of the log: " + e.getMessage());
    }
  }

  private OttlaException error(String problem) {
    return new OttlaException("ottla test-cluster " + problem + "\n" + String.join("\n", log));
  }

  private static Thread startThread(String name, Runnable task) {
    Thread thread = new Thread(task, name);
    thread.setDaemon(true);
    thread.start();
    return thread;
  }
}
