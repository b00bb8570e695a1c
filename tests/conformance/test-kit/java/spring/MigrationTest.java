package orders;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.ServerSocket;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.admin.Admin;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.junit.jupiter.SpringExtension;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;
import ottla.junit.EmbeddedOttla;
import ottla.junit.OttlaCluster;

/** Tests forms that are common in tests written for {@code @EmbeddedKafka}. */
class MigrationTest {
  @BeforeAll
  static void chooseFreePort() throws IOException {
    try (var socket = new ServerSocket(0)) {
      System.setProperty("free.port", Integer.toString(socket.getLocalPort()));
    }
  }

  private static void assertUsesTheFreePort(OttlaCluster cluster) {
    assertEquals("127.0.0.1:" + System.getProperty("free.port"), cluster.bootstrapServers());
  }

  private static void assertFails(Class<?> testClass, String text) {
    String message = Launch.failureOf(testClass).getMessage();
    assertTrue(message.contains(text), message);
  }

  @Test
  void otherListenersAreRejected() {
    assertFails(TlsListener.class, "@EmbeddedOttla(ports = ");
  }

  @Test
  void conflictingPortsAreRejected() {
    assertFails(ConflictingPorts.class, "conflicts with port 9092");
  }

  @Test
  void springTestsCannotInheritTheClusterOfPlainClasses() {
    assertFails(PlainOuterClass.class, "would start a second cluster");
  }

  @Nested
  @DirtiesContext
  @SpringJUnitConfig(Empty.class)
  @EmbeddedOttla(
      brokerProperties = {
        "listeners=PLAINTEXT://localhost:${free.port}",
        "port=${free.port}",
        "log.dir=target/kafka"
      },
      bootstrapServersProperty = "tutorial.brokers")
  class TutorialForm {
    @Test
    void setsThePortAndSystemProperties(OttlaCluster cluster, EmbeddedKafkaBroker broker) {
      assertUsesTheFreePort(cluster);
      assertEquals(cluster.bootstrapServers(), broker.getBrokersAsString());
      assertEquals(cluster.bootstrapServers(), System.getProperty("tutorial.brokers"));
      assertEquals(cluster.bootstrapServers(), System.getProperty("spring.embedded.kafka.brokers"));
    }
  }

  @Nested
  @DirtiesContext
  @SpringJUnitConfig(Empty.class)
  @EmbeddedOttla(brokerProperties = "port=${free.port}")
  class PortOnly {
    @Test
    void setsThePort(OttlaCluster cluster) {
      assertUsesTheFreePort(cluster);
    }
  }

  @Nested
  @EmbeddedOttla(
      count = 4,
      topics = {"orders", "orders"})
  class WithoutContext {
    @Test
    void providesTheBrokerAndSystemProperties(EmbeddedKafkaBroker broker) throws Exception {
      String servers = broker.getBrokersAsString();
      assertEquals(Set.of("orders"), broker.getTopics());
      assertEquals(servers, System.getProperty("spring.embedded.kafka.brokers"));
      assertEquals(servers, System.getProperty("spring.kafka.bootstrap-servers"));
      try (Admin admin = Admin.create(Map.<String, Object>of("bootstrap.servers", servers))) {
        var topic = admin.describeTopics(List.of("orders")).allTopicNames().get().get("orders");
        assertEquals(4, topic.partitions().get(0).replicas().size());
      }
    }
  }

  @Nested
  @ContextConfiguration(classes = Empty.class)
  @EmbeddedOttla
  class RegisteredExtension {
    @RegisterExtension static final SpringExtension SPRING = new SpringExtension();

    @Value("${spring.kafka.bootstrap-servers}")
    String servers;

    @Test
    void usesTheClusterOfTheContext(OttlaCluster cluster) {
      assertEquals(servers, cluster.bootstrapServers());
    }
  }

  @Configuration(proxyBeanMethods = false)
  static class Empty {}

  @EmbeddedOttla(brokerProperties = "listeners=SSL://localhost:9093")
  static class TlsListener {
    @Test
    void neverRuns() {}
  }

  @EmbeddedOttla(ports = 9092, brokerProperties = "port=9093")
  static class ConflictingPorts {
    @Test
    void neverRuns() {}
  }

  @EmbeddedOttla
  static class PlainOuterClass {
    @Nested
    @SpringJUnitConfig(Empty.class)
    class Inner {
      @Test
      void neverRuns() {}
    }
  }
}
