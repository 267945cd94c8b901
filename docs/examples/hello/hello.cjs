// Writes a record, and reads it in a consumer group. Usage, after "npm install kafkajs": node hello.cjs [HOST:PORT]
const { Kafka, logLevel } = require("kafkajs");

async function main() {
  const kafka = new Kafka({ brokers: [process.argv[2] ?? "localhost:9092"], logLevel: logLevel.NOTHING });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "hello-javascript", messages: [{ value: "Hello from JavaScript" }] });
  await producer.disconnect();

  const consumer = kafka.consumer({ groupId: "hello-javascript", maxWaitTimeInMs: 500 });
  await consumer.connect();
  await consumer.subscribe({ topic: "hello-javascript", fromBeginning: true });
  const { message } = await new Promise((resolve) => consumer.run({ eachMessage: async (received) => resolve(received) }));
  console.log(message.value.toString());
  await consumer.disconnect();
}

main();
