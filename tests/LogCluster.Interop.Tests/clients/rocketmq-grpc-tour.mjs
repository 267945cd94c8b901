// Runs one scenario with the official Node.js client, on a topic and a group with the scenario's name. It fails with an assertion.
// Usage: node rocketmq-grpc-tour.mjs ENDPOINT SCENARIO
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { createConnection } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { crc32, gzipSync } from "node:zlib";
import grpc from "@grpc/grpc-js";
import definition from "rocketmq-client-nodejs/proto/apache/rocketmq/v2/definition_pb.js";
import stubs from "rocketmq-client-nodejs/proto/apache/rocketmq/v2/service_grpc_pb.js";
import service from "rocketmq-client-nodejs/proto/apache/rocketmq/v2/service_pb.js";
import { connect, ConsumeResult, FilterExpression, retry } from "./rocketmq-grpc.mjs";

const [endpoint, name] = process.argv.slice(2);
const { Code, FilterType, TransactionResolution } = definition;
const clients = connect(endpoint);
const send = (producer, body, more) => retry(() => producer.send({ topic: name, body: Buffer.from(body), ...more }));
const textsOf = (messages) => messages.map((message) => `${message.body}`).sort();

async function receive(consumer, count, { invisibleMs = 60_000, acknowledges = true } = {}) {
  const messages = [];
  while (messages.length < count) {
    for (const message of await retry(() => consumer.receive(count - messages.length, invisibleMs))) {
      assert.ok(!message.corrupted);
      messages.push(message);
      if (acknowledges) await retry(() => consumer.ack(message));
    }
  }
  return messages;
}

// Sends one request to NAME_SERVER, and returns the header of its response.
async function callRemoting(code, extFields, body = "") {
  const [host, port] = process.env.NAME_SERVER.split(":");
  const [sizes, header] = [Buffer.alloc(8), JSON.stringify({ code, extFields, opaque: 1, flag: 0, language: "JAVA", version: 475 })];
  sizes.writeInt32BE(4 + header.length + body.length);
  sizes.writeInt32BE(header.length, 4);
  const socket = createConnection(Number(port), host);
  socket.write(Buffer.concat([sizes, Buffer.from(header + body)]));
  const [response] = await once(socket, "data");
  socket.destroy();
  return JSON.parse(response.subarray(8, 8 + response.readInt32BE(4)));
}

const scenarios = {
  async normal() {
    const [producer, consumer] = [await clients.producer(name), await clients.simple(name, name)];
    assert.deepEqual(await consumer.receive(1, 10_000), []);
    const properties = new Map([
      ["city", "茶"],
      ["x-delay-ms", "3600000"],
    ]);
    const receipt = await send(producer, "tea", { tag: "paid", keys: ["order-17", "shop"], properties });
    const [message] = await receive(consumer, 1);
    assert.deepEqual(
      [message.messageId, message.topic, `${message.body}`, message.tag, message.keys, message.properties, message.deliveryAttempt],
      [receipt.messageId, name, "tea", "paid", ["order-17", "shop"], properties, 1],
    );
    await consumer.ack(message);
    const large = "0123456789".repeat(400_000);
    // Concurrent sends share the flow control window of their connection.
    await Promise.all([1, 2, 3, 4].map(() => producer.send({ topic: name, body: Buffer.from(large) })));
    for (const one of await receive(consumer, 4)) assert.ok(`${one.body}` === large);
    await assert.rejects(send(producer, large + large), { code: Code.MESSAGE_BODY_TOO_LARGE });
    assert.ok(textsOf(await receive(await clients.simple(`${name}-late`, name), 5)).includes("tea"));
    await consumer.shutdown();
  },

  // The topic has rocketmq.message.type=FIFO.
  async typed() {
    const producer = await clients.producer(name);
    await assert.rejects(send(producer, "plain"), { code: Code.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE });
    await send(producer, "ordered", { messageGroup: "order-17" });
    assert.deepEqual(textsOf(await receive(await clients.simple(name, name), 1)), ["ordered"]);
  },

  // A member with a new filter joins just before its messages arrive.
  async refiltered() {
    const producer = await clients.producer(name);
    await send(producer, "old", { tag: "old" });
    const { promise: started, resolve } = Promise.withResolvers();
    await clients.push(name, name, () => (resolve(), ConsumeResult.SUCCESS), "old");
    await started;
    const joined = await clients.simple(name, name, "new");
    await retry(() => joined.receive(1, 10_000));
    for (let index = 0; index < 20; index++) await send(producer, "new", { tag: "new" });
    await receive(joined, 20);
  },

  // Creates and deletes the group with the Remoting requests of mqadmin.
  async provisioned() {
    assert.equal((await callRemoting(200, {}, JSON.stringify({ groupName: name, retryMaxTimes: 3 }))).code, 0);
    await send(await clients.producer(name), "tea");
    const consumer = await clients.simple(name, name);
    assert.deepEqual(textsOf(await receive(consumer, 1)), ["tea"]);
    assert.equal((await callRemoting(200, {}, JSON.stringify({ groupName: name }))).code, 0);
    assert.match((await callRemoting(208, { consumerGroup: name })).remark, /logctl groups describe/);
    await consumer.shutdown();
    while ((await callRemoting(207, { groupName: name })).code !== 0) await sleep(500);
  },

  // The topic has a record with a timestamp in 2020.
  async backlog() {
    assert.deepEqual(textsOf(await receive(await clients.simple(name, name), 1)), ["old"]);
  },

  async invisible() {
    const [producer, consumer] = [await clients.producer(name), await clients.simple(name, name)];
    await send(producer, "slow");
    const [first] = await receive(consumer, 1, { invisibleMs: 500, acknowledges: false });
    const [second] = await receive(consumer, 1, { acknowledges: false });
    assert.equal(second.messageId, first.messageId);
    await assert.rejects(consumer.ack(first), { code: Code.INVALID_RECEIPT_HANDLE });
    const changedAt = Date.now();
    await consumer.changeInvisibleDuration(second, 3_000);
    const [third] = await receive(consumer, 1);
    assert.equal(third.messageId, first.messageId);
    assert.ok(Date.now() - changedAt >= 3_000);
  },

  // The group has share.ordering=key and rocketmq.grpc.retries.max=2.
  async fifo() {
    const producer = await clients.producer(name);
    const [groups, steps] = [["a", "b", "c"], [...Array(20).keys()]];
    for (const step of steps) await Promise.all(groups.map((messageGroup) => send(producer, `${step}`, { messageGroup })));
    const seen = { a: [], b: [], c: [] };
    const consume = async (message) => {
      await sleep(Math.random() * 10);
      seen[message.messageGroup].push(Number(message.body));
      return `${message.messageGroup}${message.body}` === "a5" ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
    };
    await Promise.all([clients.push(name, name, consume), clients.push(name, name, consume)]);
    const [dead] = await receive(await clients.simple(`${name}-operator`, `%DLQ%${name}`), 1);
    assert.deepEqual([dead.messageGroup, `${dead.body}`, dead.keys], ["a", "5", []]);
    while (!groups.every((group) => seen[group].includes(19))) await sleep(50);
    assert.deepEqual(seen, { a: steps.toSpliced(5, 0, 5, 5), b: steps, c: steps });
  },

  async delayed() {
    const [producer, consumer] = [await clients.producer(name), await clients.simple(name, name)];
    const early = await send(producer, "early", { delay: 1 });
    const deliveryTimestamp = new Date(Date.now() + 10_000);
    const recalled = await send(producer, "recalled", { deliveryTimestamp });
    assert.equal((await producer.recallMessage(name, recalled.recallHandle)).messageId, recalled.messageId);
    await send(producer, "due", { deliveryTimestamp });
    await assert.rejects(producer.recallMessage(name, early.recallHandle), /already due/);
    await assert.rejects(producer.recallMessage(name, `${recalled.recallHandle}0`), /not the recall handle/);
    await assert.rejects(producer.recallMessage(name, "17:delayed"), /not the recall handle/);
    const messages = await receive(consumer, 2);
    assert.deepEqual(textsOf(messages), ["due", "early"]);
    assert.ok(Date.now() >= deliveryTimestamp);
    assert.deepEqual(messages[1].deliveryTimestamp, deliveryTimestamp);
    assert.deepEqual(await consumer.receive(1, 10_000), []);
  },

  async transactional() {
    const checked = [];
    const check = async (message) => (checked.push(`${message.body}`), TransactionResolution.COMMIT);
    const [producer, consumer] = [await clients.producer(name, { check }), await clients.simple(name, name)];
    const prepare = (body) =>
      retry(async () => {
        const transaction = producer.beginTransaction();
        await producer.send({ topic: name, body: Buffer.from(body) }, transaction);
        return transaction;
      });
    const [rolledBack, committed] = [await prepare("rolled back"), await prepare("committed")];
    await rolledBack.rollback();
    await assert.rejects(rolledBack.commit(), /was rolled back/);
    await committed.commit();
    await committed.commit();
    await assert.rejects(committed.rollback(), /was committed/);
    await prepare("undecided");
    assert.deepEqual(textsOf(await receive(consumer, 1)), ["committed"]);
    assert.deepEqual(textsOf(await receive(consumer, 1)), ["undecided"]);
    assert.deepEqual(checked, ["undecided"]);
  },

  async filters() {
    const producer = await clients.producer(name);
    const sendAll = async () => {
      for (const tag of ["red", "green", "blue"]) await send(producer, tag, { tag, properties: new Map([["letters", `${tag.length}`]]) });
    };
    await sendAll();
    assert.deepEqual(textsOf(await receive(await clients.simple("by-tag", name, "red || blue"), 2)), ["blue", "red"]);
    const bySql = await clients.simple("by-sql", name, new FilterExpression("letters > 4", FilterType.SQL));
    assert.deepEqual(textsOf(await receive(bySql, 1)), ["green"]);
    await assert.rejects(clients.simple("by-sql", name, new FilterExpression("letters >", FilterType.SQL)), /is invalid/);

    // The second member knows of the first one's filter, and must leave its messages.
    const [red, blue] = [await clients.simple("mixed", name, "red"), await clients.simple("mixed", name, "blue")];
    await receive(red, 1);
    await blue.receive(10, 10_000);
    await sendAll();
    assert.deepEqual(textsOf(await receive(blue, 1)), ["blue"]);
    assert.deepEqual(textsOf(await receive(red, 1)), ["red"]);
  },

  // The group has rocketmq.grpc.retries.max=6, which exceeds the delivery limit of other share groups.
  async retries() {
    const attempts = [];
    await send(await clients.producer(name), "poison", { tag: "paid", keys: ["order-17"] });
    const consumer = await clients.push(name, name, (message) => (attempts.push(message.deliveryAttempt), ConsumeResult.FAILURE));
    const [dead] = await receive(await clients.simple(`${name}-operator`, `%DLQ%${name}`), 1);
    assert.deepEqual([`${dead.body}`, dead.tag, dead.keys], ["poison", "paid", ["order-17"]]);
    // A stall of the node does not count as an attempt.
    assert.deepEqual([...new Set(attempts)], [1, 2, 3, 4, 5, 6, 7]);
    await consumer.shutdown();
  },

  // Follows a redrive of the previous scenario's dead letter.
  async redriven() {
    const stranger = await clients.simple("retries", "unrelated");
    for (let poll = 0; poll < 3; poll++) assert.deepEqual(await retry(() => stranger.receive(1, 10_000)), []);
    const [message] = await receive(await clients.simple("retries", "retries"), 1);
    assert.deepEqual([message.topic, `${message.body}`, message.deliveryAttempt], ["retries", "poison", 1]);
  },

  // A listener that runs for longer than a lease keeps its message.
  async renewal() {
    let calls = 0;
    const { promise: finished, resolve } = Promise.withResolvers();
    await send(await clients.producer(name), "slow");
    await clients.push(name, name, async () => (calls++, resolve(await sleep(36_000)), ConsumeResult.SUCCESS));
    await finished;
    assert.equal(calls, 1);
  },

  async crossing() {
    const { Consumer, Message, Producer } = (await import("ali-ons")).default;
    const httpclient = { request: () => assert.fail("The client must not use HTTP.") };
    const options = { nameSrv: process.env.NAME_SERVER, httpclient, logger: { debug() {}, info() {}, warn() {}, error() {} } };
    const receipt = await send(await clients.producer(name), "from gRPC", { tag: "new", keys: ["k1", "k2"] });
    const reader = new Consumer({ ...options, consumerGroup: "remoting" }).on("error", console.error);
    const pulled = await new Promise((resolve) => reader.subscribe(name, "new", async (message) => resolve(message)));
    assert.deepEqual([`${pulled.body}`, pulled.properties.KEYS, pulled.properties.UNIQ_KEY], ["from gRPC", "k1 k2", receipt.messageId]);

    const writer = new Producer({ ...options, producerGroup: "old", sendMsgTimeout: 30_000 }).on("error", console.error);
    const sent = new Message(name, "old", "from Remoting");
    Object.assign(sent.properties, { KEYS: "k3 k4", UNIQ_KEY: "C0FFEE" });
    await writer.send(sent);
    const [message] = await receive(await clients.simple(name, name, "old"), 1);
    assert.deepEqual([`${message.body}`, message.tag, message.keys, message.messageId], ["from Remoting", "old", ["k3", "k4"], "C0FFEE"]);
    await assert.rejects(receive(await clients.simple("remoting", name), 1), { code: Code.ILLEGAL_CONSUMER_GROUP });
  },

  // Sends what the client library would reject itself.
  // Sends the start of many requests, and never the rest.
  async hoarding() {
    const sessions = Array.from({ length: 12 }, () => connectHttp2(`http://${endpoint}`).on("error", () => {}));
    const headers = { ":method": "POST", ":path": "/apache.rocketmq.v2.MessagingService/SendMessage", "x-mq-client-id": "hoarder" };
    const closed = Promise.any(sessions.map((session) => new Promise((resolve) => session.on("close", resolve))));
    for (const session of sessions) {
      for (let count = 0; count < 1_000; count++)
        session
          .request(headers)
          .on("error", () => {})
          .write(Buffer.alloc(1));
    }
    assert.notEqual(await Promise.race([closed, sleep(25_000, "open", { ref: false })]), "open");
    sessions.forEach((session) => session.destroy());
  },

  async invalid() {
    const stub = new stubs.MessagingServiceClient(endpoint, grpc.credentials.createInsecure());
    const metadata = new grpc.Metadata();
    const call = (method, request) =>
      new Promise((resolve, reject) =>
        stub[method](request, metadata, (error, response) => (error ? reject(error) : resolve(response.getStatus().getCode()))),
      );
    const resource = (text) => new definition.Resource().setName(text);
    const sendOne = (change, body = Buffer.from("tea")) => {
      const system = new definition.SystemProperties().setMessageId("01");
      const message = new definition.Message().setTopic(resource(name)).setSystemProperties(system).setBody(body);
      change(system, message);
      return call("sendMessage", new service.SendMessageRequest().setMessagesList([message]));
    };
    assert.equal(await sendOne(() => {}), Code.CLIENT_ID_REQUIRED);
    metadata.set("x-mq-client-id", "raw");
    const gzip = (system) => system.setBodyEncoding(definition.Encoding.GZIP);
    const digest = (system, body) =>
      system.setBodyDigest(new definition.Digest().setType(definition.DigestType.CRC32).setChecksum(crc32(body).toString(16)));
    const cases = [
      [Code.MESSAGE_CORRUPTED, (system) => digest(system, "coffee")],
      [Code.ILLEGAL_TOPIC, (_, message) => message.setTopic(resource("a.b"))],
      [Code.ILLEGAL_TOPIC, (_, message) => message.setTopic(resource("%RETRY%billing"))],
      [Code.ILLEGAL_MESSAGE_ID, (_, message) => message.clearSystemProperties()],
      [Code.ILLEGAL_MESSAGE_TAG, (system) => system.setTag("a|b")],
      [Code.ILLEGAL_MESSAGE_KEY, (system) => system.setKeysList([" "])],
      [Code.ILLEGAL_MESSAGE_PROPERTY_KEY, (_, message) => message.getUserPropertiesMap().set("DELAY", "3")],
      [Code.MESSAGE_PROPERTIES_TOO_LARGE, (_, message) => message.getUserPropertiesMap().set("note", "x".repeat(40_000))],
      [Code.MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, (system) => system.setMessageType(definition.MessageType.FIFO)],
      [Code.UNSUPPORTED, (system) => system.setPriority(3)],
      [Code.MESSAGE_CORRUPTED, gzip, gzipSync("tea").fill(7, 10, 14)],
      [Code.MESSAGE_BODY_TOO_LARGE, gzip, gzipSync(Buffer.alloc(50 << 20))],
      [Code.MESSAGE_BODY_TOO_LARGE, () => {}, Buffer.alloc(17 << 20)],
    ];
    for (const [code, change, body] of cases) assert.equal(await sendOne(change, body), code, `${change}`);
    assert.equal(await call("sendMessage", new service.SendMessageRequest()), Code.MESSAGE_CORRUPTED);
    assert.equal(await call("getOffset", new service.GetOffsetRequest()), Code.UNSUPPORTED);
    const entry = new service.AckMessageEntry().setReceiptHandle("nonsense");
    const ack = new service.AckMessageRequest().setGroup(resource(name)).setEntriesList([entry]);
    assert.equal(await call("ackMessage", ack), Code.INVALID_RECEIPT_HANDLE);
    // NewLife.RocketMQ names no endpoints.
    assert.equal(await call("queryRoute", new service.QueryRouteRequest().setTopic(resource(name))), Code.OK);
    assert.equal(await sendOne((system) => digest(gzip(system), gzipSync("valid")), gzipSync("valid")), Code.OK);
    const consumer = await clients.simple(name, name);
    await assert.rejects(consumer.receive(1, 13 * 3_600_000), { code: Code.ILLEGAL_INVISIBLE_TIME });
    assert.deepEqual(textsOf(await receive(consumer, 1)), ["valid"]);
    assert.deepEqual(await consumer.receive(1, 10_000), []);
  },

  // The user may use the topic and the group with this name, and only describe the topic "forbidden".
  async secured() {
    await send(await clients.producer(name), "tea");
    assert.deepEqual(textsOf(await receive(await clients.simple(name, name), 1)), ["tea"]);
    const producer = await clients.producer("forbidden");
    for (const more of [{}, { delay: 1_000 }])
      await assert.rejects(send(producer, "x", { topic: "forbidden", ...more }), { code: Code.FORBIDDEN });
    await assert.rejects(producer.recallMessage("forbidden", "recall:9999999999999:01"), /may not write/i);
    await assert.rejects(receive(await clients.simple(name, "forbidden"), 1), { code: Code.FORBIDDEN });
    await assert.rejects(clients.simple("forbidden", name), /no ACL grants/);
  },

  async unauthenticated() {
    await assert.rejects(clients.producer("secured"), (error) => error.cause.cause.code === Code.UNAUTHORIZED);
  },
};

await scenarios[name]();
process.exit(0);
