package orders;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import org.junit.jupiter.api.Test;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import ottla.junit.EmbeddedOttla;
import ottla.junit.OttlaCluster;

/** Tests Spring Boot 3.1, in which {@link EmbeddedKafkaBroker} is a class. */
@SpringBootTest
@EmbeddedOttla
class OldSpringTest {
  @Test
  void theContextStartsWithoutTheBrokerBean(OttlaCluster cluster, ApplicationContext context) {
    assertFalse(EmbeddedKafkaBroker.class.isInterface());
    assertFalse(context.containsBean("embeddedKafka"));
    assertEquals(
        cluster.bootstrapServers(),
        context.getEnvironment().getProperty("spring.kafka.bootstrap-servers"));
  }

  @Configuration(proxyBeanMethods = false)
  static class Application {}
}
