// The tour of AmqpClientTests with amqplib. usage: amqplib-tour.mjs URI NAME
import amqp from "amqplib";

const [uri, name] = process.argv.slice(2);
const connection = await amqp.connect(uri);
const channel = await connection.createConfirmChannel();
await channel.assertExchange(name, "topic");
await channel.assertQueue(name);
await channel.bindQueue(name, name, "order.*");
const { queue: temporary } = await channel.assertQueue("", { exclusive: true });
await channel.bindQueue(temporary, name, "#.large");

channel.on("return", (message) => console.log("returned", message.fields.replyCode));
const properties = { contentType: "text/plain", persistent: true, headers: { count: 7, shop: { city: "Oslo" } } };
for (const body of ["one", "two"]) channel.publish(name, "order.paid", Buffer.from(body), properties);
channel.publish(name, "large", Buffer.alloc(300_000));
channel.publish(name, "nowhere", Buffer.from("lost"), { mandatory: true });
await channel.waitForConfirms();
console.log("ready", (await channel.checkQueue(name)).messageCount);
console.log("large", (await channel.get(temporary, { noAck: true })).content.length);

const other = await connection.createChannel();
await channel.prefetch(1);
await new Promise((cancelled) =>
  channel.consume(name, (message) => {
    if (message === null) return cancelled();
    const { contentType, headers } = message.properties;
    console.log(`${message.content}`, message.fields.redelivered, contentType, headers.count + 1, headers.shop.city);
    if (`${message.content}` === "two") other.deleteQueue(name);
    else if (message.fields.redelivered) channel.ack(message);
    else channel.nack(message);
  }),
);
console.log("cancelled");
other.on("error", () => {});
await other.checkQueue(name).catch((error) => console.log("closed", error.code));
await connection.close();
