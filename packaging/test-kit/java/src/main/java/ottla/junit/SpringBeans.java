package ottla.junit;

import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.springframework.test.context.junit.jupiter.SpringExtension;

/** Gives {@link OttlaExtension} access to the application context of a Spring test. */
final class SpringBeans {
  private SpringBeans() {}

  static OttlaCluster cluster(ExtensionContext context) {
    return SpringExtension.getApplicationContext(context).getBean(OttlaCluster.class);
  }

  /** Returns whether Spring resolves this parameter itself. */
  static boolean isAutowired(ParameterContext parameter, ExtensionContext context) {
    return new SpringExtension().supportsParameter(parameter, context);
  }
}
