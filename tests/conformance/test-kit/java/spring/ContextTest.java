package orders;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.core.ConsumerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.utils.KafkaTestUtils;
import org.springframework.test.annotation.DirtiesContext.HierarchyMode;
import org.springframework.test.context.TestContext;
import org.springframework.test.context.TestContextManager;
import ottla.junit.EmbeddedOttla;
import ottla.junit.OttlaCluster;
import ottla.junit.OttlaException;

/** Tests the annotation with Spring: properties, beans and the context cache. */
@SpringBootTest(classes = ContextTest.Application.class, properties = "orders.topic=orders")
@EmbeddedOttla(topics = "${orders.topic}", bootstrapServersProperty = "orders.brokers")
class ContextTest {
  @Autowired ApplicationContext context;
  @Autowired OttlaCluster cluster;

  @Test
  void propertiesHoldTheAddresses(OttlaCluster parameter, @Autowired OttlaCluster autowired) {
    assertSame(cluster, parameter);
    assertSame(cluster, autowired);
    List<String> names =
        List.of(
            "spring.kafka.bootstrap-servers", "spring.embedded.kafka.brokers", "orders.brokers");
    for (String name : names) {
      assertEquals(cluster.bootstrapServers(), context.getEnvironment().getProperty(name));
    }
  }

  @Test
  void theEmbeddedKafkaBeanWorks(
      @Autowired KafkaTemplate<String, String> template,
      @Autowired ConsumerFactory<String, String> consumers)
      throws Exception {
    var broker = context.getBean("embeddedKafka", EmbeddedKafkaBroker.class);
    broker.addTopics("refunds");
    assertEquals(Set.of("orders", "refunds"), broker.getTopics());
    assertEquals(2, template.partitionsFor("refunds").size());
    assertNotNull(broker.addTopicsWithResults("refunds").get("refunds"));

    template.send("orders", "old").get();
    try (var consumer = consumers.createConsumer("from-start", "")) {
      broker.consumeFromAllEmbeddedTopics(consumer);
      assertEquals("old", KafkaTestUtils.getSingleRecord(consumer, "orders").value());
    }
    try (var consumer = consumers.createConsumer("from-end", "")) {
      broker.consumeFromAnEmbeddedTopic(consumer, true, "orders");
      template.send("orders", "new").get();
      assertEquals("new", KafkaTestUtils.getSingleRecord(consumer, "orders").value());
    }
  }

  @Test
  void equalAnnotationsShareTheCluster() {
    TestContext other = new TestContextManager(EqualAnnotation.class).getTestContext();
    assertSame(cluster, other.getApplicationContext().getBean(OttlaCluster.class));
  }

  @Test
  void anotherAnnotationGetsAnotherClusterThatStopsWithItsContext() {
    TestContext other = new TestContextManager(OtherAnnotation.class).getTestContext();
    OttlaCluster otherCluster = other.getApplicationContext().getBean(OttlaCluster.class);
    assertNotSame(cluster, otherCluster);
    other.markApplicationContextDirty(HierarchyMode.CURRENT_LEVEL);
    assertThrows(OttlaException.class, otherCluster::nodes);
  }

  @Nested
  class Inner {
    @Test
    void sharesTheCluster(OttlaCluster parameter) {
      assertSame(cluster, parameter);
    }
  }

  @Configuration(proxyBeanMethods = false)
  @EnableAutoConfiguration
  static class Application {}

  @SpringBootTest(classes = Application.class, properties = "orders.topic=orders")
  @EmbeddedOttla(topics = "${orders.topic}", bootstrapServersProperty = "orders.brokers")
  static class EqualAnnotation {}

  @SpringBootTest(classes = Application.class, properties = "orders.topic=orders")
  @EmbeddedOttla(topics = "payments")
  static class OtherAnnotation {}
}
