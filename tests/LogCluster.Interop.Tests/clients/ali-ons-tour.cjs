// Sends plain, compressed, delayed and retried messages with ali-ons, and prints what a tag filter and an SQL92 filter receive.
// Usage: node ali-ons-tour.cjs NAME_SERVER [ACCESS_KEY SECRET_KEY]
const assert = require("node:assert");
const { Consumer, Message, Producer } = require("ali-ons");

const [nameSrv, accessKeyId, accessKeySecret] = process.argv.slice(2);
// Without nameSrv, the client would ask a public HTTP service for the address.
const httpclient = { request: () => assert.fail("The client must not use HTTP.") };
const logger = { debug() {}, info() {}, warn: console.error, error: console.error };
const options = { nameSrv, accessKeyId, accessKeySecret, httpclient, logger };
const bodyOf = (tag) => `${tag} 茶`.repeat(tag === "large" ? 100_000 : 1);

function receive(consumerGroup, filter, count) {
  const consumer = new Consumer({ ...options, consumerGroup });
  consumer.on("error", console.error);
  const seen = new Set();
  return new Promise((resolve) =>
    consumer.subscribe("tour", filter, async (message) => {
      if (message.tags === "retried" && message.reconsumeTimes === 0) return Consumer.ACTION_RETRY;
      const isCorrect = `${message.body}` === bodyOf(message.tags) && Date.now() >= message.getStartDeliverTime();
      seen.add(isCorrect ? message.tags : `wrong-${message.tags}`);
      if (seen.size === count) resolve([...seen].sort().join(" "));
    }),
  );
}

// A route request has a fixed timeout of three seconds, which a busy machine can exceed.
function send(producer, message, attempts) {
  return producer.send(message).catch((error) => {
    if (attempts === 1 || error.name !== "ResponseTimeoutError") throw error;
    return send(producer, message, attempts - 1);
  });
}

async function main() {
  const producer = new Producer({ ...options, producerGroup: "guides", sendMsgTimeout: 30_000 });
  producer.on("error", console.error);
  await producer.ready();
  for (const tag of ["filtered", "plain", "large", "retried", "delayed"]) {
    const message = new Message("tour", tag, bodyOf(tag));
    message.keys = [tag];
    message.properties.letters = `${tag.length}`;
    if (tag === "delayed") message.setStartDeliverTime(Date.now() + 5_000);
    assert.equal((await send(producer, message, 10)).sendStatus, "SEND_OK");
  }

  const byTag = receive("by-tag", "plain || large || retried || delayed", 4);
  const bySql = receive("by-sql", { expressionType: "SQL92", subString: "letters > 7" }, 1);
  console.log(`${await byTag}\n${await bySql}`);
  process.exit(0);
}

main();
