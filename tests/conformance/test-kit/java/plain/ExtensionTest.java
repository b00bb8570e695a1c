package orders;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.config.ConfigResource;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import ottla.junit.EmbeddedOttla;
import ottla.junit.OttlaCluster;
import ottla.junit.OttlaException;

/** Tests the annotation without Spring. */
@EmbeddedOttla(
    count = 2,
    ports = {0, 0},
    topics = "orders",
    partitions = 3,
    brokerProperties = "message.max.bytes = 12345",
    bootstrapServersProperty = "orders.brokers")
class ExtensionTest {
  private static OttlaCluster nestedCluster;

  private final OttlaCluster cluster;

  ExtensionTest(OttlaCluster cluster) {
    this.cluster = cluster;
  }

  @AfterAll
  static void theClusterOfTheNestedClassHasStopped(OttlaCluster cluster) {
    assertThrows(OttlaException.class, nestedCluster::nodes);
    assertEquals(2, cluster.nodes().size());
  }

  @Test
  void springIsAbsent() {
    assertThrows(
        ClassNotFoundException.class, () -> Class.forName("org.springframework.core.Ordered"));
  }

  @Test
  void attributesReachTheCluster() throws Exception {
    assertEquals(cluster.bootstrapServers(), System.getProperty("orders.brokers"));
    Map<String, Object> config = Map.of("bootstrap.servers", cluster.bootstrapServers());
    try (Admin admin = Admin.create(config)) {
      var topic = admin.describeTopics(List.of("orders")).allTopicNames().get().get("orders");
      assertEquals(3, topic.partitions().size());
      var broker = new ConfigResource(ConfigResource.Type.BROKER, "2");
      var settings = admin.describeConfigs(List.of(broker)).all().get().get(broker);
      assertEquals("12345", settings.get("message.max.bytes").value());
      assertEquals("3", settings.get("num.partitions").value());
    }
  }

  @Nested
  class WithoutAnnotation {
    @Test
    void sharesTheCluster(OttlaCluster parameter) {
      assertSame(cluster, parameter);
    }
  }

  @Nested
  @EmbeddedOttla
  class WithAnnotation {
    @Test
    void hasAnotherCluster(OttlaCluster parameter) {
      assertNotSame(cluster, parameter);
      nestedCluster = parameter;
    }
  }
}
