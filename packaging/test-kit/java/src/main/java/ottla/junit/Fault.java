package ottla.junit;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;

/**
 * An immutable description of a failure and the requests that it applies to. Pass it to {@link
 * OttlaCluster#addFault}.
 *
 * <p>A request must match every condition that is set. By default, a fault affects one request.
 *
 * <pre>{@code
 * Fault.loseResponse().api("Produce").topic("orders").count(2)
 * }</pre>
 */
public final class Fault {
  private final Map<String, Object> fields;

  private Fault(Map<String, Object> fields) {
    this.fields = Map.copyOf(fields);
  }

  /** Responds with an error such as {@code NOT_ENOUGH_REPLICAS}, without handling the request. */
  public static Fault error(String name) {
    return new Fault(Map.of("action", "error", "error", name));
  }

  /** Delays the response. */
  public static Fault delay(Duration delay) {
    return new Fault(Map.of("action", "delay", "ms", delay.toMillis()));
  }

  /** Closes the connection without handling the request. */
  public static Fault disconnect() {
    return new Fault(Map.of("action", "disconnect"));
  }

  /** Handles the request, and then closes the connection instead of responding. */
  public static Fault loseResponse() {
    return new Fault(Map.of("action", "lose-response"));
  }

  /** Matches requests of one API, such as {@code Produce}. */
  public Fault api(String name) {
    return with("api", name);
  }

  /** Matches requests for a topic. */
  public Fault topic(String name) {
    return with("topic", name);
  }

  /** Matches requests for a partition. */
  public Fault partition(int partition) {
    return with("partition", partition);
  }

  /** Matches requests for a group. */
  public Fault group(String groupId) {
    return with("group", groupId);
  }

  /** Matches requests from clients with this {@code client.id}. */
  public Fault clientId(String clientId) {
    return with("client_id", clientId);
  }

  /** Matches requests that one node receives. */
  public Fault node(int nodeId) {
    return with("node", nodeId);
  }

  /** Sets the number of requests to affect. */
  public Fault count(int requests) {
    return with("count", requests);
  }

  /** Affects every matching request until the fault is removed. */
  public Fault untilRemoved() {
    return count(-1);
  }

  Map<String, Object> fields() {
    return fields;
  }

  private Fault with(String name, Object value) {
    Map<String, Object> changed = new HashMap<>(fields);
    changed.put(name, value);
    return new Fault(changed);
  }
}
