import { expect } from "@playwright/test";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { connect } from "node:net";
import { CompressionTypes } from "kafkajs";
import { asScript, button, confirm, inspect, row, rows, submit, test } from "./browser";
import { Cluster, hosts, logctl, run } from "./cluster";
import { producerOptions } from "./shop";

let cluster: Cluster;

test.use({ baseURL: "http://127.0.0.1:7292" });
test.beforeEach(() => {
  cluster = new Cluster();
});
test.afterEach(() => cluster.stop());

test("an empty cluster says so, and its list stays live with 10,000 topics", async ({ page }) => {
  await cluster.startOpen();
  const sentences = {
    "": "no partitions yet",
    groups: "No groups.",
    "dead-letters": "No dead-letter topics.",
    exchanges: "No exchanges.",
    amqp: "No queues.",
    transactions: "No transactional producers.",
    access: "No SCRAM users.",
    topics: "Create the first one.",
  };
  for (const [path, sentence] of Object.entries(sentences)) {
    await page.goto(`/${path}`);
    await expect(page.getByText(sentence)).toBeVisible();
  }
  await inspect(page, "empty");

  for (let first = 0; first < 10_000; first += 1000)
    await cluster.logctl(
      `topics create --timeout 120 --replicas 1 ${Array.from({ length: 1000 }, (_, index) => `t${first + index}`).join(" ")}`,
    );
  await expect(page.getByText("1–50 of 10,000")).toBeVisible({ timeout: 90_000 });
  await button(page, "Records").click();
  await cluster.logctl("produce t7777", "a\nb\n");
  await expect(rows(page, "Topics").first()).toContainText("t7777", { timeout: 90_000 });
  await button(page, "Next").click();
  await expect(page.getByText("51–100 of 10,000")).toBeVisible();
  await page.getByLabel("Search topics").fill("t999");
  await expect(rows(page, "Topics")).toHaveCount(11);

  const tabs = await Promise.all(
    Array.from({ length: 100 }, async (_, index) => (await page.request.get(`/api/topics?page=${index}`)).json()),
  );
  expect(new Set(tabs.map((view) => view.atMs)).size, "readings for a hundred tabs").toBeLessThan(5);
});

test("a search finds each match once in more than its buffers hold", async ({ request }) => {
  cluster.startAlone("logcluster.console.listener=127.0.0.1:7292");
  await cluster.waitFor(/The console listens/);
  await cluster.logctl("topics create big --partitions 5 --config compression.type=zstd");
  const lines = Array.from({ length: 60_000 }, (_, index) => `${index} ${index % 199 === 0 ? "needle" : "hay"}`);
  await cluster.logctl("produce big", lines.map((line) => `${line.padEnd(1000)}\n`).join(""));
  const found: string[] = [];
  let step: { cursor?: object; leftCount: number; records: { value: string }[] } = { leftCount: 1, records: [] };
  while (step.leftCount > 0) {
    const response = await request.post("/api/topics/big/search", {
      headers: asScript,
      data: { from: "earliest", text: "needle", cursor: step.cursor },
    });
    step = (await response.json()).data;
    found.push(...step.records.map((record) => atob(record.value).trim()));
  }
  expect(found.toSorted()).toEqual(lines.filter((line) => line.endsWith("needle")).toSorted());

  await cluster.logctl("topics create wide --partitions 24");
  const producer = cluster.kafka.producer(producerOptions);
  await producer.connect();
  await producer.send({ topic: "wide", messages: Array.from({ length: 240 }, (_, index) => ({ partition: index % 24, value: "x" })) });
  await producer.disconnect();
  const newest = await (await request.post("/api/topics/wide/search", { headers: asScript, data: {} })).json();
  expect(newest.data.records, "four of each partition").toHaveLength(96);
});

test("without logins it listens on loopback only, and after the node is ready", async ({ request }) => {
  cluster.startAlone("logcluster.console.listener=:7292");
  await cluster.waitFor(/is ready on.*The console listens on 127.0.0.1:7292/s);
  await expect(request.get(`http://${hosts[0]}:7292`)).rejects.toThrow("ECONNREFUSED");
});

test("it does not lend the certificate of its node", async () => {
  await run(logctl, ["security", "init", cluster.directory]);
  cluster.startAlone(
    "logcluster.console.listener=:7292",
    "listeners=PLAINTEXT://127.0.0.1:7092,SSL://127.0.0.1:7093",
    "ssl.client.auth=required",
    `ssl.keystore.location=${cluster.directory}/node-1/node.pem`,
    `ssl.truststore.location=${cluster.directory}/ca.pem`,
  );
  await cluster.waitFor(/The console failed: .*Use logctl console/);
  await cluster.logctl("topics create still-served");
});

test("logctl console serves Apache Kafka, to the holder of its token", async ({ page, request }) => {
  const script = `${process.env.KAFKA_HOME ?? "../../../shared/peers/kafka-4.4"}/cluster`;
  test.skip(!existsSync(script), "It needs Apache Kafka in KAFKA_HOME or ../shared.");
  const kafka = (verb: string) => run(script, [verb, cluster.directory], { env: { ...process.env, PORT: "7092" } });
  try {
    await kafka("start");
    cluster.start(logctl, "console", "-b", "127.0.0.1:7092", "--port", "7292");
    await page.goto(await cluster.waitFor(/http:\S+#\w+/));
    await expect(row(page, "Brokers", "In service")).toBeVisible();
    expect((await request.get("/api/topics")).status()).toBe(401);
    expect(page.url()).not.toContain("#");
    await cluster.logctl("topics create orders");
    await page.goto("/topics/orders");
    await button(page, "Produce").click();
    await submit(page, "Send", { Value: "hello, Kafka" });
    await expect(rows(page, "Messages")).toContainText("hello, Kafka");
    await button(page, "Settings").click();
    await expect(row(page, "Settings", /^retention.ms/)).toContainText("maximum time");
    await cluster.logctl("offsets reset billing --topic orders --to latest --execute");
    await page.goto("/group?name=billing");
    await button(page, "Reset offsets").click();
    await confirm(page, "Reset", "billing");
    await expect(rows(page, "Partitions").getByRole("cell").nth(1)).toHaveText("1");
    await expect(button(page, "Hold")).toBeHidden();
  } finally {
    await kafka("kill");
  }
});

test("silent connections lock out no browser, and huge records are decoded one at a time", async ({ request }) => {
  cluster.startAlone("logcluster.console.listener=:7292");
  await cluster.waitFor(/The console listens/);
  const sockets = Array.from({ length: 300 }, () => connect(7292, "127.0.0.1").on("error", () => {}));
  await Promise.allSettled(sockets.map((socket) => once(socket, "connect")));
  await expect(await request.get("/api/session")).toBeOK();
  sockets.forEach((socket) => socket.destroy());

  await cluster.logctl("topics create huge");
  const producer = cluster.kafka.producer(producerOptions);
  await producer.connect();
  await producer.send({ topic: "huge", compression: CompressionTypes.GZIP, messages: [{ value: "x".repeat(55_000_000) }] });
  await producer.disconnect();
  const startedAt = Date.now();
  for (const response of await Promise.all(
    [1, 2, 3, 4].map(() => request.post("/api/topics/huge/search", { headers: asScript, data: {} })),
  ))
    await expect(response).toBeOK();
  expect(Date.now() - startedAt).toBeGreaterThan(1500);
});

test("the queues of AMQP show their figures, bindings and messages, and keep them", async ({ page, request }) => {
  cluster.startAlone("logcluster.console.listener=127.0.0.1:7292", "amqp.management.listener=127.0.0.1:7672");
  await cluster.waitFor(/The console listens/);
  const headers = { Authorization: `Basic ${btoa("guest:guest")}` };
  const post = (path: string, data: object) => request.post(`http://127.0.0.1:7672/api/${path}`, { headers, data, failOnStatusCode: true });
  await post("definitions/%2F", {
    queues: [{ name: "Shop:Order", durable: true }],
    exchanges: [{ name: "later", type: "x-delayed-message", arguments: { "x-delayed-type": "topic" } }],
    bindings: [{ source: "later", destination: "Shop:Order", destination_type: "queue", routing_key: "order.*" }],
  });
  for (const properties of [{}, { headers: { "x-delay": 3_600_000 } }])
    await post("exchanges/%2F/later/publish", { routing_key: "order.paid", payload: "order-17", payload_encoding: "string", properties });

  await page.goto("/amqp");
  await page.getByRole("link", { name: "Shop:Order" }).click();
  await expect(row(page, "Bindings", "later")).toContainText("order.*");
  await inspect(page, "amqp-queue");
  await page.getByRole("link", { name: "Messages" }).click();
  await expect(page.getByText("order-17")).toBeVisible();
  await page.goto("/amqp");
  await expect(rows(page, "Queues").locator("td").nth(3)).toHaveText("1");
  await inspect(page, "amqp");
  await page.getByRole("link", { name: "Pending messages" }).click();
  await expect(rows(page, "Pending messages")).toHaveCount(1);
});
