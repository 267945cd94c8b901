import { expect } from "@playwright/test";
import { connect as connectAmqp } from "amqplib";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync } from "node:fs";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { CompressionTypes } from "kafkajs";
import Provider from "oidc-provider";
import { asScript, button, confirm, dialog, fill, inspect, row, rows, submit, test } from "./browser";
import { Cluster, hosts, logctl, run } from "./cluster";
import { producerOptions } from "./shop";

const quickGroups = [
  "logcluster.console.listener=:7292",
  "logcluster.diagnosis.window.ms=3000",
  "group.initial.rebalance.delay.ms=0",
  "offsets.topic.num.partitions=1",
  "share.coordinator.state.topic.num.partitions=1",
];

let cluster: Cluster;

test.use({ baseURL: "http://127.0.0.1:7292" });
test.beforeEach(() => {
  cluster = new Cluster();
});
test.afterEach(() => cluster.stop());

// It counts refreshes, and creates many logs, so CI runs it on an idle machine.
test("an empty cluster says so, and its list stays live with 10,000 topics", { tag: "@timing" }, async ({ page }) => {
  await cluster.startOpen();
  const sentences = {
    "": "no partitions yet",
    groups: "No groups.",
    "dead-letters": "No dead-letter topics.",
    exchanges: "No exchanges.",
    queues: "No queues.",
    transactions: "No transactional producers.",
    "access?tab=acls": "Authorization is disabled.",
    topics: "Create a topic to get started.",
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
  await button(page, "Sort by Records").click();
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
  test.skip(spawnSync("../setup/kafka/home").status !== 0, "It needs Apache Kafka: set KAFKA_HOME.");
  const script = "../setup/kafka/cluster";
  const env = { ...process.env, PORT: "7092", JAVA_TOOL_OPTIONS: "-XX:TieredStopAtLevel=1" };
  const kafka = (verb: string) => run(script, [verb, cluster.directory], { env });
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
    await expect(button(page, "Pause")).toBeHidden();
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

test("the queues of AMQP show their bindings and messages, which move to a share group", async ({ page, request }) => {
  cluster.startAlone(...quickGroups, "amqp.management.listener=127.0.0.1:7672");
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

  await page.goto("/exchanges");
  await expect(rows(page, "Exchanges")).toHaveText([/later.*Shop:Order/]);
  await inspect(page, "exchanges-amqp");
  await page.getByRole("link", { name: "later" }).click();
  await expect(page.getByRole("listitem")).toHaveText(["order.*Shop:Order"]);
  await expect(rows(page, "Pending messages")).toHaveCount(1);
  await button(page, "Publish").click();
  await submit(page, "Publish", { "Routing key": "order.sent", Headers: "x-delay=3600000" });
  await expect(rows(page, "Pending messages")).toHaveCount(2);
  await page.getByRole("link", { name: "Shop:Order" }).click();
  await expect(row(page, "Bindings", "later")).toContainText("order.*");
  await expect(rows(page, "Messages")).toHaveText([/order-17/]);

  await page.goto("/queues");
  await button(page, "Create queue").click();
  await submit(page, "Create", { Name: "workers", Topic: "orders" });
  await expect(rows(page, "Queues")).toHaveText([/Shop:Order.*later/, /workers.*share group/]);
  await page.getByRole("link", { name: "Shop:Order" }).click();
  await button(page, "Publish").click();
  await submit(page, "Publish", { Body: "order-18" });
  await expect(rows(page, "Messages")).toHaveCount(2);
  await button(page, "Move").click();
  await expect(rows(page, "Preview")).toHaveText([/Shop:Order2 messages/, /workers/]);
  await inspect(page, "queue-move");
  await confirm(page, "Move", "Shop:Order");
  await button(page, "Delete").click();
  await confirm(page, "Delete queue", "Shop:Order");
  await expect(rows(page, "Queues")).toHaveCount(1);
  await page.getByRole("link", { name: "workers" }).click();
  await expect(rows(page, "Messages")).toHaveText([/order-17/, /order-18/]);
  await button(page, "Purge").click();
  await confirm(page, "Purge", "workers");
  await expect(page.getByText("No messages.")).toBeVisible();
});

test("an AMQP queue is helped past its poison message, which comes back after the fix", async ({ page }) => {
  cluster.startAlone(...quickGroups, "amqp.listeners=PLAINTEXT://127.0.0.1:7672");
  await cluster.waitFor(/The console listens/);
  const connection = await connectAmqp("amqp://127.0.0.1:7672", { clientProperties: { connection_name: "invoice-worker" } });
  const isClosed = once(connection, "close");
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue("parked");
  await channel.assertQueue("invoices", { deadLetterExchange: "", deadLetterRoutingKey: "parked" });
  await channel.bindQueue("invoices", "amq.topic", "order.paid");
  for (const text of ["invalid", "first", "poison", "last"])
    channel.publish("amq.topic", "order.paid", Buffer.from(text), { contentType: "text/plain", headers: { cents: 1999 } });
  const handled: string[] = [];
  let isFixed = false;
  await channel.prefetch(1);
  await channel.consume("invoices", (message) => {
    const text = `${message!.content}`;
    if (!isFixed && text === "poison") return void setTimeout(() => channel.nack(message!), 100);
    if (!isFixed && text === "invalid") return channel.reject(message!, false);
    handled.push(text);
    channel.ack(message!);
  });

  await page.goto("/");
  await expect(page.getByText(/invoices is stuck .* requeue in a loop/)).toBeVisible();
  await expect(page.locator(".brand")).toHaveText(/^Cluster .{4}LogCluster/);
  await inspect(page, "poison-overview");
  await page.getByRole("navigation").getByRole("link", { name: "Queues" }).click();
  await expect(row(page, "Queues", "invoices")).toContainText("Stuck");
  await button(page, "AMQP connections").click();
  await expect(rows(page, "Connections")).toHaveText([/invoice-worker/]);
  await button(page, "Queues").click();
  await inspect(page, "poison-queues");
  await page.getByRole("link", { name: "invoices" }).click();
  await expect(rows(page, "Messages")).toHaveText([/poison/, /last/]);
  await inspect(page, "poison-queue");
  await button(page, "Skip the message").click();
  await page.getByLabel("Keep it as a dead letter").selectOption("In parked");
  await expect(dialog(page)).toContainText(/poison.*The message goes to parked/);
  await inspect(page, "poison-skip");
  await confirm(page, "Skip", "invoices");
  await expect.poll(() => handled).toEqual(["first", "last"]);

  await page.goto("/");
  await page.getByText("2 dead letters are waiting").getByRole("link", { name: "parked", exact: true }).click();
  await button(page, "0:0").click();
  await expect(row(page, "Properties", "x-death")).toContainText('"reason": "rejected"');
  await expect(row(page, "Properties", "cents")).toContainText("1999");
  await inspect(page, "poison-letter");
  await page.keyboard.press("Escape");
  isFixed = true;
  await button(page, "Redrive dead letters").click();
  await expect(rows(page, "Preview")).toHaveText([/invoices/, /invoices/]);
  await inspect(page, "poison-redrive");
  await submit(page, "Start redrive");
  await expect.poll(() => handled).toEqual(["first", "last", "invalid", "poison"]);
  await expect(page.getByText("No messages.")).toBeVisible();

  await page.goto("/queue?name=invoices&vhost=/");
  await expect(page.getByText("invoices is healthy.")).toBeVisible();
  await button(rows(page, "Consumers"), "Close").click();
  await submit(page, "Close connection");
  await isClosed;
});

test("a subject shows its changes, and a record of its topic is decoded, edited and encoded", async ({ page }) => {
  cluster.startAlone(...quickGroups, "schema.registry.listener=127.0.0.1:0");
  await cluster.waitFor(/The console listens/);
  await cluster.logctl("topics create orders");
  for (const more of ["", "int32 count = 2;\n"])
    await cluster.logctl(
      "schemas register orders-value - --type protobuf",
      `syntax = "proto3"; message Order { string item = 1;\n${more}}`,
    );
  await cluster.logctl("produce orders --value-schema latest", '{"item":"tea","count":2}');
  await page.goto("/schemas");
  await page.getByRole("link", { name: "orders-value" }).click();
  await expect(page.locator("ins")).toHaveText("+ int32 count = 2;");
  await expect(rows(page, "Topics")).toHaveText(["orders"]);
  await inspect(page, "subject");
  await page.goto("/topics/orders?record=0:0");
  await expect(dialog(page)).toContainText('"item": "tea"');
  await button(page, "Edit a copy").click();
  await submit(page, "Send", { Value: '{"item":"rice"}' });
  await expect.poll(() => cluster.logctl("consume orders")).toContain('{"item":"rice","count":0}');
});

test("a schema is registered after its preview, and an incompatible version is not", async ({ page }) => {
  cluster.startAlone(...quickGroups, "schema.registry.listener=127.0.0.1:0");
  await cluster.waitFor(/The console listens/);
  const preview = async (fields: Record<string, string>) => {
    await fill(dialog(page), fields);
    await button(page, "Preview").click();
  };
  await page.goto("/schemas");
  await button(page, "Register schema").click();
  await preview({ Subject: "orders-value", Schema: '"int"', References: "item=items" });
  await expect(dialog(page).getByRole("alert")).toContainText("NAME=SUBJECT:VERSION");
  await preview({ References: "" });
  await submit(page, "Register");
  await button(page, "Register version").click();
  await preview({ Schema: '"string"' });
  await inspect(page, "schema-conflict");
  await expect(button(page, "Register")).toBeDisabled();
  await preview({ Schema: '"long"' });
  await submit(page, "Register");
  await expect(page.locator("ins")).toContainText("long");
});

test("a deleted topic is restored, gets more partitions, and its group is deleted", async ({ page }) => {
  cluster.startAlone(...quickGroups);
  await cluster.waitFor(/The console listens/);
  await cluster.logctl("topics create orders");
  await cluster.logctl("produce orders", "a\nb\n");
  await cluster.logctl("offsets commit billing --offset orders:0=1 --execute");
  await cluster.logctl(`backup start ${mkdtempSync(`${cluster.directory}/backup-`)}`);
  await cluster.logctl("backup now");
  await cluster.logctl("topics delete orders --execute");
  await cluster.logctl("backup now");
  await page.goto("/");
  await button(row(page, "Deleted topics", "orders"), "Restore").click();
  await button(page, "Preview").click();
  await expect(rows(page, "Preview")).toHaveText([/orders.*2 records.*1 group/]);
  await inspect(page, "restore");
  await submit(page, "Restore");
  expect(await cluster.logctl("consume orders")).toBe("a\nb\n");
  await button(page, "Resume retention").click();
  await expect(dialog(page)).toContainText("older than that: 0 records");
  await confirm(page, "Resume", "orders");
  await expect(button(page, "Resume retention")).toBeHidden();
  await cluster.logctl("backup now");
  await page.reload();
  await expect(rows(page, "Earlier topics")).toHaveText([/orders/]);
  await expect(rows(page, "Deleted topics")).toHaveCount(0);

  await page.goto("/topics/orders?tab=partitions");
  await button(page, "Add partitions").click();
  await fill(dialog(page), { "Total partitions": "3" });
  await expect(dialog(page)).toContainText("Partitions cannot be removed");
  await confirm(page, "Add partitions", "orders");
  await expect(rows(page, "Partitions")).toHaveCount(3);

  await page.goto("/group?name=billing");
  await button(page, "Delete").click();
  await expect(row(page, "Preview", "orders-0")).toBeVisible();
  await confirm(page, "Delete group", "billing");
  await expect(page.getByText("No groups.")).toBeVisible();
});

test("a running group is helped past its poison record, which is then retried alone", async ({ page }) => {
  cluster.startAlone(...quickGroups);
  await cluster.waitFor(/The console listens/);
  await cluster.logctl("topics create orders dlq.orders");
  await cluster.logctl("produce dlq.orders --header __dlq.errors.topic=orders", "unrelated\n");
  await cluster.logctl("produce orders", "first\npoison\nlast\n");
  const handled = new Set<string>();
  const consumer = cluster.kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100, heartbeatInterval: 200 });
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await consumer.run({
    eachBatchAutoResolve: false,
    async eachBatch({
      batch: {
        messages: [next],
      },
      resolveOffset,
    }) {
      if (`${next!.value}` === "poison") return sleep(100);
      handled.add(`${next!.value}`);
      resolveOffset(next!.offset);
    },
  });
  try {
    await page.goto("/");
    await expect(page.getByText("billing is stuck at offset 1")).toBeVisible();
    await page.getByRole("link", { name: "Show the group" }).click();
    await button(page, "Skip one").click();
    await expect(dialog(page)).toContainText("The value at offset 1:poison");
    await page.goto("/");
    await button(page, "Skip this record").click();
    await page.getByLabel("Keep it as a dead letter").selectOption("dlq.orders");
    await expect(dialog(page)).toContainText(/poison.*The members pause/);
    await inspect(page, "skip");
    await confirm(page, "Skip", "billing");
    await expect(page.getByRole("status")).toHaveText("Skipped offset 1 of orders-0.");
    await expect.poll(() => [...handled]).toEqual(["first", "last"]);
  } finally {
    await consumer.disconnect();
  }

  await page.getByText("2 dead letters are waiting").getByRole("link").click();
  await page.getByRole("link", { name: "Browse its messages" }).click();
  await button(page, "0:1").click();
  await button(page, "Redrive to origin").click();
  await submit(page, "Start redrive");
  await button(page, "Redrive to origin").click();
  await expect(dialog(page)).toContainText("Nothing is left");
  expect(await cluster.logctl("consume orders")).toBe("first\npoison\nlast\npoison\n");
  await page.goto("/");
  await expect(page.getByText("1 dead letter is waiting")).toBeVisible();
});

test("a backlog is fanned out, and the group goes on where it was or after the drained records", async ({ page }) => {
  cluster.startAlone(...quickGroups);
  await cluster.waitFor(/The console listens/);
  await cluster.logctl("topics create orders");
  await cluster.logctl("produce orders", "read\na\nb\nc\n");
  await cluster.logctl("offsets commit billing --offset orders:0=1 --execute");
  await page.goto("/group?name=billing");
  await button(page, "Fan out").click();
  await expect(dialog(page)).toContainText("up to 3 records");
  await inspect(page, "fan-out");
  await submit(page, "Fan out", { Partitions: "3" });
  await button(page, "Cancel the fan-out").click();
  await inspect(page, "fan-out-cancel");
  await confirm(page, "Cancel fan-out", "billing");
  expect(await cluster.logctl("consume orders --group billing --count 1")).toBe("a\n");

  const wide = "orders.backlog.billing";
  await cluster.logctl(`topics delete ${wide} --execute`);
  await button(page, "Fan out").click();
  await submit(page, "Fan out", { Partitions: "3" });
  await cluster.logctl("produce orders", "newer\n");
  await button(page, "Finish the fan-out").click();
  await expect(dialog(page)).toContainText("Copied2Drained0");
  await expect(button(dialog(page), "Finish")).toBeDisabled();
  await inspect(page, "fan-out-finish");
  expect((await cluster.logctl(`consume ${wide} --group ${wide}`)).trim().split("\n").toSorted()).toEqual(["b", "c"]);
  await submit(page, "Finish");
  expect(await cluster.logctl("consume orders --group billing")).toBe("newer\n");
});

test("the buttons of waiting messages and dead letters get them delivered", async ({ page }) => {
  cluster.startAlone(...quickGroups);
  await cluster.waitFor(/The console listens/);
  await cluster.logctl("topics create events --config exchange.type=direct --config exchange.bindings=audit:paid");
  await cluster.logctl("produce events --header x-routing-key=refunded", "event\n");
  await cluster.logctl("topics create mails");
  await cluster.logctl("produce mails", "mail\n");
  await cluster.logctl(
    "config alter group/mailers --set errors.deadletterqueue.topic.name=lost --set errors.deadletterqueue.copy.record.enable=true",
  );
  await cluster.logctl("consume mails --share-group mailers --count 1 --ack reject");

  const untilOffered = (name: string) =>
    expect(async () => {
      await page.goto("/");
      await expect(button(page, name)).toBeVisible({ timeout: 3000 });
    }).toPass();
  await untilOffered("Choose another dead-letter topic");
  await inspect(page, "waiting");
  await button(page, "Choose another dead-letter topic").click();
  await inspect(page, "waiting-topic");
  await submit(page, "Save");

  await page.goto("/exchanges/events");
  await button(page, "Set exchange.bindings of events").click();
  await expect(dialog(page).getByLabel("Value")).toHaveValue("audit:paid");
  await expect(rows(page, "Preview")).toHaveCount(1);
  await expect(button(dialog(page), "Save"), "an unchanged list would change its owners").toBeDisabled();
  await submit(page, "Save", { Value: "audit:paid,audit:refunded" });
  await button(page, "Create audit").click();
  await submit(page, "Create");
  await expect.poll(() => cluster.logctl("consume audit")).toBe("event\n");

  await untilOffered("Create dlq.mailers");
  await button(page, "Create dlq.mailers").click();
  await submit(page, "Create");
  await expect.poll(() => cluster.logctl("consume dlq.mailers")).toBe("mail\n");
});

test("work from before the cluster was secured is taken over, but not work that has an owner", async ({ page }) => {
  cluster.startAlone(...quickGroups);
  await cluster.waitFor(/The console listens/);
  await cluster.logctl("topics create old spare revoked");
  await cluster.logctl("exchanges create events --bind old --config exchange.alternate.topic=spare");
  await cluster.logctl("config alter group/mailers --set errors.deadletterqueue.topic.name=dlq.mails");
  await cluster.logctl("consume old --share-group mailers");
  await cluster.restartAlone(
    ...quickGroups,
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found=true",
  );
  await cluster.waitFor(/The console listens/);
  await cluster.logctl("exchanges bind events revoked");
  // A takeover that repeated this binding would now be refused.
  await cluster.logctl("acls add alice all topic/revoked");

  await page.goto("/");
  await button(page, "Take over the work of events").click();
  await expect(rows(page, "Preview")).toHaveText([/old/, /spare/]);
  await inspect(page, "takeover");
  await submit(page, "Take over");
  await button(page, "Take over the work of mailers").click();
  await submit(page, "Take over");
  await expect(page.getByText("without an owner")).toHaveCount(0);
  await expect(page.getByText("may not write topic/revoked")).toBeVisible();
});

test.describe("in Tokyo", () => {
  test.use({ timezoneId: "Asia/Tokyo" });

  test("a read-only console names its cluster, turns pages, shows both zones and exports, but changes nothing", async ({
    page,
    request,
  }) => {
    cluster.startAlone("logcluster.console.listener=:7292", "logcluster.console.read.only=true", "logcluster.console.name=shop-eu");
    await cluster.waitFor(/The console listens/);
    await cluster.logctl("topics create orders --config retention.ms=-1");
    const lines = Array.from({ length: 120 }, (_, index) =>
      JSON.stringify({ value: `order ${index}`, timestamp: 1_700_000_000_000 + index }),
    );
    await cluster.logctl("produce orders --format jsonl", lines.join("\n"));
    await page.goto("/topics/orders");
    await expect(page.getByRole("banner")).toContainText(/shop-euLogCluster \d+\.\d+.*Read-only/);
    const first = rows(page, "Messages").first();
    await expect(first).toContainText("2023-11-14 22:13:20.119");
    await expect(button(page, "Delete")).toBeHidden();
    for (const [turn, newest, count] of [
      ["Older", 71, 48],
      ["Older", 23, 24],
      ["Newer", 71, 48],
    ] as const) {
      await button(page, turn).click();
      await expect(button(first, `0:${newest}`)).toBeVisible();
      await expect(rows(page, "Messages")).toHaveCount(count);
    }

    await button(page, "Local time").click();
    await page.reload();
    await expect(page.locator(".figures")).toContainText("RetentionForever");
    await fill(page, { From: "2023-11-15 07:13:20.007" });
    await button(page, "Show").click();
    await expect(first).toContainText("0:72023-11-15 07:13:20.007");
    await button(page, "Export").click();
    const [file] = await Promise.all([page.waitForEvent("download"), button(page, "Download").click()]);
    expect(file.suggestedFilename()).toBe("orders.jsonl");
    expect(
      readFileSync(await file.path(), "utf8")
        .trim()
        .split("\n"),
    ).toHaveLength(113);

    const { paths } = await (await request.get("/openapi.json")).json();
    for (const [path, methods] of Object.entries<object>(paths).filter(([name]) => !/^\/api\/session|search$|preview$/.test(name)))
      for (const method of Object.keys(methods).filter((name) => name !== "get")) {
        const response = await request.fetch(path.replace(/{\w+}/g, "0"), { method, headers: asScript, data: {} });
        expect(await response.json(), path).toEqual({ text: "This console is read-only." });
      }
  });
});

test("an exported cluster file shows a later change as drift", async ({ page }) => {
  await cluster.startOpen();
  await cluster.logctl("topics create orders --config=retention.ms=7d");
  await page.goto("/cluster-file");
  const [file] = await Promise.all([page.waitForEvent("download"), button(page, "Export as YAML").click()]);
  const buffer = readFileSync(await file.path());
  const upload = (name: string, content: Buffer) =>
    page.getByLabel("File to compare").setInputFiles({ name, mimeType: "text/plain", buffer: content });
  await upload("cluster.yaml", buffer);
  await expect(page.getByText("The cluster matches the file.")).toBeVisible();

  await cluster.logctl("topics create unlisted");
  await page.getByLabel("Include resources").check();
  await expect(row(page, "Preview", "Delete topic/unlisted")).toBeVisible();
  await inspect(page, "cluster-file");
  await upload("wrong.yaml", Buffer.from("topics:\n  - nme: orders"));
  await expect(page.getByRole("alert")).toContainText("wrong.yaml, line 2, at $.topics[0].nme");
});

test("a user logs in at a real provider of OpenID Connect, and returns to the same page", async ({ page, request }) => {
  const issuer = `http://${hosts[0]}:7392`;
  const provider = new Provider(issuer, {
    clients: [{ client_id: "logcluster", token_endpoint_auth_method: "none", redirect_uris: ["http://127.0.0.1:7292/login"] }],
  });
  // Its pages would load a font from the internet.
  provider.use(async (context, next) => {
    await next();
    if (typeof context.body === "string") context.body = context.body.replace(/@import.*?\);/g, "");
  });
  const listener = provider.listen(7392, hosts[0]);
  try {
    cluster.startAlone("logcluster.console.listener=127.0.0.1:7292", `logcluster.console.oidc.issuer=${issuer}`);
    await cluster.waitFor(/The console listens/);
    await page.goto("/login?code=of-a-stranger&state=guessed");
    await expect(page.getByRole("alert")).toContainText("started elsewhere");
    await page.goto("/topics?search=x");
    await button(page, "Log in with single sign-on").click();
    await page.locator("[name=login]").fill("alice");
    await page.locator("[name=password]").fill("any");
    await button(page, "Sign-in").click();
    await button(page, "Continue").click();
    await expect(page.getByText("No topic matches.")).toBeVisible();
    await expect(page.getByRole("banner")).toContainText("alice");
    expect((await request.get("/api/topics")).status()).toBe(401);
    await button(page, "Log out").click();
    await expect(button(page, "Log in with single sign-on")).toBeVisible();
  } finally {
    listener.close().closeAllConnections();
  }
});
