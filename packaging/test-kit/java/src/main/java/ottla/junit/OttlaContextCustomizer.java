package ottla.junit;

import java.util.HashMap;
import java.util.Map;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.MergedContextConfiguration;

/**
 * Starts a cluster for an application context, and stops it when the context closes.
 *
 * <p>Customizers are part of the key in Spring's context cache. Because this class is a record,
 * test classes with equal annotations can share a context and its cluster.
 *
 * @param annotation the options of the cluster
 */
record OttlaContextCustomizer(EmbeddedOttla annotation) implements ContextCustomizer {
  private static final String BEAN_NAME = "ottlaCluster";

  @Override
  public void customizeContext(
      ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
    ConfigurableEnvironment environment = context.getEnvironment();
    AnnotatedCluster started =
        AnnotatedCluster.start(annotation, environment::resolveRequiredPlaceholders);
    OttlaCluster cluster = started.cluster();

    ConfigurableListableBeanFactory beans = context.getBeanFactory();
    beans.registerSingleton(BEAN_NAME, cluster);
    // Spring destroys beans in reverse order of registration, so the cluster outlives its clients.
    ((DefaultSingletonBeanRegistry) beans).registerDisposableBean(BEAN_NAME, started::stop);
    if (BrokerInterface.isPresent()) {
      beans.registerSingleton("embeddedKafka", new OttlaKafkaBroker(started, annotation));
    }

    Map<String, Object> properties = new HashMap<>();
    properties.put(AnnotatedCluster.BOOTSTRAP_SERVERS_PROPERTY, cluster.bootstrapServers());
    properties.put(AnnotatedCluster.BROKERS_PROPERTY, cluster.bootstrapServers());
    if (!annotation.bootstrapServersProperty().isEmpty()) {
      properties.put(annotation.bootstrapServersProperty(), cluster.bootstrapServers());
    }
    environment.getPropertySources().addFirst(new MapPropertySource(BEAN_NAME, properties));
  }
}
