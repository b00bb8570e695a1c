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
 * parameter. The attributes follow Spring's {@code @EmbeddedKafka}.
 *
 * <p>Without Spring, the cluster starts before the class's first test and stops after its last.
 *
 * <p>In a Spring test, the cluster belongs to the application context, so classes that share a
 * cached context also share the cluster. The properties {@code spring.kafka.bootstrap-servers} and
 * {@code spring.embedded.kafka.brokers} hold the cluster's addresses. The context has the bean
 * {@code ottlaCluster} and, if spring-kafka-test is on the class path, the {@code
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

  /** Broker settings for every node, each in the form {@code name=value}. */
  String[] brokerProperties() default {};

  /**
   * The name of an additional property that receives the cluster's addresses. It is a property of
   * the environment in a Spring test, and otherwise a system property.
   */
  String bootstrapServersProperty() default "";

  /** The services to start next to the brokers. */
  Service[] services() default {};

  /** The limit for startup, for shutdown and for each control request. */
  int timeoutSeconds() default 60;
}
