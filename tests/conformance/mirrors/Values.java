import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** A topic's values by partition, in the order in which a client wrote or read them. */
final class Values {
  private final Map<Integer, List<String>> partitions = new TreeMap<>();

  synchronized void add(int partition, String value) {
    partitions.computeIfAbsent(partition, unused -> new ArrayList<>()).add(value);
  }

  synchronized int size() {
    return partitions.values().stream().mapToInt(List::size).sum();
  }

  synchronized Map<Integer, List<String>> snapshot() {
    Map<Integer, List<String>> copy = new TreeMap<>();
    partitions.forEach((partition, values) -> copy.put(partition, List.copyOf(values)));
    return copy;
  }

  /** Returns whether each partition has all expected values. Fails if any value differs. */
  synchronized boolean hasReached(Map<Integer, List<String>> expected, String reader) {
    boolean isComplete = true;
    for (var entry : expected.entrySet()) {
      List<String> values = partitions.getOrDefault(entry.getKey(), List.of());
      int common = Math.min(values.size(), entry.getValue().size());
      Judge.equal(entry.getValue().subList(0, common), values.subList(0, common),
          "values that " + reader + " read from partition " + entry.getKey());
      isComplete &= common == entry.getValue().size();
    }
    return isComplete;
  }
}
