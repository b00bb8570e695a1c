package ottla.junit;

import java.util.Arrays;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.platform.commons.support.AnnotationSupport;

/**
 * The JUnit extension that {@link EmbeddedOttla} registers. It must load without Spring on the
 * class path, so it refers to Spring only through {@link SpringBeans} and {@link OttlaKafkaBroker}.
 */
final class OttlaExtension implements BeforeAllCallback, ParameterResolver {
  private static final Namespace NAMESPACE = Namespace.create(OttlaExtension.class);
  private static final String SPRING_EXTENSION =
      "org.springframework.test.context.junit.jupiter.SpringExtension";

  @Override
  public void beforeAll(ExtensionContext context) {
    ExtensionContext owner = annotatedContext(context);
    if (!isSpringTest(context)) {
      classCluster(owner);
    } else if (!isSpringTest(owner)) {
      // The outer cluster cannot be shared, because a cached context outlives the outer class.
      throw new ExtensionConfigurationException(
          "the Spring test " + context.getRequiredTestClass().getName()
              + " would start a second cluster, because its enclosing class has @EmbeddedOttla"
              + " but is not a Spring test\nhint: move @EmbeddedOttla to the nested class,"
              + " or move the Spring annotations to the enclosing class");
    }
  }

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    Class<?> type = parameter.getParameter().getType();
    // JUnit rejects a parameter that two extensions support.
    return (type == OttlaCluster.class || BrokerInterface.matches(type))
        && !(isSpringTest(context) && SpringBeans.isAutowired(parameter, context));
  }

  @Override
  public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
    Class<?> type = parameter.getParameter().getType();
    if (isSpringTest(context)) {
      return SpringBeans.bean(context, type);
    }
    ClassCluster cluster = classCluster(annotatedContext(context));
    return type == OttlaCluster.class ? cluster.started.cluster() : cluster.broker;
  }

  /** Returns the context of the innermost annotated class. */
  private static ExtensionContext annotatedContext(ExtensionContext context) {
    if (AnnotationSupport.isAnnotated(context.getElement(), EmbeddedOttla.class)) {
      return context;
    }
    return annotatedContext(
        context
            .getParent()
            .orElseThrow(() -> new ExtensionConfigurationException("@EmbeddedOttla is missing")));
  }

  /** Returns the cluster of an annotated class, and starts it on first use. */
  private static ClassCluster classCluster(ExtensionContext context) {
    EmbeddedOttla annotation =
        AnnotationSupport.findAnnotation(context.getElement(), EmbeddedOttla.class).orElseThrow();
    return context
        .getStore(NAMESPACE)
        .getOrComputeIfAbsent(
            context.getRequiredTestClass(),
            testClass -> new ClassCluster(annotation),
            ClassCluster.class);
  }

  private static boolean isSpringTest(ExtensionContext context) {
    return context.getTestClass().map(OttlaExtension::hasSpringExtension).orElse(false)
        || context.getParent().map(OttlaExtension::isSpringTest).orElse(false);
  }

  private static boolean hasSpringExtension(Class<?> testClass) {
    boolean isDeclared =
        AnnotationSupport.findRepeatableAnnotations(testClass, ExtendWith.class).stream()
            .flatMap(extendWith -> Arrays.stream(extendWith.value()))
            .anyMatch(OttlaExtension::isSpringExtension);
    return isDeclared
        || AnnotationSupport.findAnnotatedFields(testClass, RegisterExtension.class).stream()
            .anyMatch(field -> isSpringExtension(field.getType()));
  }

  private static boolean isSpringExtension(Class<?> type) {
    return type != null
        && (type.getName().equals(SPRING_EXTENSION) || isSpringExtension(type.getSuperclass()));
  }

  /**
   * The cluster of one test class. JUnit's store closes it, even if the class fails to initialize.
   * Before JUnit 5.13, the store closes only a {@code CloseableResource}.
   */
  @SuppressWarnings("deprecation")
  private static final class ClassCluster
      implements AutoCloseable, ExtensionContext.Store.CloseableResource {
    private final AnnotatedCluster started;

    /** The {@code EmbeddedKafkaBroker}, or null if that interface is not on the class path. */
    private final Object broker;

    ClassCluster(EmbeddedOttla annotation) {
      started = AnnotatedCluster.start(annotation, UnaryOperator.identity());
      broker = BrokerInterface.isPresent() ? new OttlaKafkaBroker(started, annotation) : null;
    }

    @Override
    public void close() {
      started.stop();
    }
  }
}
