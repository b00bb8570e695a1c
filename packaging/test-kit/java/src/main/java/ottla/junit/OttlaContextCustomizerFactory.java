package ottla.junit;

import java.util.List;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.TestContextAnnotationUtils;

/** Applies {@link EmbeddedOttla} to Spring tests. Spring finds it in {@code spring.factories}. */
final class OttlaContextCustomizerFactory implements ContextCustomizerFactory {
  @Override
  public ContextCustomizer createContextCustomizer(
      Class<?> testClass, List<ContextConfigurationAttributes> attributes) {
    EmbeddedOttla annotation =
        TestContextAnnotationUtils.findMergedAnnotation(testClass, EmbeddedOttla.class);
    return annotation == null ? null : new OttlaContextCustomizer(annotation);
  }
}
