// The npm package ksqldb-client against the SQL server of a test cluster. The client uses HTTP/2,
// and parses each frame of a streamed response as one JSON value.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { after, before, test } from "node:test";

import KsqldbClient from "ksqldb-client";

import { start, stopAll } from "../harness/harness.mjs";

const TIMEOUT = { timeout: 120_000 };
const EARLIEST = { properties: { "auto.offset.reset": "earliest" } };

let client;

before(async () => {
  const { firstLine } = await start(["test-cluster", "--with", "sql"]);
  const { hostname, port } = new URL(JSON.parse(firstLine).sql);
  client = new KsqldbClient({ host: `http://${hostname}`, port: Number(port) });
  await client.connect();
}, TIMEOUT);

after(async () => {
  // The end of the cluster also ends any query that a failed test has left open.
  await Promise.all([stopAll((cluster) => cluster.stdin.end()), client?.disconnect()]);
});

async function execute(statement) {
  const { error } = await client.executeStatement(statement);
  assert.equal(error, undefined);
}

function create(kind, name, columns) {
  return execute(`CREATE ${kind} ${name} (${columns}) WITH (kafka_topic='${name}', value_format='JSON', partitions=1);`);
}

async function insert(stream, row) {
  const { data, error } = await client.insertInto(stream, row);
  assert.equal(error, undefined);
  assert.deepEqual(data.rows, [{ status: "ok", seq: 0 }]);
}

// Starts a push query, whose rows are collected until it is terminated.
function follow(query) {
  const rows = [];
  const events = new EventEmitter();
  let queryId;
  const collect = (piece) => {
    queryId = piece.metadata.queryId;
    rows.push(...(piece.rows ?? []));
    events.emit("piece");
  };
  const ended = client.streamQuery(query, collect, EARLIEST);
  return {
    rows,
    async waitFor(count) {
      while (queryId === undefined || rows.length < count) await once(events, "piece");
    },
    async terminate() {
      assert.equal((await client.terminatePushQuery(queryId)).error, undefined);
      assert.equal((await ended).status, 200);
    },
  };
}

test("sources are listed and described", TIMEOUT, async () => {
  await create("STREAM", "listed", "k STRING KEY, v INT");
  assert.ok((await client.listStreams()).some(({ name }) => name === "LISTED"));
  assert.ok((await client.listTopics()).some(({ name }) => name === "listed"));
  const { fields } = await client.describeSource("listed");
  assert.deepEqual(fields.map(({ name }) => name), ["K", "V"]);
});

test("an insert ignores members that are not columns", TIMEOUT, async () => {
  await create("STREAM", "visits", "k STRING KEY, v INT");
  await insert("visits", { k: "a", v: 1, trace: "x" });
  const { data } = await client.query("SELECT * FROM visits;");
  assert.deepEqual(data.rows, [{ K: "a", V: 1 }]);
});

test("errors are returned, not thrown", TIMEOUT, async () => {
  await create("STREAM", "strict", "k STRING KEY, v INT");
  assert.match((await client.insertInto("strict", { k: "a", v: "one" })).error.message, /Can't coerce/);
  assert.match((await client.insertInto("strict", { key: "a", v: 1 })).error.message, /Key field must be specified/);
  assert.equal((await client.query("SELECT * FROM missing;")).status, 400);
  assert.equal((await client.streamQuery("SELECT * FROM missing EMIT CHANGES;")).status, 400);
});

test("a push query delivers stored and new rows one by one", TIMEOUT, async () => {
  await create("STREAM", "numbers", "v INT");
  const values = Array.from({ length: 40 }, (_, index) => index);
  const insertAll = (part) => Promise.all(part.map((v) => insert("numbers", { v })));
  await insertAll(values.slice(0, 20));
  const query = follow("SELECT v FROM numbers EMIT CHANGES;");
  await query.waitFor(20);
  await insertAll(values.slice(20));
  await query.waitFor(40);
  await query.terminate();
  assert.deepEqual(query.rows.map(({ V }) => V).sort((a, b) => a - b), values);
});

test("a row that leaves the result is not delivered", TIMEOUT, async () => {
  await create("TABLE", "accounts", "k STRING PRIMARY KEY, balance INT");
  await execute("CREATE STREAM changes (k STRING KEY, balance INT) WITH (kafka_topic='accounts', value_format='JSON');");
  const query = follow("SELECT k, balance FROM accounts WHERE balance > 5 EMIT CHANGES;");
  await insert("changes", { k: "a", balance: 9 });
  await query.waitFor(1);
  await insert("changes", { k: "a", balance: 1 });
  await insert("changes", { k: "z", balance: 7 });
  await query.waitFor(2);
  await query.terminate();
  assert.deepEqual(query.rows, [{ K: "a", BALANCE: 9 }, { K: "z", BALANCE: 7 }]);
});
