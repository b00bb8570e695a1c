package ottla.junit;

/**
 * The state of one node.
 *
 * @param id the node ID
 * @param address the host and port for Kafka clients
 * @param running whether the node is running
 */
public record NodeState(int id, String address, boolean running) {}
