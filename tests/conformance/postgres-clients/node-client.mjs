// node-postgres, which sends untyped parameters in text, and uses the simple protocol for a query without parameters.
import { json } from "node:stream/consumers";
import { inspect } from "node:util";
import pg from "pg";

const cases = await json(process.stdin);

// The driver's users pass the other types as strings.
const CONVERSIONS = {
  bool: (text) => text === "true",
  int4: Number,
  int8: BigInt,
  float8: Number,
  bytea: (text) => Buffer.from(text, "hex"),
  timestamp: (text) => new Date(text),
  "int4[]": (texts) => texts.map(Number),
};

function values(parameters) {
  return parameters.map(([type, value]) => (value !== null && type in CONVERSIONS ? CONVERSIONS[type](value) : value));
}

async function report(name, body) {
  const client = new pg.Client(`postgresql://postgres@${process.argv[2]}/postgres`);
  try {
    await client.connect();
    console.log(JSON.stringify({ case: name, result: await body(client) }));
  } catch (error) {
    console.log(JSON.stringify({ case: name, failure: `${error.code}: ${error.message}` }));
  } finally {
    await client.end();
  }
}

async function table(client, text, options = {}) {
  const { fields, rows, command, rowCount } = await client.query({ text, rowMode: "array", ...options });
  return {
    columns: fields.map((field) => `${field.name} ${field.dataTypeID}`),
    rows: rows.map((row) => row.map((value) => inspect(value, { depth: null }))),
    status: `${command} ${rowCount}`,
  };
}

for (const query of cases.queries) {
  await report(query.name, async (client) => {
    const results = [];
    for (let run = 0; run < query.runs; run++) {
      // A name makes it a prepared statement.
      results.push(await table(client, query.sql, { values: values(query.parameters), name: run > 0 ? "repeated" : undefined }));
    }
    return results;
  });
}
for (const [state, sql] of Object.entries(cases.errors)) {
  await report(`error ${state}`, async (client) => [
    await client.query(sql).catch((error) => error.code),
    await client.query({ text: sql, name: "failing" }).catch((error) => error.code),
    await table(client, "SELECT 1 AS one"),
  ]);
}
await report("empty query", (client) => table(client, "-- nothing"));
await report("row limit", (client) => table(client, cases.orders, { rows: 10 }));
await report("insert in a transaction", async (client) => {
  const results = [await table(client, "BEGIN")];
  for (const row of cases.inserted) {
    results.push(await table(client, cases.insert, { values: values(row) }));
  }
  return [...results, await table(client, "COMMIT")];
});
await report("written", (client) => table(client, cases.written));
