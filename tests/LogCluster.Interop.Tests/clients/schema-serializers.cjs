// Writes a record in each format with Confluent's serializers and with kafkajs's registry client, and reads it with a new client.
// usage: schema-serializers.cjs BOOTSTRAP WRITING_URL READING_URL
const assert = require("node:assert/strict");
const { create } = require("@bufbuild/protobuf");
const { ApiSchema } = require("@bufbuild/protobuf/wkt");
const { fileDesc, messageDesc } = require("@bufbuild/protobuf/codegenv2");
const confluent = require("@confluentinc/schemaregistry");
const { SchemaRegistry } = require("@kafkajs/confluent-schema-registry");
const { Kafka, logLevel } = require("kafkajs");

const [bootstrap, writingUrl, readingUrl] = process.argv.slice(2);
const clientOf = (url) => new confluent.SchemaRegistryClient({ baseURLs: [url] });
const { VALUE } = confluent.SerdeType;
const order = { item: "tea", count: 2 };
const schemas = {
  AVRO: '{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"item","type":"string"},{"name":"count","type":"int"}]}',
  JSON: '{"type":"object","properties":{"item":{"type":"string"},"count":{"type":"integer"}}}',
  PROTOBUF: 'syntax = "proto3"; package shop; message Order { string item = 1; int32 count = 2; }',
};

async function main() {
  const messages = [];
  const ids = {};
  for (const [type, schema] of Object.entries(schemas)) {
    const registry = new SchemaRegistry({ host: writingUrl });
    ids[type] = (await registry.register({ type, schema }, { subject: `kafkajs-${type}` })).id;
    const value = await registry.encode(ids[type], order);
    assert.deepEqual({ ...(await new SchemaRegistry({ host: readingUrl }).decode(value)) }, order);
    messages.push({ value });
  }

  const Order = messageDesc(fileDesc((await clientOf(readingUrl).getBySubjectAndId("", ids.PROTOBUF, "serialized")).schema), 0);
  for (const [format, message] of [["Avro", order], ["Json", order], ["Protobuf", create(Order, order)]]) {
    for (const where of [{}, { schemaIdSerializer: confluent.HeaderSchemaIdSerializer }]) {
      const headers = {};
      const serializer = new confluent[`${format}Serializer`](clientOf(writingUrl), VALUE, { autoRegisterSchemas: true, ...where });
      if (format === "Protobuf") serializer.registry.add(Order);
      const value = await serializer.serialize(format, message, headers);
      assert.equal("__value_schema_id" in headers, "schemaIdSerializer" in where);
      const { item, count } = await new confluent[`${format}Deserializer`](clientOf(readingUrl), VALUE, {}).deserialize(format, value, headers);
      assert.deepEqual({ item, count }, order);
      messages.push({ value, headers });
    }
  }
  assert.equal((await clientOf(readingUrl).getLatestSchemaMetadata("Protobuf-value")).id, ids.PROTOBUF);

  // Generated code, with options and imports.
  const serializer = new confluent.ProtobufSerializer(clientOf(writingUrl), VALUE, { autoRegisterSchemas: true });
  serializer.registry.add(ApiSchema);
  const api = await serializer.serialize("apis", create(ApiSchema, { sourceContext: { fileName: "a" } }));
  assert.equal((await new confluent.ProtobufDeserializer(clientOf(readingUrl), VALUE, {}).deserialize("apis", api)).sourceContext.fileName, "a");

  const producer = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.NOTHING }).producer({ idempotent: true });
  await producer.connect();
  await producer.send({ topic: "scripts", messages });
  await producer.disconnect();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
