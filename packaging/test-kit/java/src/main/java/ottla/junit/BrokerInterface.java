package ottla.junit;

/** Detects spring-kafka-test's {@code EmbeddedKafkaBroker}, without depending on that library. */
final class BrokerInterface {
  private static final String NAME = "org.springframework.kafka.test.EmbeddedKafkaBroker";

  private BrokerInterface() {}

  /** Returns whether the type is the interface. Before spring-kafka-test 3.1, it is a class. */
  static boolean matches(Class<?> type) {
    return type.getName().equals(NAME) && type.isInterface();
  }

  /** Returns whether {@link OttlaKafkaBroker}, which implements the interface, can be loaded. */
  static boolean isPresent() {
    try {
      return matches(Class.forName(NAME, false, BrokerInterface.class.getClassLoader()));
    } catch (ClassNotFoundException | NoClassDefFoundError e) {
      return false;
    }
  }
}
