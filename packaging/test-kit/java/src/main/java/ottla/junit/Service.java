package ottla.junit;

/** An optional service that runs next to the brokers. */
public enum Service {
  /** The schema registry, at {@link OttlaCluster#schemaRegistryUrl()}. */
  REGISTRY,
  /** The SQL server, at {@link OttlaCluster#sqlUrl()}. */
  SQL,
  /** The web console, at {@link OttlaCluster#consoleUrl()}. */
  CONSOLE
}
