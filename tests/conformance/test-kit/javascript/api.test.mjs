// Tests the installed npm package. OTTLA_BINARY is `fake-ottla`.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { test } from "node:test";
import { Kafka } from "kafkajs";
import { ControlError, OttlaError, startCluster } from "ottla";

async function start(t, options) {
  const cluster = await startCluster(options);
  t.after(() => cluster[Symbol.asyncDispose]());
  return cluster;
}

async function withAdmin(cluster, operation) {
  const admin = new Kafka({ brokers: cluster.brokers }).admin();
  await admin.connect();
  return operation(admin).finally(() => admin.disconnect());
}

test("options", async (t) => {
  const listener = createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
  const { port } = listener.address();
  await once(listener.close(), "close");
  const cluster = await start(t, { ports: [port], services: ["registry", "sql", "console"] });
  assert.equal(cluster.bootstrapServers, `127.0.0.1:${port}`);
  assert.match(cluster.postgresUrl, /^postgresql:/);
  for (const url of [cluster.schemaRegistryUrl, cluster.sqlUrl, cluster.consoleUrl]) {
    assert.match(url, /^http:/);
  }
  assert.equal((await withAdmin(cluster, (admin) => admin.describeCluster())).clusterId, cluster.clusterId);
  await cluster.stop();
  await assert.rejects(cluster.reset(), /still running/);
});

test("nodes, leaders, groups, clock and reset", async (t) => {
  const cluster = await start(t, { nodes: 3, topics: { orders: 2 } });
  await cluster.moveLeader("orders", 1, 3);
  const { topics } = await withAdmin(cluster, (admin) => admin.fetchTopicMetadata({ topics: ["orders"] }));
  assert.equal(topics[0].partitions.find(({ partitionId }) => partitionId === 1).leader, 3);
  for (const stop of ["stopNode", "killNode"]) {
    await cluster[stop](2);
    assert.deepEqual((await cluster.nodes()).map((node) => node.running), [true, false, true]);
    await cluster.startNode(2);
  }
  await assert.rejects(cluster.rebalanceGroup("no such/group"), /unknown group no such\/group/);
  await assert.rejects(cluster.expireGroup("no such/group"), /unknown group no such\/group/);
  await cluster.advanceClock(3_600_000);
  await cluster.reset();
  assert.ok(!(await withAdmin(cluster, (admin) => admin.listTopics())).includes("orders"));
});

test("faults", async (t) => {
  const cluster = await start(t);
  const conditions = { api: "OffsetCommit", topic: "t", partition: 0, group: "g", clientId: "c", node: 1 };
  const first = await cluster.addFault({ action: "delay", ms: 5, ...conditions });
  const second = await cluster.addFault({ action: "lose-response", api: "Fetch", count: -1 });
  await first.remove();
  await assert.rejects(first.hits(), ControlError);
  assert.equal(await second.hits(), 0);
  await cluster.clearFaults();
  await assert.rejects(second.hits(), { status: 404 });
  await assert.rejects(cluster.addFault({ action: "disconnect", api: "Prodcue" }), /Prodcue/);
});

test("failures", async () => {
  await assert.rejects(startCluster({ node: 3 }), /unknown option node/);
  await assert.rejects(startCluster({ settings: { "num.partitions": "many" } }), /error: .*num\.partitions/s);
  await assert.rejects(startCluster({ topics: ["wrong-output"] }), /hello.*instead of its addresses/);
  await assert.rejects(startCluster({ topics: ["never-starts"], timeoutMs: 3000 }), /did not start.*still starting/s);
  const cluster = await startCluster({ topics: ["never-stops"], timeoutMs: 3000 });
  await assert.rejects(cluster.stop(), /did not stop/);
});

test("a missing binary gives a hint", async (t) => {
  const binary = process.env.OTTLA_BINARY;
  t.after(() => (process.env.OTTLA_BINARY = binary));
  process.env.OTTLA_BINARY = `${binary}-absent`;
  await assert.rejects(startCluster(), /hint: set OTTLA_BINARY/);
});

test("CommonJS shares the classes of the ES module", () => {
  assert.equal(createRequire(import.meta.url)("ottla").OttlaError, OttlaError);
});

test("a cluster that is not stopped lets Node.js exit", () => {
  const script = 'require("ottla").startCluster().then((cluster) => console.log(cluster.bootstrapServers))';
  assert.match(execFileSync(process.execPath, ["-e", script], { encoding: "utf8", timeout: 60_000 }), /^127/);
});

test("topics and settings can be a Set or a Map", async (t) => {
  for (const topics of [new Set(["orders"]), new Map([["orders", 2]])]) {
    const cluster = await start(t, { topics });
    assert.ok((await withAdmin(cluster, (admin) => admin.listTopics())).includes("orders"));
  }
  await assert.rejects(startCluster({ settings: new Map([["num.partitions", "many"]]) }), /num\.partitions/);
});

test("the timeout can be infinite, but must be positive", async (t) => {
  const cluster = await start(t, { timeoutMs: Infinity });
  assert.equal((await cluster.nodes()).length, 1);
  for (const timeoutMs of [0, NaN, "1000"]) {
    await assert.rejects(startCluster({ timeoutMs }), /timeoutMs must be a positive number/);
  }
});

test("mocked timers affect neither operations nor timeouts", async (t) => {
  t.mock.timers.enable();
  const cluster = await startCluster();
  await cluster.nodes();
  await cluster.stop();
  await assert.rejects(startCluster({ topics: ["never-starts"], timeoutMs: 100 }), /did not start/);
});

test("timers can be mocked before the package is loaded", () => {
  const script = `globalThis.setTimeout = require("node:timers").setTimeout = () => {};
    require("ottla").startCluster().then((cluster) => cluster.stop()).then(() => console.log("stopped"))`;
  assert.equal(execFileSync(process.execPath, ["-e", script], { encoding: "utf8", timeout: 60_000 }), "stopped\n");
});
