/// <reference lib="esnext.disposable" />

/**
 * Starts a cluster in a child process, and resolves when clients can use it.
 *
 * Rejects with an {@link OttlaError} if the binary is missing, rejects an option, or is not ready in time.
 */
export function startCluster(options?: ClusterOptions): Promise<Cluster>;

/** An optional service that runs next to the brokers. */
export type Service = "registry" | "sql" | "console";

export interface ClusterOptions {
  /** The number of nodes. Node IDs start at 1. The default is 1. */
  nodes?: number;
  /** The ports of the first nodes. The other nodes use free ports. */
  ports?: readonly number[];
  /** The services to start next to the brokers. */
  services?: readonly Service[];
  /** The topics to create: names, which get one partition each, or partition counts by name. */
  topics?: readonly string[] | ReadonlySet<string> | Readonly<Record<string, number>> | ReadonlyMap<string, number>;
  /** Broker settings for every node, such as `{ "auto.create.topics.enable": false }`. */
  settings?: Readonly<Record<string, string | number | boolean>> | ReadonlyMap<string, string | number | boolean>;
  /** The limit for startup, for shutdown and for each control request, or `Infinity`. The default is 60,000. */
  timeoutMs?: number;
}

/**
 * A running cluster. Each control method resolves after its effect is visible to clients, and rejects
 * with a {@link ControlError} if an argument is invalid.
 */
export interface Cluster extends AsyncDisposable {
  /** The value for a client's `bootstrap.servers` setting: addresses separated by commas. */
  readonly bootstrapServers: string;
  /** The same addresses as an array, which is the form that KafkaJS takes. */
  readonly brokers: string[];
  /** The Kafka cluster ID. */
  readonly clusterId: string;
  /** The URL of the control interface. */
  readonly controlUrl: string;
  /** The URL of the schema registry, if that service was started. */
  readonly schemaRegistryUrl: string | undefined;
  /** The URL of the SQL server, if that service was started. */
  readonly sqlUrl: string | undefined;
  /** The URL for PostgreSQL drivers, if the SQL server was started. */
  readonly postgresUrl: string | undefined;
  /** The URL of the web console, if that service was started. */
  readonly consoleUrl: string | undefined;

  /** Makes matching requests fail. */
  addFault(options: FaultOptions): Promise<Fault>;
  /** Removes all faults. */
  clearFaults(): Promise<void>;
  /** Returns the state of every node. */
  nodes(): Promise<ClusterNode[]>;
  /** Shuts a node down gracefully. */
  stopNode(node: number): Promise<void>;
  /** Stops a node abruptly, as a crash would. */
  killNode(node: number): Promise<void>;
  /** Restarts a stopped or killed node with its previous port and records. */
  startNode(node: number): Promise<void>;
  /** Makes a node the leader of a partition. */
  moveLeader(topic: string, partition: number, node: number): Promise<void>;
  /** Rebalances a group, as if a member had joined. */
  rebalanceGroup(group: string): Promise<void>;
  /** Removes all members of a group, as if their sessions had timed out. */
  expireGroup(group: string): Promise<void>;
  /** Advances the cluster's wall clock, and applies retention, compaction and expiration. */
  advanceClock(ms: number): Promise<void>;
  /** Deletes all topics, groups, schemas and faults. Create new clients afterward. */
  reset(): Promise<void>;
  /** Stops the cluster and removes its data. Rejects if the process crashed or had to be killed. */
  stop(): Promise<void>;
}

/** The state of one node. */
export interface ClusterNode {
  id: number;
  /** The host and port for Kafka clients. */
  address: string;
  running: boolean;
}

/** A failure, and the requests that it applies to. */
export type FaultOptions = FaultAction & FaultConditions;

export type FaultAction =
  /** Responds with a Kafka error, such as `NOT_ENOUGH_REPLICAS`, without handling the request. */
  | { action: "error"; error: string }
  /** Delays the response. */
  | { action: "delay"; ms: number }
  /** Closes the connection without handling the request. */
  | { action: "disconnect" }
  /** Handles the request, and then closes the connection instead of responding. */
  | { action: "lose-response" };

/** A request must match every condition that is set. */
export interface FaultConditions {
  /** An API, such as `Produce`. */
  api?: string;
  topic?: string;
  partition?: number;
  group?: string;
  clientId?: string;
  /** The node that receives the request. */
  node?: number;
  /** The number of requests to affect, or -1 to affect all until the fault is removed. The default is 1. */
  count?: number;
}

/** A fault that was added to a cluster. */
export interface Fault {
  /** The fault's ID in the control interface. */
  readonly id: number;
  /**
   * Returns the number of requests that the fault has affected. Assert on this number, because a fault
   * that never matches lets a test pass without testing anything.
   */
  hits(): Promise<number>;
  /** Removes the fault. */
  remove(): Promise<void>;
}

/** A cluster could not be started, reached or stopped. */
export class OttlaError extends Error {}

/** The cluster rejected a control request. */
export class ControlError extends OttlaError {
  constructor(message: string, status: number);
  /** The HTTP status code. */
  readonly status: number;
}
