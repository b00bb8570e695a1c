import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.function.Predicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Runs the commands of docs/replace-kafka.md, with the addresses of the test's clusters. */
final class Manual {
  private static final Pattern EXAMPLE_ADDRESS = Pattern.compile("[a-z]+-\\d:\\d+");

  private final String page = Files.readString(Path.of("docs/replace-kafka.md"));
  private final Map<String, String> addresses;
  private final Path directory;

  private record Result(int status, String output) { }

  Manual(Deployment source, Deployment destination) throws IOException {
    directory = destination.brokers.get(0).folder;
    addresses = Map.of(
        "kafka-1:9092", source.brokers.get(0).address,
        "kafka-2:9092", source.brokers.get(1).address,
        "kafka-1:9094", source.brokers.get(0).saslAddress,
        "ottla-1:9092", destination.brokers.get(0).address);
  }

  /** Returns the code block with this language in a numbered step of a section. */
  String block(String heading, int step, String language) {
    String section = find("\n## " + heading + "\n(.*?)\n#", page);
    String text = find("\n" + step + "\\. (.*?)(\n\\S|$)", section);
    return find("```" + language + "\n(.*?) *```", text);
  }

  /** Writes a file to the working directory of the commands. */
  void write(String name, String content) throws IOException {
    Files.writeString(directory.resolve(name), withAddresses(content));
  }

  /** Runs shell commands that must succeed, and returns their output. */
  String run(String script) throws Exception {
    Result result = execute(script);
    Judge.equal(0, result.status, "exit status of " + script);
    return result.output;
  }

  /** Repeats shell commands until they succeed with the expected output. */
  void repeat(String script, Predicate<String> isExpected) throws Exception {
    Judge.until("the expected result of " + script, () -> {
      Result result = execute(script);
      if (result.status == 0 && isExpected.test(result.output)) {
        return true;
      }
      // Each attempt starts a process, which competes with the servers.
      Thread.sleep(2000);
      return false;
    });
  }

  private Result execute(String script) throws Exception {
    String function = "ottla() { \"$OTTLA_BINARY\" \"$@\"; }\n";
    Process shell = new ProcessBuilder("sh", "-ec", function + withAddresses(script))
        .directory(directory.toFile()).redirectErrorStream(true).start();
    shell.getOutputStream().close();
    String output = new String(shell.getInputStream().readAllBytes());
    System.out.print("$ " + script.strip() + "\n" + output);
    return new Result(shell.waitFor(), output);
  }

  private String withAddresses(String text) {
    return EXAMPLE_ADDRESS.matcher(text).replaceAll(match -> {
      Judge.expect(addresses.containsKey(match.group()), "a server for " + match.group());
      return addresses.get(match.group());
    });
  }

  private static String find(String pattern, String text) {
    Matcher matcher = Pattern.compile(pattern, Pattern.DOTALL).matcher(text);
    Judge.expect(matcher.find(), "the manual to match " + pattern);
    return matcher.group(1);
  }
}
