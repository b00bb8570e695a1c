import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Collectors;
import org.apache.kafka.tools.DumpLogSegments;

/** Compares logs with the program behind Apache's kafka-dump-log.sh. */
final class LogDumps {
  private LogDumps() { }

  /**
   * Checks that every replica of a promoted partition has exactly the source's batches. A batch's
   * line includes its offsets, leader epoch, producer and CRC.
   */
  static void compare(Deployment source, Deployment destination, String partition) throws Exception {
    List<String> expected = dump(source.brokers.get(0).data.resolve(partition));
    Judge.expect(expected.stream().anyMatch(line -> line.contains("endTxnMarker: ABORT")),
        "aborted transactions in " + partition);
    for (var broker : destination.brokers) {
      Path directory = broker.data.resolve(partition);
      List<String> actual = dump(directory);
      for (int index = 0; index < Math.min(expected.size(), actual.size()); index++) {
        Judge.equal(expected.get(index), actual.get(index), "line " + index + " of " + directory);
      }
      Judge.equal(expected.size(), actual.size(), "lines of " + directory);
    }
    long batches = expected.stream().filter(line -> line.contains(" crc: ")).count();
    Judge.expect(batches > 0, "CRCs in the dump of " + partition);
    System.out.println("# " + partition + ": " + batches + " equal batches");
  }

  /** Returns a line for each batch and each record, without positions in segment files. */
  private static List<String> dump(Path directory) throws Exception {
    var output = new ByteArrayOutputStream();
    PrintStream original = System.out;
    try (var files = Files.list(directory)) {
      String segments = files.map(Path::toString).filter(name -> name.endsWith(".log")).sorted()
          .collect(Collectors.joining(","));
      System.setOut(new PrintStream(output, true));
      DumpLogSegments.main(new String[] {"--print-data-log", "--files", segments});
    } finally {
      System.setOut(original);
    }
    return output.toString().lines()
        .filter(line -> line.startsWith("baseOffset: ") || line.startsWith("| offset: "))
        .map(line -> line.replaceFirst(" position: \\d+", ""))
        .toList();
  }
}
