// Moves messages between two queues with rhea. Usage: node rhea-relay.cjs PORT FROM TO COUNT
const rhea = require("rhea");

const [port, from, to, count] = process.argv.slice(2);
const connection = rhea.connect({ host: "127.0.0.1", port, max_frame_size: 16_384, reconnect: false });
const sender = connection.open_sender(to);
const unsettled = [];
let moved = 0;
connection.open_receiver({ source: from, autoaccept: false, credit_window: 10 }).on("message", ({ message, delivery }) => {
  unsettled.push(delivery);
  sender.send(message);
});
sender.on("accepted", () => {
  unsettled.shift().accept();
  if (++moved === Number(count)) connection.close();
});
