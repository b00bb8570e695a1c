// Serializers of @confluentinc/schemaregistry and @kafkajs/confluent-schema-registry, with records on their way through a
// topic.

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, test } from 'node:test'

import confluent from '@confluentinc/schemaregistry'
import kafkajsRegistry from '@kafkajs/confluent-schema-registry'
import kafkajs from 'kafkajs'

import { host, properties, start, stopAll } from '../harness/harness.mjs'

const { AvroDeserializer, AvroSerializer, JsonDeserializer, JsonSerializer, SchemaRegistryClient, SerdeType } = confluent
const { SchemaRegistry, SchemaType } = kafkajsRegistry

const url = await startRegistry()
const kafka = new kafkajs.Kafka({ brokers: [process.env.OTTLA_BOOTSTRAP], logLevel: kafkajs.logLevel.NOTHING })

const avro = (...extra) => JSON.stringify({
  type: 'record', name: 'Order', namespace: 'com.acme',
  fields: [{ name: 'id', type: 'int' }, { name: 'note', type: 'string' }, ...extra],
})
const jsonSchema = JSON.stringify({
  title: 'Order', type: 'object', properties: { id: { type: 'integer' }, note: { type: 'string' } }, required: ['id'],
})
const protobuf = 'syntax = "proto3"; package acme; message Order { int32 id = 1; string note = 2; }'
const order = { id: 7, note: 'späti' }

// Starts a registry for this file, and returns its address.
async function startRegistry() {
  const address = `http://${host}:8081`
  const file = properties('registry', { listeners: address, 'kafkastore.bootstrap.servers': process.env.OTTLA_BOOTSTRAP })
  after(() => stopAll((registry) => registry.kill()))
  const { firstLine } = await start(['registry', file])
  assert.match(firstLine, /serves schemas/)
  return address
}

// Writes bytes into a topic of their own, and returns what comes back.
async function exchange(topic, value) {
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, messages: [{ value }] })
  await producer.disconnect()
  const consumer = kafka.consumer({ groupId: topic })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const read = await new Promise((resolve) => {
    consumer.run({ eachMessage: async ({ message }) => resolve(message.value) })
  })
  await consumer.disconnect()
  return read
}

for (const [name, schemaType, schema, Serializer, Deserializer] of [
  ['Avro', 'AVRO', avro(), AvroSerializer, AvroDeserializer],
  ['JSON Schema', 'JSON', jsonSchema, JsonSerializer, JsonDeserializer],
]) {
  test(`@confluentinc/schemaregistry exchanges ${name}`, async () => {
    const topic = `confluent-${schemaType}-${randomUUID()}`
    const client = new SchemaRegistryClient({ baseURLs: [url] })
    await client.register(`${topic}-value`, { schemaType, schema })
    const serializer = new Serializer(client, SerdeType.VALUE, { useLatestVersion: true })
    const read = await exchange(topic, await serializer.serialize(topic, order))
    const found = await new Deserializer(client, SerdeType.VALUE, {}).deserialize(topic, read)
    assert.deepEqual({ ...found }, order)
  })
}

for (const [type, schema, incompatible] of [
  [SchemaType.AVRO, avro(), avro({ name: 'price', type: 'double' })],
  [SchemaType.JSON, jsonSchema, jsonSchema.replace('integer', 'string')],
  [SchemaType.PROTOBUF, protobuf, protobuf.replace('int32', 'string')],
]) {
  test(`@kafkajs/confluent-schema-registry exchanges ${type}`, async () => {
    const topic = `kafkajs-${type}-${randomUUID()}`
    const subject = `${topic}-value`
    const registry = new SchemaRegistry({ host: url })
    const { id } = await registry.register({ type, schema }, { subject })
    assert.equal(await registry.getLatestSchemaId(subject), id)
    const read = await exchange(topic, await registry.encode(id, order))
    const found = await new SchemaRegistry({ host: url }).decode(read)
    assert.deepEqual({ id: found.id, note: found.note }, order)
    await assert.rejects(registry.register({ type, schema: incompatible }, { subject }), /incompatible/)
  })
}
