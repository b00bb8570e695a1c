package ottla.junit;

import java.io.IOException;
import java.io.StringReader;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import java.util.function.UnaryOperator;

/**
 * A cluster that was started from an {@link EmbeddedOttla} annotation.
 *
 * @param cluster the running cluster
 * @param topics the annotation's topics, with their placeholders resolved
 */
record AnnotatedCluster(OttlaCluster cluster, List<String> topics) {
  /** Starts a cluster. The resolver replaces the placeholders in topics and settings. */
  static AnnotatedCluster start(EmbeddedOttla annotation, UnaryOperator<String> resolver) {
    OttlaCluster.Builder builder =
        OttlaCluster.builder()
            .nodes(annotation.count())
            .ports(annotation.ports())
            .services(annotation.services())
            .timeout(Duration.ofSeconds(annotation.timeoutSeconds()));
    List<String> topics = Arrays.stream(annotation.topics()).map(resolver).toList();
    topics.forEach(topic -> builder.topic(topic, annotation.partitions()));

    Properties settings = new Properties();
    settings.setProperty("num.partitions", Integer.toString(annotation.partitions()));
    for (String line : annotation.brokerProperties()) {
      try {
        settings.load(new StringReader(resolver.apply(line)));
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
    for (String name : settings.stringPropertyNames()) {
      builder.setting(name, settings.getProperty(name));
    }
    return new AnnotatedCluster(builder.start(), topics);
  }
}
