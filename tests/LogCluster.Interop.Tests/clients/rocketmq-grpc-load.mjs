// Sends numbered messages until its input ends, and checks that a push consumer, a simple consumer and a FIFO consumer each receive every
// acknowledged one. It prints "progress" for each 100 of them. The group "ordered" requires share.ordering=key.
// Usage: node rocketmq-grpc-load.mjs ENDPOINT...
import assert from "node:assert/strict";
import net from "node:net";
import { pipeline } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, ConsumeResult, retry } from "./rocketmq-grpc.mjs";

// A load balancer that prefers the first node, which the test kills.
const nodes = process.argv.slice(2).map((endpoint) => endpoint.split(":"));
const balancer = net.createServer({ noDelay: true }, function forward(client, index = 0) {
  const [host, port] = nodes[index];
  const node = net.connect({ host, port, noDelay: true }, () => pipeline(client, node.off("error", tryNext), client, () => {}));
  const tryNext = () => (index + 1 < nodes.length ? forward(client, index + 1) : client.destroy());
  node.once("error", tryNext);
});
await new Promise((resolve) => balancer.listen(0, "127.0.0.1", resolve));
const clients = connect(`127.0.0.1:${balancer.address().port}`);

const [topic, lanes] = ["load", [...Array(8).keys()]];
const [acknowledged, seen] = [[], { push: new Set(), simple: new Set(), ordered: new Set() }];
let isSending = true;
process.stdin.on("end", () => (isSending = false)).resume();

await clients.push("push", topic, (message) => (seen.push.add(`${message.body}`), ConsumeResult.SUCCESS));
const overtaking = [];
await clients.push("ordered", topic, (message) => {
  const [lane, step] = `${message.body}`.split(":");
  if (message.messageGroup && step > 0 && !seen.ordered.has(`${lane}:${step - 1}`)) overtaking.push(`${message.body}`);
  seen.ordered.add(`${message.body}`);
  return ConsumeResult.SUCCESS;
});
const simple = await clients.simple("simple", topic);
(async () => {
  for (;;) {
    const messages = await retry(() => simple.receive(32, 10_000));
    for (const message of messages) seen.simple.add(`${message.body}`);
    // After a failover, a receipt handle is invalid, and its message is delivered again.
    await Promise.all(messages.map((message) => retry(() => simple.ack(message)).catch((error) => assert.equal(error.code, 40013))));
  }
})();

const producer = await clients.producer(topic);
await Promise.all(
  lanes.map(async (lane) => {
    const kind = [{}, { delay: 200 }, { messageGroup: `lane-${lane}` }, { messageGroup: `lane-${lane}` }][lane % 4];
    for (let step = 0; isSending; step++) {
      await retry(() => producer.send({ topic, body: Buffer.from(`${lane}:${step}`), ...kind }));
      if (acknowledged.push(`${lane}:${step}`) % 100 === 0) console.log("progress");
      await sleep(10);
    }
  }),
);

const countMissing = () => Object.values(seen).map((received) => acknowledged.filter((body) => !received.has(body)).length);
for (const deadline = Date.now() + 180_000; countMissing().some(Boolean) && Date.now() < deadline; ) await sleep(200);
assert.deepEqual(countMissing(), [0, 0, 0]);
assert.deepEqual(overtaking, []);
console.log(`received all ${acknowledged.length}`);
process.exit(0);
