import { Partitioners } from "kafkajs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster } from "./cluster";

export const producerOptions = { createPartitioner: Partitioners.DefaultPartitioner };

/** Steady traffic: orders that one group reads, and payments. Returns a function that ends it. */
export async function openShop(cluster: Cluster) {
  await cluster.logctl("topics create orders payments --partitions 6");
  const producer = cluster.kafka.producer(producerOptions);
  const consumer = cluster.kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 300, heartbeatInterval: 500 });
  await producer.connect();
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await consumer.run({ eachMessage: async () => {} });
  const stop = new AbortController();
  let id = 0;
  const order = () => ({
    key: `customer-${++id % 97}`,
    value: JSON.stringify({ id, item: ["tea", "coffee", "cocoa"][id % 3], cents: (id * 37) % 5000 }),
    headers: { source: "web" },
  });
  void (async () => {
    while (!stop.signal.aborted) {
      const messages = Array.from({ length: 60 + 30 * Math.sin(Date.now() / 9000) }, order);
      // A test kills a node.
      await producer
        .sendBatch({
          topicMessages: [
            { topic: "orders", messages },
            { topic: "payments", messages: messages.slice(25) },
          ],
        })
        .catch(() => {});
      await sleep(300);
    }
  })();
  return async () => {
    stop.abort();
    await Promise.race([Promise.allSettled([producer.disconnect(), consumer.disconnect()]), sleep(5000)]);
  };
}
