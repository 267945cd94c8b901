// Runs the compat image in Testcontainers' Kafka module, and uses its plain listener and the one with TLS and a login.
// usage: node testcontainers.cjs IMAGE SECRETS
const { readFileSync } = require("node:fs");
const { KafkaContainer } = require("@testcontainers/kafka");
const { Kafka, logLevel } = require("kafkajs");

const [image, secrets] = process.argv.slice(2);

async function use(container, port, security) {
  const started = await container.start();
  try {
    const brokers = [`${started.getHost()}:${started.getMappedPort(port)}`];
    const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING, ...security }).producer();
    await producer.connect();
    await producer.send({ topic: "greetings", messages: [{ value: `Hello on ${port}` }] });
    await producer.disconnect();
    console.log((await started.exec(["logctl", "consume", "greetings"])).stdout);
  } finally {
    await started.stop();
  }
}

async function main() {
  await use(new KafkaContainer(image), 9093);
  const secured = new KafkaContainer(image).withKraft().withSaslSslListener({
    port: 9096,
    sasl: { mechanism: "SCRAM-SHA-512", user: { name: "alice", password: "wonderland" } },
    keystore: { content: readFileSync(`${secrets}/node.p12`), passphrase: readFileSync(`${secrets}/password`, "utf8").trim() },
  });
  await use(secured, 9096, {
    ssl: { ca: readFileSync(`${secrets}/ca.pem`) },
    sasl: { mechanism: "scram-sha-512", username: "alice", password: "wonderland" },
  });
}

main();
