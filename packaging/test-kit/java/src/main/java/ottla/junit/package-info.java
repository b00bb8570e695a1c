/**
 * Starts a real Kafka-compatible cluster for a test, and makes it fail on request.
 *
 * <p>Annotate a JUnit Jupiter test class with {@link ottla.junit.EmbeddedOttla}, or start a cluster
 * with {@link ottla.junit.OttlaCluster#builder()}. Classes that use Spring or the Kafka client are
 * loaded only when the application has those libraries.
 */
package ottla.junit;
