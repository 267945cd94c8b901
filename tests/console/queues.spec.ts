import { expect, type Page } from "@playwright/test";
import { connect } from "amqplib";
import { asScript, button, dialog, fill, inspect, row, rows, submit, test } from "./browser";
import { Cluster, server } from "./cluster";

const queueCount = 2000;
const exchangeCount = 400;

const teamOf = (index: number) => ["orders", "billing", "shipping", "mail"][index % 4];
const queueOf = (index: number) => `${teamOf(index)}.jobs.${index}`;
const exchangeOf = (index: number) => `${teamOf(index)}.events.${index}`;
const many = <T>(length: number, itemOf: (index: number) => T) => Array.from({ length }, (_, index) => itemOf(index));
const vhost = "/";
const binding = (source: string, destination: string, routing_key: string) => ({
  vhost,
  source,
  destination,
  routing_key,
  destination_type: "queue",
});

const definitions = {
  users: [{ name: "clerk", password: "clerk", tags: "management" }],
  permissions: [{ vhost, user: "clerk", configure: "^$", write: "^orders", read: "^orders" }],
  exchanges: many(exchangeCount, (index) => ({ vhost, name: exchangeOf(index), type: "topic" })),
  queues: many(queueCount, (index) => ({ vhost, name: queueOf(index), durable: true, arguments: { "x-max-length": 100_000 } })),
  bindings: [
    ...many(queueCount, (index) => binding(exchangeOf(index % exchangeCount), queueOf(index), `job.${index}`)),
    ...many(60, (index) => binding(exchangeOf(0), queueOf(index), "broadcast.#")),
  ],
};

let cluster: Cluster;
let stopTraffic: (() => Promise<void>) | undefined;

/** Leaves a backlog in two queues, and sends steady traffic through a third. */
async function startTraffic() {
  const connection = await connect("amqp://boss:boss@127.0.0.1:7672", { clientProperties: { connection_name: "order-worker" } });
  const channel = await connection.createConfirmChannel();
  const publish = (index: number, count: number) =>
    many(count, (id) => channel.publish(exchangeOf(index), `job.${index}`, Buffer.from(JSON.stringify({ id, item: "tea" }))));
  publish(4, 1200);
  publish(5, 900);
  await channel.waitForConfirms();
  const received: Parameters<typeof channel.ack>[0][] = [];
  await channel.consume(queueOf(0), (message) => received.push(message!));
  const timer = setInterval(() => {
    publish(0, 6 + 4 * Math.sin(Date.now() / 4000));
    received.splice(0).forEach((message) => channel.ack(message));
  }, 500);
  return () => {
    clearInterval(timer);
    return connection.close();
  };
}

test.use({ baseURL: "http://127.0.0.1:7292" });
test.beforeAll(async ({ request }) => {
  cluster = new Cluster();
  const settings = [
    "listeners=PLAINTEXT://127.0.0.1:7092",
    "amqp.listeners=PLAINTEXT://127.0.0.1:7672",
    "amqp.management.listener=127.0.0.1:7673",
    "logcluster.console.listener=127.0.0.1:7292",
    `log.dirs=${cluster.directory}/data`,
  ];
  cluster.start("env", "RABBITMQ_DEFAULT_USER=boss", "RABBITMQ_DEFAULT_PASS=boss", server, ...settings.map((pair) => `--set=${pair}`));
  await cluster.waitFor(/The console listens/);
  const headers = { Authorization: `Basic ${btoa("boss:boss")}` };
  await expect(await request.post("http://127.0.0.1:7673/api/definitions", { headers, data: definitions, timeout: 0 })).toBeOK();
  stopTraffic = await startTraffic();
});
test.afterAll(async () => {
  await stopTraffic?.();
  await cluster.stop();
});

const logIn = (page: Page, user: string) =>
  page.request.post("/api/session", { headers: asScript, data: { user, password: user }, failOnStatusCode: true });

test("an administrator finds the deepest of 2,000 queues, and sees its declaration without scrolling", async ({ page }) => {
  await logIn(page, "boss");
  await page.goto("/");
  await expect(page.locator(".figures")).toHaveText(/Queues2,000Ready2,1\d\d.*Consumers1AMQP connections1/);
  await page.getByRole("link", { name: "2,000", exact: true }).click();
  await button(page, "Next").click();
  await expect(page.getByText("51–100 of 2,000")).toBeVisible();
  await button(page, "Sort by Ready").click();
  await expect(rows(page, "Queues").nth(0)).toContainText("1,200");
  await expect(rows(page, "Queues").nth(1)).toContainText("900");
  await page.getByLabel("Search queues").fill("jobs.4 orders.jobs");
  await page.reload();
  await expect(rows(page, "Queues")).toHaveCount(29);
  await rows(page, "Queues").first().getByRole("link").click();
  await expect(page.getByRole("figure").first()).toHaveText(/1.2K\s+total/);
  await expect(row(page, "Bindings", "job.4")).toBeInViewport();
  await expect(page.getByText("x-max-length=100000")).toBeInViewport();
  await page.getByLabel("Filter messages").fill('"id":42,');
  await expect(rows(page, "Messages")).toHaveCount(1);
  await expect(page.locator(".locked")).toHaveCount(0);
  await page.goto("/queue?name=orders.jobs.0&vhost=/");
  await expect(page.getByRole("figure").last()).toHaveText(/[1-9]\S*\s+in.*[1-9]\S*\s+out.*[1-9]\S*\s+acked/);
});

test("400 exchanges are paged and sorted by rate, and a test message is routed or reported as discarded", async ({ page }) => {
  await logIn(page, "boss");
  await page.goto("/exchanges");
  await expect(page.getByText("1–50 of 400")).toBeVisible();
  expect(await page.evaluate("document.body.scrollHeight")).toBeLessThan(3000);
  await button(page, "Sort by In/s").click();
  await rows(page, "Exchanges")
    .first()
    .getByRole("link", { name: exchangeOf(0) })
    .click();
  await expect(page.getByRole("figure")).toHaveText(/[1-9]\S*\s+in.*[1-9]\S*\s+out/);
  await page.getByLabel("Filter bindings").fill("job.400");
  await button(page, "Publish").click();
  await fill(dialog(page), { "Routing key": "typo", Body: "probe" });
  await button(dialog(page), "Publish").click();
  await expect(dialog(page).getByRole("alert")).toContainText("routed it to no queue");
  await submit(page, "Publish", { "Routing key": "job.400" });
  await rows(page, "Bindings").getByRole("link").click();
  await expect(rows(page, "Messages")).toHaveText([/probe/]);
});

test("a restricted user's buttons are locked, and name the missing permission", async ({ page }) => {
  await logIn(page, "clerk");
  for (const [path, locked] of Object.entries({
    "/queues": ["Create queue"],
    "/topics": ["Create topic"],
    "/vhosts": ["Add virtual host", "Edit", "Delete"],
    "/exchange?name=billing.events.1": ["Publish"],
    "/queue?name=billing.jobs.5&vhost=/": ["Publish", "Move", "Redrive", "Purge", "Delete"],
    "/queue?name=orders.jobs.4&vhost=/": ["Publish", "Pause", "Move", "Redrive", "Delete"],
  })) {
    await page.goto(path);
    await expect(page.locator(".locked"), path).toHaveText(locked);
  }
  await expect(page.getByRole("link", { name: "Search all messages" })).toBeHidden();
  await button(page, "Delete").click();
  await expect(dialog(page)).toContainText("requires configure permission on this queue");
  await inspect(page, "locked");
});

test("the permissions API predicts which changes the cluster accepts", async ({ page }) => {
  const message = { body: "", headers: {} };
  const policy = { values: { name: "limit", pattern: "^none", definition: "max-length=1" } };
  const changes = [
    ...[8, 9].flatMap(
      (index) =>
        [
          ["Exchange", exchangeOf(index), "Write", "POST", `exchange/messages?routingKey=job.${index}`, message],
          ["Queue", queueOf(index), "Write", "POST", "queue/messages", message],
          ["Queue", queueOf(index), "Read", "POST", "queue/emptying"],
          ["Queue", queueOf(index), "Delete", "DELETE", "queue"],
        ] as const,
    ),
    ["Group", `${queueOf(12)}-queue`, "AlterConfigs", "POST", "group/hold"],
    ["Topic", "audit", "Create", "POST", "topics", { name: "audit" }],
    ["VirtualHost", vhost, "Create", "POST", "amqp/exchanges", { values: { name: "orders.new" } }],
    ["VirtualHost", vhost, "AlterConfigs", "POST", "amqp/policies", policy],
    ["Management", "", "AlterConfigs", "POST", "amqp/vhosts", { values: { name: "other" } }],
  ] as const;
  for (const user of ["clerk", "boss"]) {
    await logIn(page, user);
    for (const [scope, name, operation, method, path, data] of changes) {
      const params = { scope, name, vhost };
      const { allowed } = await (await page.request.get("/api/permissions", { params })).json();
      const response = await page.request.fetch(`/api/${path}`, { method, params, data, headers: asScript });
      expect.soft(response.status(), `${user} ${path} ${name}: ${await response.text()}`).toBe(allowed.includes(operation) ? 200 : 403);
    }
  }
});
