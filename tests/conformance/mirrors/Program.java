import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;

/** A child process that writes its output to a file, and is killed when the suite exits. */
final class Program {
  private final Path log;
  private final Process process;

  Program(Path directory, String... command) throws IOException {
    log = Files.createTempFile(directory, Path.of(command[0]).getFileName() + "-", ".log");
    process = new ProcessBuilder(command).directory(directory.toFile())
        .redirectErrorStream(true).redirectOutput(log.toFile()).start();
    process.getOutputStream().close();
    Runtime.getRuntime().addShutdownHook(new Thread(process::destroyForcibly));
  }

  /** Runs a command that must succeed, and returns its output. */
  static String run(Path directory, String... command) throws Exception {
    var program = new Program(directory, command);
    program.awaitExit();
    String output = Files.readString(program.log);
    Judge.expect(program.process.exitValue() == 0, String.join(" ", command) + " to succeed:\n" + output);
    return output;
  }

  void awaitListener(int port) throws Exception {
    Judge.until("the process of " + log + " to listen", () -> {
      if (!process.isAlive()) {
        throw new AssertionError("the process of " + log + " exited:\n" + Files.readString(log));
      }
      try {
        new Socket("127.0.0.1", port).close();
        return true;
      } catch (IOException refused) {
        return false;
      }
    });
  }

  /** Sends SIGTERM and waits for the exit. */
  void stop() throws Exception {
    process.destroy();
    awaitExit();
  }

  private void awaitExit() throws Exception {
    Judge.until(300, "the process of " + log + " to exit", () -> !process.isAlive());
  }
}
