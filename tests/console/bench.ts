// "make bench ARGS=console". It lives here because it needs the browser.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { asScript, test } from "./browser";
import { Cluster } from "./cluster";
import { producerOptions } from "./shop";

const address = "http://127.0.0.1:7292";
const quantile = (values: number[], share: number) => values.toSorted((a, b) => a - b)[Math.floor(values.length * share)]!.toFixed(1);
const statusOf = (cluster: Cluster, file: string) => readFileSync(`/proc/${cluster.processes[0]!.pid}/${file}`, "utf8");
const megabytesOf = (cluster: Cluster) => Math.round(Number(/VmRSS:\s+(\d+)/.exec(statusOf(cluster, "status"))![1]) / 1024);
const ticksOf = (cluster: Cluster) =>
  statusOf(cluster, "stat")
    .split(" ")
    .slice(13, 15)
    .reduce((sum, ticks) => sum + Number(ticks), 0);

async function withNode(listener: string, measure: (cluster: Cluster) => Promise<void>) {
  const cluster = new Cluster();
  try {
    cluster.startAlone(`logcluster.console.listener=${listener}`);
    const ready = await cluster.waitFor(/started .*? m?s/);
    await sleep(1500);
    console.log(`console ${listener || "off"}: ${ready}, ${megabytesOf(cluster)} MB`);
    await measure(cluster);
  } finally {
    await cluster.stop();
  }
}

test("without the console", () => withNode("", async () => {}));

test("the first view", ({ browser }) =>
  withNode(":7292", async () => {
    const times: number[] = [];
    for (let round = 0; round < 7; round++) {
      const page = await browser.newPage();
      // A new window keeps two cores busy for a while.
      await sleep(1000);
      await page.goto(address, { waitUntil: "commit" });
      times.push(Number(await (await page.waitForFunction(() => document.querySelector(".notice h2") && performance.now())).jsonValue()));
      if (round === 0)
        console.log("bytes:", await page.evaluate("performance.getEntries().reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0)"));
      await page.close();
    }
    console.log(`with an empty cache, until the health shows: ${quantile(times, 0.5)} ms`);
  }));

test("a producer beside searches and tabs", () =>
  withNode(":7292", async (cluster) => {
    await cluster.logctl(`topics create ${Array.from({ length: 100 }, (_, index) => `t${index}`).join(" ")}`);
    await cluster.logctl("produce t1", `${"x".repeat(1000)}\n`.repeat(300_000));
    const producer = cluster.kafka.producer(producerOptions);
    await producer.connect();
    const search = async () =>
      (
        await fetch(`${address}/api/topics/t1/search`, {
          method: "POST",
          headers: { ...asScript, "Content-Type": "application/json" },
          body: '{"from":"earliest","text":"y"}',
        })
      ).text();
    const tab = (index: number) => async () => {
      await sleep(index * 30);
      await (await fetch(`${address}/api/${["health", "topics", "groups", `topics/t${index}`][index % 4]}`)).text();
      await sleep(3000 - index * 30);
    };
    const loads = {
      "warming up": [],
      "100 tabs": Array.from({ length: 100 }, (_, index) => tab(index)),
      alone: [],
      "3 searches": [search, search, search],
    };
    for (const [name, steps] of Object.entries(loads)) {
      const [endMs, ticks, latencies] = [Date.now() + 5900, ticksOf(cluster), [] as number[]];
      const send = async () => {
        const startedAt = performance.now();
        await producer.send({ topic: "t0", messages: [{ value: "x" }] });
        latencies.push(performance.now() - startedAt);
        await sleep(3);
      };
      await Promise.all(
        [send, ...steps].map(async (step) => {
          while (Date.now() < endMs) await step();
        }),
      );
      console.log(
        `${name}: median ${quantile(latencies, 0.5)} ms, p99 ${quantile(latencies, 0.99)} ms, ${Math.round((ticksOf(cluster) - ticks) / 6)} % of a core, ${megabytesOf(cluster)} MB`,
      );
    }
    await producer.disconnect();
  }));
