// A running cluster: its options, addresses and control operations. index.d.ts documents the API.
"use strict";

const { isMap, isSet } = require("node:util/types");
const { Control } = require("./control.js");
const { OttlaError } = require("./errors.js");
const { ClusterProcess } = require("./process.js");

/** @import * as api from "./index.js" */

// Node.js replaces a longer delay with 1 ms. This limit is almost 25 days.
const TIMER_MS_MAX = 2 ** 31 - 1;

/** @type {typeof api.startCluster} */
async function startCluster(options = {}) {
  const { nodes = 1, ports = [], services = [], topics = [], settings = {}, timeoutMs = 60_000, ...unknown } = options;
  if (Object.keys(unknown).length > 0) {
    throw new TypeError(
      `unknown option ${Object.keys(unknown).join(", ")}\n` +
        "hint: the options are nodes, ports, services, topics, settings and timeoutMs",
    );
  }
  if (typeof topics === "string") {
    throw new TypeError("topics takes a collection of names, not a single string");
  }
  if (typeof timeoutMs !== "number" || !(timeoutMs > 0)) {
    throw new TypeError("timeoutMs must be a positive number");
  }
  const timerMs = Math.min(Math.ceil(timeoutMs), TIMER_MS_MAX);
  const topicArguments =
    Array.isArray(topics) || isSet(topics) ? [...topics] : entries("topics", topics).map((topic) => topic.join(":"));
  const args = [
    `--nodes=${nodes}`,
    ...ports.map((port) => `--port=${port}`),
    ...services.map((service) => `--with=${service}`),
    ...topicArguments.map((topic) => `--topic=${topic}`),
    ...entries("settings", settings).map(([name, value]) => `--override=${name}=${value}`),
  ];
  const child = new ClusterProcess(args, timerMs);
  const line = await child.waitUntilReady();
  const addresses = parseAddresses(line);
  if (!addresses) {
    await child.stop();
    throw new OttlaError(
      `ottla test-cluster printed ${JSON.stringify(line)} instead of its addresses\n` +
        "hint: check that the binary is Ottla",
    );
  }
  return new Cluster(child, addresses, timerMs);
}

/**
 * Returns the entries of an option that is a Map or a plain object.
 *
 * @param {string} option
 * @param {object} value
 * @returns {[unknown, unknown][]}
 */
function entries(option, value) {
  if (isMap(value)) {
    return [...value];
  }
  if (typeof value !== "object" || Symbol.iterator in value) {
    throw new TypeError(`${option} has an unsupported type\nhint: use an object or a Map`);
  }
  return Object.entries(value);
}

/**
 * @param {string} line
 * @returns {Record<string, string> | undefined}
 */
function parseAddresses(line) {
  try {
    const addresses = JSON.parse(line);
    return addresses.bootstrap_servers && addresses.control ? addresses : undefined;
  } catch {
    return undefined;
  }
}

/** @implements {api.Cluster} */
class Cluster {
  #child;
  #control;

  /**
   * @param {InstanceType<typeof ClusterProcess>} child
   * @param {Record<string, string>} addresses
   * @param {number} timeoutMs
   */
  constructor(child, addresses, timeoutMs) {
    this.#child = child;
    this.#control = new Control(addresses.control, timeoutMs);
    this.bootstrapServers = addresses.bootstrap_servers;
    this.brokers = addresses.bootstrap_servers.split(",");
    this.clusterId = addresses.cluster_id;
    this.controlUrl = addresses.control;
    this.schemaRegistryUrl = addresses.schema_registry;
    this.sqlUrl = addresses.sql;
    this.postgresUrl = addresses.postgres;
    this.consoleUrl = addresses.console;
  }

  /**
   * @param {api.FaultOptions} options
   * @returns {Promise<api.Fault>}
   */
  async addFault({ clientId, ...fields }) {
    const { id } = await this.#control.request("POST", "/faults", { client_id: clientId, ...fields });
    return {
      id,
      hits: async () => (await this.#control.request("GET", `/faults/${id}`)).hits,
      remove: async () => {
        await this.#control.request("DELETE", `/faults/${id}`);
      },
    };
  }

  async clearFaults() {
    await this.#control.request("DELETE", "/faults");
  }

  /** @returns {Promise<api.ClusterNode[]>} */
  async nodes() {
    return (await this.#control.request("GET", "/nodes")).nodes;
  }

  /** @param {number} node */
  async stopNode(node) {
    await this.#control.request("POST", `/nodes/${node}/stop`);
  }

  /** @param {number} node */
  async killNode(node) {
    await this.#control.request("POST", `/nodes/${node}/kill`);
  }

  /** @param {number} node */
  async startNode(node) {
    await this.#control.request("POST", `/nodes/${node}/start`);
  }

  /**
   * @param {string} topic
   * @param {number} partition
   * @param {number} node
   */
  async moveLeader(topic, partition, node) {
    const path = `/topics/${encodeURIComponent(topic)}/partitions/${partition}/leader`;
    await this.#control.request("POST", path, { node });
  }

  /** @param {string} group */
  async rebalanceGroup(group) {
    await this.#control.request("POST", `/groups/${encodeURIComponent(group)}/rebalance`);
  }

  /** @param {string} group */
  async expireGroup(group) {
    await this.#control.request("POST", `/groups/${encodeURIComponent(group)}/expire`);
  }

  /** @param {number} ms */
  async advanceClock(ms) {
    await this.#control.request("POST", "/clock/advance", { ms });
  }

  async reset() {
    await this.#control.request("POST", "/reset");
  }

  stop() {
    return this.#child.stop();
  }

  [Symbol.asyncDispose]() {
    return this.stop();
  }
}

module.exports = { startCluster };
