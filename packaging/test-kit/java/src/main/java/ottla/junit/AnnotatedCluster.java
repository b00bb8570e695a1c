package ottla.junit;

import java.io.IOException;
import java.io.StringReader;
import java.io.UncheckedIOException;
import java.lang.System.Logger;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A cluster that was started from an {@link EmbeddedOttla} annotation.
 *
 * @param cluster the running cluster
 * @param topics the annotation's distinct topics, with their placeholders resolved
 * @param systemProperties the system properties that hold the cluster's addresses
 */
record AnnotatedCluster(
    OttlaCluster cluster, List<String> topics, AddressProperties systemProperties) {
  static final String BROKERS_PROPERTY = "spring.embedded.kafka.brokers";
  static final String BOOTSTRAP_SERVERS_PROPERTY = "spring.kafka.bootstrap-servers";

  private static final Logger LOGGER = System.getLogger(EmbeddedOttla.class.getName());
  private static final Pattern PORT = Pattern.compile("(\\d{1,5})");
  private static final Pattern LOOPBACK_LISTENER =
      Pattern.compile("(?i)PLAINTEXT://(?:localhost|127\\.0\\.0\\.1):(\\d{1,5})");
  private static final String PORTS_HINT =
      "\nhint: remove this broker property, and use @EmbeddedOttla(ports = ...)";

  /** Starts a cluster. The resolver replaces the placeholders in topics and settings. */
  static AnnotatedCluster start(EmbeddedOttla annotation, UnaryOperator<String> resolver) {
    Properties settings = settings(annotation, resolver);
    int[] ports = Arrays.copyOf(annotation.ports(), Math.max(1, annotation.ports().length));
    ports[0] = takePort(settings, "listeners", LOOPBACK_LISTENER, ports[0]);
    ports[0] = takePort(settings, "advertised.listeners", LOOPBACK_LISTENER, ports[0]);
    ports[0] = takePort(settings, "port", PORT, ports[0]);
    for (String name : List.of("log.dir", "log.dirs")) {
      if (settings.remove(name) != null) {
        LOGGER.log(
            Logger.Level.WARNING,
            "@EmbeddedOttla ignores {0}, because the cluster uses a temporary directory",
            name);
      }
    }

    OttlaCluster.Builder builder =
        OttlaCluster.builder()
            .nodes(annotation.count())
            .ports(ports)
            .services(annotation.services())
            .timeout(Duration.ofSeconds(annotation.timeoutSeconds()));
    List<String> topics = Arrays.stream(annotation.topics()).map(resolver).distinct().toList();
    topics.forEach(topic -> builder.topic(topic, annotation.partitions()));
    for (String name : settings.stringPropertyNames()) {
      builder.setting(name, settings.getProperty(name));
    }
    OttlaCluster cluster = builder.start();

    String property = annotation.bootstrapServersProperty();
    List<String> names =
        List.of(BROKERS_PROPERTY, property.isEmpty() ? BOOTSTRAP_SERVERS_PROPERTY : property);
    return new AnnotatedCluster(
        cluster, topics, AddressProperties.set(names, cluster.bootstrapServers()));
  }

  /** Restores the system properties and stops the cluster. Further calls do nothing. */
  void stop() {
    systemProperties.restore();
    cluster.close();
  }

  private static Properties settings(EmbeddedOttla annotation, UnaryOperator<String> resolver) {
    Properties settings = new Properties();
    settings.setProperty("num.partitions", Integer.toString(annotation.partitions()));
    // Spring gives the annotation's topics a replica on every node.
    settings.setProperty("default.replication.factor", Integer.toString(annotation.count()));
    for (String line : annotation.brokerProperties()) {
      try {
        settings.load(new StringReader(resolver.apply(line)));
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
    return settings;
  }

  /**
   * Removes a setting that selects the port of node 1, and returns that port. If the setting is
   * absent, the result is {@code current}. Port 0 stands for any free port.
   */
  private static int takePort(Properties settings, String name, Pattern form, int current) {
    String value = (String) settings.remove(name);
    if (value == null) {
      return current;
    }
    Matcher matcher = form.matcher(value.strip());
    if (!matcher.matches()) {
      throw new OttlaException(
          name + "=" + value + " does not select one plaintext port on localhost" + PORTS_HINT);
    }
    int port = Integer.parseInt(matcher.group(1));
    if (port != 0 && current != 0 && port != current) {
      throw new OttlaException(name + "=" + value + " conflicts with port " + current + PORTS_HINT);
    }
    return port == 0 ? current : port;
  }
}
