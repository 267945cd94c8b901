// Sends one message over AMQP 1.0 with rhea, and receives it. Usage: node hello.cjs amqp://HOST:PORT
const rhea = require("rhea");

const { hostname: host, port } = new URL(process.argv[2]);
const connection = rhea.connect({ host, port, username: "guest", password: "guest" });
connection.open_sender("orders").once("sendable", ({ sender }) => sender.send({ body: "tea" }));
connection.open_receiver({ source: "orders", autoaccept: false }).on("message", ({ message, delivery }) => {
  console.log(`received: ${message.body}`);
  delivery.accept();
  connection.close();
});
