package orders;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import ottla.junit.EmbeddedOttla;
import ottla.junit.OttlaCluster;
import ottla.junit.OttlaException;

/** Runs with JUnit 5 in the plain project, and with JUnit 6 in the Spring Boot project. */
class LifecycleTest {
  private static OttlaCluster cluster;

  @Test
  void theClusterStopsIfTheConstructorThrows() {
    assertEquals("intended", Launch.failureOf(FailingConstructor.class).getMessage());
    assertThrows(OttlaException.class, cluster::nodes);
    assertNull(System.getProperty("lifecycle.brokers"));
  }

  @TestInstance(TestInstance.Lifecycle.PER_CLASS)
  @EmbeddedOttla(bootstrapServersProperty = "lifecycle.brokers")
  static class FailingConstructor {
    FailingConstructor(OttlaCluster parameter) {
      cluster = parameter;
      throw new IllegalStateException("intended");
    }

    @Test
    void neverRuns() {}
  }
}
