package ottla.junit;

import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.springframework.test.context.junit.jupiter.SpringExtension;

/** Gives {@link OttlaExtension} access to the application context of a Spring test. */
final class SpringBeans {
  private SpringBeans() {}

  static Object bean(ExtensionContext context, Class<?> type) {
    return SpringExtension.getApplicationContext(context).getBean(type);
  }

  /** Returns whether Spring resolves this parameter itself. */
  static boolean isAutowired(ParameterContext parameter, ExtensionContext context) {
    return new SpringExtension().supportsParameter(parameter, context);
  }
}
