package ottla.junit;

import java.util.Arrays;
import java.util.Optional;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;

/**
 * The JUnit extension that {@link EmbeddedOttla} registers. It must load without Spring on the
 * class path, so it refers to Spring only through {@link SpringBeans}.
 */
final class OttlaExtension implements BeforeAllCallback, AfterAllCallback, ParameterResolver {
  private static final Namespace NAMESPACE = Namespace.create(OttlaExtension.class);
  private static final String SPRING_EXTENSION =
      "org.springframework.test.context.junit.jupiter.SpringExtension";

  @Override
  public void beforeAll(ExtensionContext context) {
    if (!isSpringTest(context)) {
      cluster(context);
    }
  }

  @Override
  public void afterAll(ExtensionContext context) {
    ClassCluster cluster =
        context.getStore(NAMESPACE).remove(context.getRequiredTestClass(), ClassCluster.class);
    if (cluster != null) {
      cluster.stop();
    }
  }

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    // JUnit rejects a parameter that two extensions support.
    return parameter.getParameter().getType() == OttlaCluster.class
        && !(isSpringTest(context) && SpringBeans.isAutowired(parameter, context));
  }

  @Override
  public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
    return isSpringTest(context) ? SpringBeans.cluster(context) : cluster(context);
  }

  /** Returns the cluster of the innermost annotated class, and starts it on first use. */
  private static OttlaCluster cluster(ExtensionContext context) {
    Optional<EmbeddedOttla> annotation =
        AnnotationSupport.findAnnotation(context.getElement(), EmbeddedOttla.class);
    if (annotation.isEmpty()) {
      return cluster(
          context
              .getParent()
              .orElseThrow(() -> new ExtensionConfigurationException("@EmbeddedOttla is missing")));
    }
    return context
        .getStore(NAMESPACE)
        .getOrComputeIfAbsent(
            context.getRequiredTestClass(),
            testClass -> new ClassCluster(annotation.get()),
            ClassCluster.class)
        .cluster;
  }

  private static boolean isSpringTest(ExtensionContext context) {
    boolean hasExtension =
        AnnotationSupport.findRepeatableAnnotations(context.getTestClass(), ExtendWith.class)
            .stream()
            .flatMap(extendWith -> Arrays.stream(extendWith.value()))
            .anyMatch(extension -> extension.getName().equals(SPRING_EXTENSION));
    return hasExtension || context.getParent().map(OttlaExtension::isSpringTest).orElse(false);
  }

  /** The cluster of one test class, and the system property that holds its addresses. */
  private static final class ClassCluster {
    private final OttlaCluster cluster;
    private final String property;
    private final String previousValue;

    ClassCluster(EmbeddedOttla annotation) {
      cluster = AnnotatedCluster.start(annotation, UnaryOperator.identity()).cluster();
      property = annotation.bootstrapServersProperty();
      previousValue =
          property.isEmpty() ? null : System.setProperty(property, cluster.bootstrapServers());
    }

    void stop() {
      if (previousValue != null) {
        System.setProperty(property, previousValue);
      } else if (!property.isEmpty()) {
        System.clearProperty(property);
      }
      cluster.close();
    }
  }
}
