package ottla.junit;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Runs a cluster for a test class. Constructors and methods can take an {@link OttlaCluster}
 * parameter or, with spring-kafka-test 3.1 or later, an {@code EmbeddedKafkaBroker} parameter. The
 * attributes follow Spring's {@code @EmbeddedKafka}.
 *
 * <p>Without Spring, the cluster starts before the class's first test and stops after its last.
 *
 * <p>In a Spring test, the cluster belongs to the application context, so classes that share a
 * cached context also share the cluster. The properties {@code spring.kafka.bootstrap-servers} and
 * {@code spring.embedded.kafka.brokers} hold the cluster's addresses. The context has the bean
 * {@code ottlaCluster} and, with spring-kafka-test 3.1 or later, the {@code
 * EmbeddedKafkaBroker} bean {@code embeddedKafka}. Property placeholders are resolved in {@link
 * #topics()} and {@link #brokerProperties()}.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
@ExtendWith(OttlaExtension.class)
public @interface EmbeddedOttla {
  /** The number of nodes. Node IDs start at 1. */
  int count() default 1;

  /** The partition count of {@link #topics()}, and the default for {@code num.partitions}. */
  int partitions() default 2;

  /** The topics to create. */
  String[] topics() default {};

  /** The ports of the first nodes. The other nodes, and nodes with port 0, use free ports. */
  int[] ports() default {};

  /**
   * Broker settings for every node, each in the form {@code name=value}. A {@code port}, or one
   * plaintext listener on localhost, sets the port of node 1. Log directories are ignored.
   */
  String[] brokerProperties() default {};

  /**
   * The system property that holds the cluster's addresses while it runs, in addition to {@code
   * spring.embedded.kafka.brokers}. A Spring test also has this property in its environment.
   */
  String bootstrapServersProperty() default "spring.kafka.bootstrap-servers";

  /** The services to start next to the brokers. */
  Service[] services() default {};

  /** The limit for startup, for shutdown and for each control request. */
  int timeoutSeconds() default 60;
}
