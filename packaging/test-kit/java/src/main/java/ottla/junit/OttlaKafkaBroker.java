package ottla.junit;

import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AdminClientConfig;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.common.TopicPartition;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

/** Presents a running cluster as spring-kafka-test's {@link EmbeddedKafkaBroker}. */
final class OttlaKafkaBroker implements EmbeddedKafkaBroker {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  private final AnnotatedCluster started;
  private final EmbeddedOttla annotation;
  private final Set<String> topics = ConcurrentHashMap.newKeySet();
  private volatile int adminTimeoutSeconds = DEFAULT_ADMIN_TIMEOUT;

  OttlaKafkaBroker(AnnotatedCluster started, EmbeddedOttla annotation) {
    this.started = started;
    this.annotation = annotation;
    topics.addAll(started.topics());
  }

  @Override
  public String getBrokersAsString() {
    return started.cluster().bootstrapServers();
  }

  @Override
  public Set<String> getTopics() {
    return Set.copyOf(topics);
  }

  @Override
  public int getPartitionsPerTopic() {
    return annotation.partitions();
  }

  @Override
  public EmbeddedKafkaBroker adminTimeout(int seconds) {
    adminTimeoutSeconds = seconds;
    return this;
  }

  @Override
  public EmbeddedKafkaBroker kafkaPorts(int... ports) {
    throw alreadyStarted("ports");
  }

  @Override
  public EmbeddedKafkaBroker brokerProperties(Map<String, String> properties) {
    throw alreadyStarted("brokerProperties");
  }

  @Override
  public EmbeddedKafkaBroker brokerListProperty(String property) {
    throw alreadyStarted("bootstrapServersProperty");
  }

  @Override
  public void destroy() {
    started.stop();
  }

  @Override
  public void addTopics(String... names) {
    addTopics(newTopics(names));
  }

  @Override
  public void addTopics(NewTopic... newTopics) {
    addTopicsWithResults(newTopics)
        .forEach(
            (name, failure) -> {
              if (failure != null) {
                throw new OttlaException("cannot create topic " + name + ": " + failure, failure);
              }
            });
  }

  @Override
  public Map<String, Exception> addTopicsWithResults(String... names) {
    return addTopicsWithResults(newTopics(names));
  }

  @Override
  public Map<String, Exception> addTopicsWithResults(NewTopic... newTopics) {
    Map<String, Exception> failures = new HashMap<>();
    Map<String, Object> config =
        Map.of(AdminClientConfig.BOOTSTRAP_SERVERS_CONFIG, getBrokersAsString());
    Admin admin = Admin.create(config);
    try {
      admin
          .createTopics(List.of(newTopics))
          .values()
          .forEach((name, result) -> failures.put(name, awaitTopic(name, result)));
    } finally {
      admin.close(Duration.ZERO);
    }
    return failures;
  }

  @Override
  public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer) {
    consumeFromAllEmbeddedTopics(consumer, false);
  }

  @Override
  public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd) {
    consumeFromEmbeddedTopics(consumer, seekToEnd, topics.toArray(String[]::new));
  }

  @Override
  public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, String topic) {
    consumeFromEmbeddedTopics(consumer, false, topic);
  }

  @Override
  public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, boolean seekToEnd, String topic) {
    consumeFromEmbeddedTopics(consumer, seekToEnd, topic);
  }

  @Override
  public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, String... names) {
    consumeFromEmbeddedTopics(consumer, false, names);
  }

  @Override
  public void consumeFromEmbeddedTopics(
      Consumer<?, ?> consumer, boolean seekToEnd, String... names) {
    List<String> unknown = Arrays.stream(names).filter(name -> !topics.contains(name)).toList();
    if (!unknown.isEmpty()) {
      throw new IllegalStateException(
          unknown + " are not embedded topics\nhint: list them in @EmbeddedOttla(topics = ...)");
    }
    List<TopicPartition> assigned = subscribe(consumer, List.of(names));
    if (seekToEnd) {
      consumer.seekToEnd(assigned);
    } else {
      consumer.seekToBeginning(assigned);
    }
    // Seeking is lazy. The positions must be fixed before the test produces more records.
    assigned.forEach(consumer::position);
  }

  /** Subscribes to topics, and returns the first assignment. */
  private List<TopicPartition> subscribe(Consumer<?, ?> consumer, List<String> names) {
    List<List<TopicPartition>> assignments = new CopyOnWriteArrayList<>();
    consumer.subscribe(
        names,
        new ConsumerRebalanceListener() {
          @Override
          public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}

          @Override
          public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            if (!partitions.isEmpty()) {
              assignments.add(List.copyOf(partitions));
            }
          }
        });
    Instant deadline = Instant.now().plusSeconds(annotation.timeoutSeconds());
    while (assignments.isEmpty()) {
      if (Instant.now().isAfter(deadline)) {
        throw new IllegalStateException("the consumer was assigned no partition of " + names);
      }
      consumer.poll(POLL_INTERVAL);
    }
    return assignments.get(0);
  }

  private NewTopic[] newTopics(String... names) {
    return Arrays.stream(names)
        .map(name -> new NewTopic(name, annotation.partitions(), (short) annotation.count()))
        .toArray(NewTopic[]::new);
  }

  /** Waits for a topic's creation, and returns the failure or null. */
  private Exception awaitTopic(String name, Future<Void> result) {
    try {
      result.get(adminTimeoutSeconds, TimeUnit.SECONDS);
      topics.add(name);
      return null;
    } catch (ExecutionException | TimeoutException e) {
      return e;
    } catch (InterruptedException e) {
      throw OttlaException.interrupted(e);
    }
  }

  private static IllegalStateException alreadyStarted(String attribute) {
    return new IllegalStateException(
        "the cluster is already running\nhint: set " + attribute + " in @EmbeddedOttla");
  }
}
