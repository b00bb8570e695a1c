// A walk through all pages of the console, by keyboard alone.
//
// `ottla console` serves the cluster that OTTLA_BOOTSTRAP names, which may be Apache Kafka's. Logins are tried on a node of
// Ottla with the console beside it.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, before, test } from "node:test";
import kafkajs from "kafkajs";
import { check, go, launch, open, tabTo, type } from "./browser.mjs";
import { folder, host, ottla, properties, start, stopAll, until } from "../harness/harness.mjs";

const BOOTSTRAP = process.env.OTTLA_BOOTSTRAP;
const skipsKafka = { skip: process.env.OTTLA_JUDGED === "kafka" };
const [REGISTRY, CONNECT, SQL, CONSOLE] = [8081, 8083, 8088, 9021].map((port) => `http://${host}:${port}`);
const MARKUP = "<img src=x onerror=alert(1)>";
const ORDERS = 300;
const SCHEMA = { type: "record", name: "Payment", fields: [{ name: "cents", type: "long" }] };

const tool = (verb, ...words) => ottla([verb, "--bootstrap-server", BOOTSTRAP, ...words]);
const produce = (topic, lines) =>
  ottla(["console-producer", "--bootstrap-server", BOOTSTRAP, "--topic", topic, "--reader-property", "parse.key=true"], lines.join("\n"));

async function post(url, body) {
  const response = await fetch(url, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });
  assert.ok(response.ok, await response.text());
}

let browser, page;
const find = (role, name, within = page) => within.getByRole(role, { name, exact: typeof name === "string" });
const shows = (text, on = page) => on.getByRole("main").getByText(text).filter({ visible: true }).first().waitFor();
const section = (name) => go(page, find("link", name, find("navigation", "Main")));
const tab = (name) => go(page, find("link", name, find("navigation", "Topic")));
const unfold = async (name) => {
  await tabTo(page, page.locator("summary", { hasText: name }).first());
  await page.keyboard.press("Enter");
};

const tokens = (within, kind) => within.locator(`.syntax-${kind}`).allTextContents();

function order(index) {
  const country = ["AT", "DE", "CH"][index % 3];
  const note = index === 6 ? `,"note":"${MARKUP}"` : "";
  return `${country}-${index}\t{"order":${88213441870912000n + BigInt(index)},"total":${index}.5,"country":"${country}"${note}}`;
}

before(async () => {
  const common = { "bootstrap.servers": BOOTSTRAP };
  const worker = { ...common, listeners: CONNECT, "group.id": "workers", "value.converter.schemas.enable": false };
  for (const part of ["key", "value"]) worker[`${part}.converter`] = "org.apache.kafka.connect.storage.StringConverter";
  for (const [kind, topic] of [["config", "configs"], ["offset", "offsets"], ["status", "status"]]) {
    Object.assign(worker, { [`${kind}.storage.topic`]: `connect-${topic}`, [`${kind}.storage.replication.factor`]: 1 });
  }
  const registry = { "kafkastore.bootstrap.servers": BOOTSTRAP, listeners: REGISTRY };
  const sql = { ...common, listeners: SQL, "ksql.schema.registry.url": REGISTRY, "ksql.streams.state.dir": join(folder, "state") };
  const servers = ["--listener", CONSOLE, "--registry", REGISTRY, "--connect", CONNECT, "--sql", SQL, "--cluster-name", "staging"];
  await start(["registry", properties("registry", registry)], `${REGISTRY}/subjects`);
  await start(["connect-distributed", properties("worker", worker)], `${CONNECT}/health`);
  await start(["sql-server", properties("sql", sql)], `${SQL}/info`);
  await start(["console", "--bootstrap-server", BOOTSTRAP, ...servers], `${CONSOLE}/topics`);

  for (const topic of ["orders", "payments", "notes"]) tool("topics", "--create", "--topic", topic, "--partitions", topic === "notes" ? "1" : "3");
  produce("orders", Array.from({ length: ORDERS }, (_, index) => order(index)));
  produce("notes", ['a\t{"text":"first"}', "b\tnot JSON"]);
  for (const group of ["billing", MARKUP]) {
    tool("consumer-groups", "--group", group, "--topic", "orders", "--reset-offsets", "--to-offset", "10", "--execute");
  }
  for (const fields of [SCHEMA.fields, [...SCHEMA.fields, { name: "currency", type: "string", default: "EUR" }]]) {
    await post(`${REGISTRY}/subjects/payments-value/versions`, { schema: JSON.stringify({ ...SCHEMA, fields }) });
  }
  const sink = { "connector.class": "FileStreamSink", topics: "notes", file: join(folder, "notes.txt") };
  const json = { "value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": false };
  await post(`${CONNECT}/connectors`, { name: "notes-to-file", config: { ...sink, ...json } });
  await until("the sink fails", async () => (await (await fetch(`${CONNECT}/connectors/notes-to-file/status`)).text()).includes("FAILED"));

  browser = await launch();
  page = await open(browser, CONSOLE);
});

after(async () => {
  await browser?.close();
  await stopAll();
});

test("the overview names a failed connector, which shows its record and is restarted", async () => {
  await page.goto("/");
  await check(page, "overview");
  assert.equal(await page.title(), "Overview · staging · Ottla");
  await go(page, find("link", /notes-to-file/).first());
  await shows("FAILED");
  await check(page, "connector");
  await go(page, find("link", /offset 1/).first());
  await shows("not JSON");
  await section("Connectors");
  await check(page, "connectors");
  await go(page, find("link", "notes-to-file"));
  await go(page, find("button", "Restart"));
  await shows("Restarted");
});

test("topics are filtered, created and configured", async () => {
  await page.goto("/");
  await page.keyboard.press("g");
  await go(page, null, "t");
  await check(page, "topics");
  await page.keyboard.press("/");
  await page.keyboard.type("pay");
  await find("link", "orders").waitFor({ state: "detached" });
  await page.keyboard.press("Escape");
  await page.keyboard.press("j");
  await go(page);
  await find("heading", "payments").waitFor();

  await section("Topics");
  await unfold("New topic");
  await type(page, find("textbox", "Name"), "no blanks");
  await go(page);
  await page.getByRole("alert").getByText("INVALID_TOPIC_EXCEPTION").waitFor();
  await check(page, "refusal");
  await type(page, find("textbox", "Name"), "refunds");
  await type(page, find("textbox", /^Retention time/), "2d");
  await go(page);
  await tab("Configuration");
  assert.equal(await find("textbox", "retention.ms").inputValue(), "172800000");
  await type(page, find("textbox", "retention.ms"), "3600000");
  // The search keeps the edited row, and Enter does not discard the edit.
  await type(page, find("searchbox", "Filter settings"), "timestamp.type");
  await page.keyboard.press("Enter");
  assert.deepEqual(await page.locator("tbody th .mono:visible").allTextContents(), ["retention.ms", "message.timestamp.type"]);
  await tabTo(page, find("combobox", "message.timestamp.type"));
  await page.keyboard.press("ArrowDown");
  await check(page, "configuration-search");
  await go(page, find("button", "Save"));
  await type(page, find("searchbox", "Filter settings"), "no such setting");
  await shows("No setting matches");
  await page.keyboard.press("Control+A");
  await page.keyboard.press("Delete");
  await check(page, "configuration");
  assert.equal(await find("combobox", "ottla.diskless.enable").count(), skipsKafka.skip ? 0 : 1);
  const overrides = tool("configs", "--describe", "--topic", "refunds").match(/^ +\S+=\S+/gm).map((line) => line.trim());
  assert.deepEqual(overrides, ["message.timestamp.type=LogAppendTime", "retention.ms=3600000"]);
});

test("messages are searched, shown exactly and never run", async () => {
  await page.goto("/topics/orders");
  await shows("records read");
  await check(page, "messages");
  await type(page, find("searchbox", "Filter messages"), "value.total < 7 and value.country = 'AT'");
  await go(page);
  await shows(MARKUP);
  await shows("88213441870912006");
  assert.equal(await page.locator("main tbody tr").count(), 3);
  await go(page, page.locator("main tbody tr", { hasText: "AT-6" }).getByRole("link").first());
  await shows("billing");
  await check(page, "record");
  for (const name of ["Partitions", "Groups", "Permissions", "Flow"]) {
    await tab(name);
    await check(page, `topic-${name.toLowerCase()}`);
  }
});

test("messages expand in place with syntax colors", async () => {
  await page.goto("/topics/orders?filter=onerror");
  await shows(MARKUP);
  const expansion = page.locator(".expansion");
  await page.keyboard.press("j");
  await page.keyboard.press("e");
  const value = expansion.locator("pre").first();
  await value.waitFor();
  assert.deepEqual(await tokens(value, "name"), ['"order"', '"total"', '"country"', '"note"']);
  assert.deepEqual(await tokens(value, "number"), ["88213441870912006", "6.5"]);
  assert.deepEqual(await tokens(value, "string"), ['"AT"', `"${MARKUP}"`]);
  await check(page, "expanded");
  await tabTo(page, find("button", /^Expand/));
  await page.keyboard.press("Enter");
  await expansion.waitFor({ state: "detached" });

  const wide = JSON.stringify(Array.from({ length: 100_000 }, (_, index) => index));
  const values = [wide, `${"[".repeat(200_000)}${"]".repeat(200_000)}`, JSON.stringify({ text: '\\"'.repeat(150_000) })];
  tool("topics", "--create", "--topic", "huge", "--partitions", "1");
  produce("huge", values.map((text, index) => `${index}\t${text}`));
  await page.goto("/topics/huge?from=oldest");
  for (const cell of await page.locator(".record-value").all()) await cell.click();
  await until("all rows are expanded", async () => (await expansion.getByText("Only the first").count()) === values.length);
  await go(page, find("link", "Open the record").first());
  assert.deepEqual(JSON.parse(await page.locator("pre").first().textContent()), JSON.parse(wide));
  assert.ok((await page.locator("pre .deferred").count()) > 1);
  const colored = (await tokens(page, "number")).length;
  assert.ok(colored > 1000 && colored < 20_000, `${colored} tokens`);
  assert.deepEqual(page.complaints, []);
});

test("a record is produced by its schema, and others come live", async () => {
  await page.goto("/topics/payments");
  await go(page, find("button", "Produce"));
  await type(page, find("textbox", "Key"), "first");
  await type(page, find("textbox", "Value"), '{"cents": 9007199254740993, "currency": "CHF"}');
  await check(page, "produce");
  await go(page, find("button", "Send"));
  await shows("9007199254740993");
  await tab("Schema");
  await check(page, "topic-schema");

  await page.goto("/topics/notes?produce");
  await unfold("Many records");
  const chooser = page.locator("input[type=file]");
  await chooser.setInputFiles({ name: "latin.txt", mimeType: "text/plain", buffer: Buffer.from("café", "latin1") });
  await until("the file is rejected", () => chooser.evaluate((input) => input.validationMessage.includes("UTF-8")));
  await find("textbox", /^Lines/).fill("clicked twice");
  await find("button", "Send").dblclick();
  await shows("Wrote the record");
  assert.equal(tool("get-offsets", "--topic", "notes").trim(), "notes:0:3");

  await page.goto("/topics/notes/delete");
  await find("textbox", "Before offset").fill("1");
  await shows("Click Preview");
  await find("textbox", /to confirm/).fill("notes");
  await check(page, "delete-records");
  await go(page, find("button", "Delete the records"));
  await shows("before offset 1 of partition 0");

  await page.goto("/topics/orders");
  await go(page, null, "l");
  await check(page, "live");
  produce("orders", [order(ORDERS)]);
  await shows(`AT-${ORDERS}`);
  assert.equal(await page.locator("main tbody tr", { hasText: `AT-${ORDERS}` }).count(), 1);
});

test("a group shows its lag and is reset", async () => {
  await section("Groups");
  await check(page, "groups");
  await go(page, find("link", MARKUP));
  await find("heading", MARKUP).waitFor();
  await section("Groups");
  await go(page, find("link", "billing"));
  await check(page, "group");
  await tabTo(page, find("radio", "Oldest"));
  while (!(await find("radio", "Newest").isChecked())) await page.keyboard.press("ArrowRight");
  await go(page, find("button", /^Reset/));
  const rows = tool("consumer-groups", "--describe", "--group", "billing").split("\n").filter((line) => line.startsWith("billing"));
  assert.deepEqual(rows.map((row) => row.split(/\s+/)[5]), ["0", "0", "0"]);
});

test("a queue is configured, and its dead-letter records are redriven once", async () => {
  tool("topics", "--create", "--topic", "jobs", "--partitions", "1");
  tool("topics", "--create", "--topic", "dlq.jobs", "--partitions", "1", "--config", "errors.deadletterqueue.group.enable=true");
  const settings = "share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name=dlq.jobs";
  tool("configs", "--alter", "--group", "mailers", "--add-config", settings);
  produce("jobs", ["a\tfirst", "b\tsecond"]);
  tool("console-share-consumer", "--topic", "jobs", "--group", "mailers", "--reject", "--max-messages", "2");
  const endOffset = (topic) => tool("get-offsets", "--topic", topic).trim().split(":")[2];
  await until("both jobs have failed", () => endOffset("dlq.jobs") === "2");

  await section("Groups");
  await go(page, find("link", "Queues"));
  assert.equal(await find("link", "billing").count(), 0);
  await go(page, find("link", "mailers"));
  await shows("Delivery attempts");
  await check(page, "queue");
  await go(page, find("link", "Configuration"));
  await type(page, find("textbox", "share.delivery.count.limit"), "3");
  await go(page);
  await check(page, "queue-configuration");
  assert.match(tool("configs", "--describe", "--group", "mailers"), /share\.delivery\.count\.limit=3/);

  await go(page, find("link", "Dead-letter queue"));
  await unfold("Redrive");
  await check(page, "queue-dead-letters");
  const second = await page.context().newPage();
  await second.goto(page.url());
  await second.locator("summary", { hasText: "Redrive" }).click();
  await go(page, find("button", "Send 2 records"));
  await shows("The redrive sent 2 records");
  await check(page, "queue-redriven");
  await go(second, find("button", "Send 2 records", second));
  await shows("already been redriven", second);
  await second.close();
  assert.equal(endOffset("jobs"), "4");

  await section("Groups");
  await find("link", "mailers").waitFor();
  assert.equal(await find("link", /^(workers|mailers\.redrive)$/).count(), 0);
  await go(page, find("link", "Internal"));
  await find("link", "mailers.redrive").waitFor();
  await find("link", "workers").waitFor();
  await check(page, "groups-internal");
});

test("tiered and diskless topics are marked and show their sizes", skipsKafka, async () => {
  const [address, url] = [`${host}:9292`, `http://${host}:9221`];
  await start(["start", properties("tiered", {
    listeners: `PLAINTEXT://${address}`,
    "log.dirs": join(folder, "tiered"),
    "remote.log.storage.system.enable": true,
    "ottla.remote.storage.url": `file://${join(folder, "bucket")}`,
    "rlmm.config.remote.log.metadata.topic.num.partitions": 1,
    "remote.log.manager.task.interval.ms": 200,
    "log.retention.check.interval.ms": 200,
    "log.initial.task.delay.ms": 0,
    "ottla.iceberg.listener": `${host}:9281`,
    "ottla.topic.protected": "pay.*",
    "confluent.schema.registry.url": REGISTRY,
    "ottla.console.registry.url": REGISTRY,
    "ottla.console.listener": url,
  })], url);
  const tiered = ["remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=1"];
  for (const [topic, settings] of Object.entries({ archive: tiered, clicks: ["ottla.diskless.enable=true"], plain: [] })) {
    ottla(["topics", "--bootstrap-server", address, "--create", "--topic", topic, ...settings.flatMap((line) => ["--config", line])]);
    ottla(["console-producer", "--bootstrap-server", address, "--topic", topic], `${"x".repeat(1000)}\n`.repeat(3000));
  }
  const own = await open(browser, url);
  await until("most of the archive has left the disk", async () => {
    await own.goto("/topics?whole");
    return own.getByRole("row", { name: /^archive tiered 1 3,000 3\.\d MB \d+ KB [23]\.\d MB/ }).count();
  });
  await own.getByRole("row", { name: /^clicks diskless 1 3,000 3\.\d MB 3\.\d MB 3\.\d MB/ }).waitFor();
  await check(own, "topics-object-storage");
  await own.goto("/topics/archive/partitions");
  await shows("object storage", own);
  await check(own, "partitions-object-storage");

  const features = ["confluent.value.schema.validation=true", "ottla.iceberg.mode=raw", "ottla.iceberg.commit.interval.ms=1000"];
  ottla(["topics", "--bootstrap-server", address, "--create", "--topic", "payments", ...features.flatMap((line) => ["--config", line])]);
  const producer = new kafkajs.Kafka({ brokers: [address], logLevel: kafkajs.logLevel.NOTHING }).producer();
  await producer.connect();
  await assert.rejects(producer.send({ topic: "payments", messages: [{ value: "no schema" }] }), { type: "INVALID_RECORD" });
  await producer.disconnect();
  await until("the table has a writer", async () => {
    await own.goto("/topics/payments/flow?whole");
    return own.getByText("Iceberg table topics.payments").count();
  });
  await check(own, "flow-iceberg");
  await go(own, find("link", "1 batch rejected", own));
  await shows("Last rejection", own);
  await check(own, "schema-validation");
  await own.goto("/topics");
  await find("row", /^payments validated Iceberg protected/, own).waitFor();
  await own.context().close();
});

test("schemas show their difference, and statements run", async () => {
  await section("Schemas");
  await check(page, "schemas");
  await go(page, find("link", "payments-value"));
  await shows("currency");
  await check(page, "schema");
  assert.ok((await tokens(page.locator("ins"), "string")).includes('"currency"'));
  const schema = 'syntax = "proto3";\n\nmessage Refund {\n  int64 cents = 1;\n}\n';
  await post(`${REGISTRY}/subjects/refunds-value/versions`, { schemaType: "PROTOBUF", schema });
  await page.goto("/schemas?subject=refunds-value");
  await check(page, "schema-protobuf");
  assert.deepEqual(await tokens(page, "keyword"), ["syntax", "message", "int64"]);
  await section("Queries");
  await type(page, find("textbox", "Statement"), `
    CREATE STREAM orders (total DOUBLE, country STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');
    SELECT total FROM orders WHERE total > 298 AND total < 299;
    CREATE STREAM large AS SELECT * FROM orders WHERE total > 200;`);
  await go(page, find("button", "Run"));
  await find("cell", "298.5").waitFor();
  await check(page, "queries");
  await go(page, find("link", "Open the query"));
  await check(page, "query");
  assert.ok((await tokens(page, "keyword")).includes("SELECT"));
});

test("brokers, transactions, security and activity are shown", async () => {
  for (const name of ["Mirrors", "Transactions", "Security", "Activity", "Brokers"]) {
    await section(name);
    await check(page, name.toLowerCase());
  }
  await page.keyboard.press("j");
  await go(page);
  await check(page, "broker");
  await section("Brokers");
  await go(page, find("link", "Balancing"));
  await shows(skipsKafka.skip ? "No balancer" : "Keep the cluster balanced");
  await check(page, "balancing-off");
});

test("a read-only console has no controls, rejects every form, and runs queries", async () => {
  const url = `http://${host}:9521`;
  const servers = ["--listener", url, "--registry", REGISTRY, "--connect", CONNECT, "--sql", SQL];
  await start(["console", "--bootstrap-server", BOOTSTRAP, "--read-only", ...servers], `${url}/topics`);
  const own = await open(browser, url);
  await own.goto("/queries");
  const run = async (statement) => {
    await find("textbox", "Statement", own).fill(statement);
    await go(own, find("button", "Run", own));
  };
  await run("EXPLAIN CREATE STREAM copy AS SELECT * FROM orders; SELECT total FROM orders WHERE total = 298.5;");
  await find("cell", "298.5", own).waitFor();
  await run("SHOW STREAMS; CREATE STREAM copy AS SELECT * FROM orders;");
  await shows("statement 2 may change something", own);
  assert.match(own.complaints.pop(), /403/);
  await check(own, "read-only-queries");
  assert.doesNotMatch(tool("topics", "--list"), /COPY/);

  const token = await own.locator("[name=token]").inputValue();
  const query = await find("link", /^CSAS_LARGE/, own).getAttribute("href");
  for (const path of [
    "/topics", "/topics/orders?produce", "/topics/orders/record?partition=0&offset=0", "/topics/orders/partitions", "/groups?id=billing",
    "/schemas?subject=payments-value", "/connectors?name=notes-to-file", query, "/security", "/topics/orders/config",
  ]) {
    const whole = `${path}${path.includes("?") ? "&" : "?"}whole`;
    const writable = await (await fetch(CONSOLE + whole)).text();
    const actions = [...writable.matchAll(/name="action" value="([^"]*)"/g)].map(([, action]) => action);
    assert.notDeepEqual(actions, [], path);
    for (const action of actions) {
      const response = await own.request.post(path, { form: { token, action }, headers: { Origin: url } });
      assert.equal(response.status(), 403);
      assert.match(await response.text(), /This console is read-only/);
    }
    await own.goto(whole);
    assert.deepEqual(await own.locator("form[method=post], .action, .bar > a.button").allTextContents(), [], path);
  }
  await check(own, "read-only-configuration");
  await own.context().close();
});

test("a stalled balancer is found from the overview, and its page follows a decommission", skipsKafka, async () => {
  const url = `http://${host}:9321`;
  const address = (id) => `${host}:94${id}2`;
  const startNode = (id, settings) => start(["start", properties(`node-${id}`, {
    "node.id": id,
    "process.roles": "broker",
    listeners: `PLAINTEXT://${address(id)}`,
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.bootstrap.servers": `${host}:9413`,
    "log.dirs": join(folder, `node-${id}`),
    "ottla.auto.format": true,
    "ottla.http.listener": `${host}:94${id}4`,
    // Small fetches let the throttle hold back a small topic.
    "replica.fetch.max.bytes": 16_384,
    "broker.heartbeat.interval.ms": 500,
    ...settings,
  })], `http://${host}:94${id}4/readyz`);
  const run = (subcommand, ...words) => ottla([subcommand, ...words, "--bootstrap-server", address(1)]);
  await startNode(1, {
    "process.roles": "broker,controller",
    listeners: `PLAINTEXT://${address(1)},CONTROLLER://${host}:9413`,
    "ottla.console.listener": url,
    "ottla.console.cluster.name": "production",
    "ottla.balancer.mode": "continuous",
    "ottla.balancer.heal.after.ms": 0,
    "ottla.balancer.disk.max.load": 0.99,
    "ottla.balancer.throttle.bytes.per.second": 1000,
  });
  const second = await startNode(2);
  run("topics", "--create", "--topic", "orders", "--partitions", "24", "--replication-factor", "2");
  const lines = Array.from({ length: 24_000 }, (_, index) => `${index}\t${"x".repeat(500)}`);
  ottla(["console-producer", "--bootstrap-server", address(1), "--topic", "orders", "--reader-property", "parse.key=true"], lines.join("\n"));
  const own = await open(browser, url);
  await own.goto("/brokers/balancing");
  await shows("Nothing has to move", own);
  await check(own, "balancing-balanced");

  second.kill();
  await shows("Stalled", own);
  await own.goto("/");
  await shows("24 obstacles", own);
  await check(own, "overview-stalled");
  await go(own, find("link", "Show all obstacles", own));
  await shows("1 of 2 brokers are fenced", own);
  await check(own, "balancing-stalled");

  await startNode(3);
  await startNode(2);
  run("configs", "--alter", "--broker", "2", "--add-config", "ottla.decommission=true");
  await find("row", /^Node 2/, own).waitFor();
  await shows("Remaining time", own);
  await shows("1.0 KB/s per broker", own);
  await check(own, "balancing-moving");
  await go(own, find("link", "Show partitions", own));
  await check(own, "brokers-moving");
  await own.goto("/brokers/balancing");
  const fast = "ottla.balancer.throttle.bytes.per.second=1000000000";
  run("configs", "--alter", "--entity-type", "brokers", "--entity-default", "--add-config", fast);
  await shows("Finished: node 2", own);
  await own.context().close();
});

test("a form of another site changes nothing", async () => {
  await page.goto("/topics");
  const token = await page.locator("[name=token]").first().inputValue();
  const fields = Object.entries({ token, action: "create", name: "foreign" }).map(([name, value]) => `<input name=${name} value="${value}">`);
  // Another port of the same host is sent the cookie, and here it even has the token.
  const site = createServer((_, response) => {
    response.setHeader("Content-Type", "text/html").end(`<form method=post action=${CONSOLE}/topics>${fields.join("")}<button>Go</button></form>`);
  });
  await once(site.listen(0, host), "listening");
  const foreign = await page.context().newPage();
  await foreign.goto(`http://${host}:${site.address().port}/`);
  site.close();
  await go(foreign, find("button", "Go", foreign));
  await foreign.getByRole("alert").getByText("may not use this console").waitFor();
  await foreign.close();
  assert.doesNotMatch(tool("topics", "--list"), /foreign/);
});

test("two users see and change only what is theirs", skipsKafka, async () => {
  const [address, secured] = [`${host}:9192`, `http://${host}:9121`];
  const login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=admin password=secret";
  await start(["start", properties("secured", {
    listeners: `SASL_PLAINTEXT://${address}`,
    "log.dirs": join(folder, "secured"),
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "listener.name.sasl_plaintext.plain.sasl.jaas.config": `${login} user_admin=secret user_alice=hers user_bob=his;`,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:admin",
    "ottla.console.listener": secured,
    "ottla.console.connect.url": CONNECT,
  })], secured);
  const client = { "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": `${login};` };
  const admin = (verb, ...words) => ottla([verb, "--bootstrap-server", address, "--command-config", properties("admin", client), ...words]);
  for (const [user, operation] of [["alice", "All"], ["bob", "Read"]]) {
    admin("topics", "--create", "--topic", `of-${user}`);
    admin("acls", "--add", "--allow-principal", `User:${user}`, "--operation", operation, "--topic", `of-${user}`);
  }
  for (const [user, password, other] of [["alice", "hers", "bob"], ["bob", "his", "alice"]]) {
    const own = await open(browser, secured);
    await own.goto("/topics");
    await type(own, find("textbox", "User", own), user);
    await type(own, find("textbox", "Password", own), "wrong");
    await go(own);
    await own.getByRole("alert").waitFor();
    await check(own, "login");
    await type(own, find("textbox", "Password", own), password);
    await go(own, find("button", "Log in", own));
    assert.equal(await find("link", `of-${other}`, own).count(), 0);
    await go(own, find("link", `of-${user}`, own));
    assert.equal(await find("button", "Produce", own).count(), user === "alice" ? 1 : 0);
    await check(own, `of-${user}`);
    for (const path of ["", "connectors", "groups", "brokers", "brokers/balancing", "security", "activity", "transactions", `topics/of-${other}`]) {
      await own.goto(`/${path}?whole`);
      assert.doesNotMatch(await own.getByRole("main").innerText(), new RegExp(`notes-to-file|User:${other}|${path.includes(other) ? "partition" : `of-${other}`}`));
    }
    await go(own, find("button", "Log out", own));
    await find("button", "Log in", own).waitFor();
    await own.context().close();
  }
});

test("the list of 5,000 topics has pages and a filter", async () => {
  const admin = new kafkajs.Kafka({ brokers: [BOOTSTRAP], requestTimeout: 120_000 }).admin();
  const topics = Array.from({ length: 5000 }, (_, index) => ({ topic: `many-${index}`, numPartitions: 1 }));
  await admin.createTopics({ topics, waitForLeaders: false, timeout: 120_000 });
  await admin.disconnect();
  await until("the list has all topics", async () => {
    await page.goto("/topics?filter=many-");
    return page.getByText("1 to 100 of 5,000").count();
  });
  await type(page, find("searchbox", "Filter topics"), "many-4999");
  await find("link", "many-4999").waitFor();
});
