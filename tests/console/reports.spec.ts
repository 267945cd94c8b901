import { expect } from "@playwright/test";
import { type ConfirmChannel, connect } from "amqplib";
import { button, confirm, dialog, fill, inspect, row, rows, submit, test } from "./browser";
import { Cluster, logctl, run, server } from "./cluster";

// The pages act on the object that they show, and report what has happened. The tests share one node.
let cluster: Cluster;
const connections: { close: () => Promise<void> }[] = [];

test.use({ baseURL: "http://127.0.0.1:7292" });
test.beforeAll(async () => {
  cluster = new Cluster();
  cluster.startAlone(
    "amqp.listeners=PLAINTEXT://127.0.0.1:7672",
    "logcluster.console.listener=127.0.0.1:7292",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found=true",
    "super.users=User:ANONYMOUS",
    "group.initial.rebalance.delay.ms=0",
  );
  await cluster.waitFor(/The console listens/);
});
test.afterEach(() => Promise.allSettled(connections.splice(0).map((connection) => connection.close())));
test.afterAll(() => cluster.stop());

async function openChannel(name = "test") {
  const connection = await connect("amqp://127.0.0.1:7672", { clientProperties: { connection_name: name } });
  connection.on("error", () => {});
  connections.push(connection);
  return { connection, channel: await connection.createConfirmChannel() };
}

async function publish(channel: ConfirmChannel, queue: string, ...bodies: string[]) {
  for (const body of bodies) channel.sendToQueue(queue, Buffer.from(body), { persistent: true });
  await channel.waitForConfirms();
}

const depthOf = async (channel: ConfirmChannel, queue: string) => (await channel.checkQueue(queue)).messageCount;

test("an open dialog keeps its consumer while the list changes, and a double click submits once", async ({ page }) => {
  const consumers = [];
  for (const consumerTag of ["first", "second", "third"]) {
    const opened = await openChannel(consumerTag);
    await opened.channel.assertQueue("shared");
    await opened.channel.consume("shared", () => {}, { consumerTag });
    consumers.push(opened);
  }
  await page.goto("/queue?name=shared&vhost=/");
  await page.getByRole("button", { name: "Sort by Consumer" }).click();
  await button(row(page, "Consumers", "second"), "Close").click();
  await expect(row(page, "Preview", "second")).toBeVisible();
  await consumers[0]!.connection.close();
  await expect(page.locator("table[aria-label=Consumers] tbody tr")).toHaveCount(2);
  await submit(page, "Close connection");
  await expect(rows(page, "Consumers")).toHaveText([/third/]);

  await consumers[2]!.connection.close();
  await button(page, "Publish").click();
  await fill(dialog(page), { Body: "once" });
  let requests = 0;
  page.on("request", (request) => (requests += Number(request.method() === "POST")));
  await button(dialog(page), "Publish").evaluate((element: HTMLElement) => [element.click(), element.click()]);
  await expect(rows(page, "Messages")).toHaveText([/once/]);
  expect(requests).toBe(1);
});

test("the consumer that hangs has the oldest delivery", async ({ page }) => {
  const [stuck, idle] = [await openChannel("stuck-worker"), await openChannel("idle-worker")];
  await stuck.channel.assertQueue("reports");
  await publish(stuck.channel, "reports", "a", "b");
  await stuck.channel.consume("reports", () => {});
  await expect.poll(() => depthOf(stuck.channel, "reports")).toBe(0);
  await idle.channel.consume("reports", () => {});
  await page.goto("/queue?name=reports&vhost=/");
  const figuresOf = (name: string) => row(page, "Consumers", name).locator("td.number");
  await expect(figuresOf("stuck-worker")).toHaveText(["2", /^[\d.]+ s$/, "no limit"]);
  await expect(figuresOf("idle-worker")).toHaveText(["0", "–", "no limit"]);
  expect(await cluster.logctl("queues consumers reports -o jsonl")).toMatch(/"stuck-worker","unacked":2,"oldestDeliverySeconds":\d/);
});

test("a policy and a shorter retention show what they delete, and require a confirmation", async ({ page }) => {
  const { channel } = await openChannel();
  await channel.assertQueue("backlog");
  await publish(channel, "backlog", ...Array.from({ length: 600 }, String));
  await page.goto("/vhosts?tab=policies");
  await button(page, "Add policy").click();
  await fill(dialog(page), { Name: "cap", Pattern: "^backlog$", Definition: "max-length=10" });
  await expect(dialog(page)).toContainText("max-length removes up to 590 messages from backlog");
  await expect(dialog(page)).toContainText("Cluster: ");
  await inspect(page, "policy-preview");
  await confirm(page, "Save", "cap");
  await expect.poll(() => depthOf(channel, "backlog")).toBe(10);

  await cluster.logctl("topics create audit");
  await cluster.logctl(`produce audit --timestamp ${Date.now() - 7_200_000}`, "a\nb\n");
  await page.goto("/topics/audit?tab=settings&search=retention.ms");
  await button(row(page, "Settings", /^retention.ms/), "Edit").click();
  await fill(dialog(page), { Value: "abc" });
  await expect(dialog(page).getByRole("alert")).toContainText("INVALID_CONFIG");
  await expect(button(dialog(page), "Save")).toBeDisabled();
  await fill(dialog(page), { Value: "1h" });
  await expect(dialog(page)).toContainText("older than that: 2 records");
  await confirm(page, "Save", "audit");
});

test("a confirmation does not cover a queue that has grown or was recreated since the preview", async ({ page }) => {
  const { channel } = await openChannel();
  const fillUp = (count: number) => publish(channel, "payments", ...Array.from({ length: count }, String));
  async function expectRefusal(verb: string, reason: string, replanned: string) {
    await button(dialog(page), verb).click();
    await expect(dialog(page).getByRole("alert")).toContainText(reason);
    await expect(dialog(page)).toContainText(replanned);
  }
  await channel.assertQueue("payments");
  await page.goto("/vhosts?tab=policies");
  await button(page, "Add policy").click();
  await fill(dialog(page), { Name: "short", Pattern: "^payments$", Definition: "max-length=10" });
  await expect(rows(page, "Preview").first()).toBeVisible();
  await fillUp(50);
  await expect.poll(() => cluster.logctl("queues describe payments -o json")).toMatch(/"ready": ?50/);
  await expectRefusal("Save", "remove 40 messages instead of 0", "removes up to 40 messages");

  await page.goto("/queue?name=payments&vhost=/");
  await button(page, "Purge").click();
  await expect(rows(page, "Preview")).toContainText("50 messages");
  await fill(dialog(page), { "Type payments to confirm": "payments" });
  await channel.deleteQueue("payments");
  await channel.assertQueue("payments");
  await fillUp(7);
  await expectRefusal("Purge", "was recreated", "7 messages");
  expect(await depthOf(channel, "payments")).toBe(7);
});

test("the clients page names a client, and closes its connection", async ({ page }) => {
  const { connection, channel } = await openChannel("noisy-importer");
  const closed = new Promise((resolve) => connection.on("close", resolve));
  await channel.assertQueue("imports");
  await publish(channel, "imports", "a");
  await page.goto("/clients");
  const client = row(page, "Clients", "noisy-importer");
  await expect(client).toContainText("amqplib");
  await inspect(page, "clients");
  await button(client, "Set quota").click();
  await expect(dialog(page).getByLabel("Client id")).toHaveValue("amqp");
  await button(dialog(page), "Back").click();
  await button(client, "Close").click();
  await submit(page, "Close connections");
  await closed;
});

test("the outages page shows what stops without the only node", async ({ page }) => {
  await cluster.logctl("topics create alone");
  await page.goto("/outages");
  await expect(row(page, "Outages", "node 1")).toContainText("no majority");
  await inspect(page, "outages");
  await button(page, "Rehearse several failures").click();
  await fill(dialog(page), { "Nodes that lose their disks": "1" });
  await button(dialog(page), "Preview").click();
  await expect(row(page, "Effects", "alone")).toContainText("data loss");
});

test("forms reject mistakes before the confirmation, and an exact ACL differs from a prefix ACL", async ({ page }) => {
  async function expectRefusal(verb: string, fields: Record<string, string>, reason: string) {
    await fill(dialog(page), fields);
    await expect(dialog(page).getByRole("alert")).toContainText(reason);
    await expect(button(dialog(page), verb)).toBeDisabled();
  }
  await page.goto("/access?tab=acls");
  await button(page, "Add ACL").click();
  await expectRefusal("Add", { User: "User:bob", Name: "orders" }, "repeats the prefix User:");
  await expectRefusal("Add", { User: "bob " }, "ends with a space");
  await expectRefusal("Add", { User: "bob", Name: "orders.*" }, "Use a prefix ACL");
  await dialog(page).getByLabel("Resource").selectOption("Group");
  await expect(rows(page, "Preview")).toContainText("the group named exactly orders.*");
  await submit(page, "Add");
  await cluster.logctl("acls add bob read group/orders.*");
  await expect(row(page, "ACLs", "Exact")).toHaveCount(1);
  await expect(row(page, "ACLs", "Prefix")).toHaveCount(1);

  await page.goto("/access");
  await button(page, "Add user").click();
  await expectRefusal("Save", { Name: "carol ", Password: "secret" }, "ends with a space");
  await button(dialog(page), "RabbitMQ user").click();
  await expectRefusal("Save", { Name: "carol", Password: "secret", Tags: "admin" }, "The tag admin grants nothing");
  await page.goto("/topics");
  await button(page, "Create topic").click();
  await expectRefusal("Create", { Name: "typo", Settings: "retention.ms=abc" }, "INVALID_CONFIG");
  await page.goto("/queues");
  await button(page, "Create queue").click();
  await expectRefusal("Create", { Name: "jobs " }, "ends with a space");
});

test("the overview counts the findings that it does not show at first", async ({ page }) => {
  const details = Array.from({ length: 8 }, (_, index) => ({ text: `finding ${index}`, remedies: [] }));
  const data = [{ area: "groups", isHealthy: false, isDenied: false, details, warnings: [] }];
  await page.route("/api/health", (route) => route.fulfill({ json: { data, missing: null, atMs: Date.now() } }));
  await page.goto("/");
  const findings = page.getByRole("listitem").filter({ hasText: "finding" });
  await expect(findings).toHaveCount(5);
  await button(page, "Show 3 more problems").click();
  await expect(findings).toHaveCount(8);
});

test("new dead letters appear, and a redrive from any page sends each of them once", async ({ page }) => {
  const { channel } = await openChannel();
  for (const queue of ["failed", "rescued"]) await channel.assertQueue(queue);
  for (const queue of ["mails", "texts"]) await channel.assertQueue(queue, { deadLetterExchange: "", deadLetterRoutingKey: "failed" });
  async function reject(queue: string, body: string) {
    const before = await depthOf(channel, "failed");
    await publish(channel, queue, body);
    const message = await channel.get(queue);
    if (message) channel.reject(message, false);
    await expect.poll(() => depthOf(channel, "failed")).toBe(before + 1);
  }
  await reject("mails", "first mail");
  await page.goto("/dead-letters");
  await expect(rows(page, "Dead letters")).toHaveCount(1);
  await reject("texts", "a text");
  await reject("mails", "second mail");
  await expect(rows(page, "Dead letters")).toHaveCount(2);

  await page.goto("/queue?name=mails&vhost=/");
  await button(page, "Redrive").click();
  await expect(dialog(page).getByRole("alert")).toContainText("The dead letters of mails are in the queue failed");

  await page.goto("/dead-letters");
  await button(row(page, "Dead letters", "mails"), "Redrive").click();
  await submit(page, "Start redrive");
  await expect.poll(() => depthOf(channel, "mails")).toBe(2);
  await expect.poll(() => depthOf(channel, "failed")).toBe(2);

  await page.goto("/queue?name=failed&vhost=/");
  await button(page, "Move").click();
  await dialog(page).getByLabel("To the queue").selectOption("rescued");
  await expect(dialog(page)).toContainText("discards 1 dead letter that a redrive has already sent back");
  await confirm(page, "Move", "failed");
  expect(await cluster.logctl("queues peek rescued -o jsonl")).toMatch(/^[^\n]*"a text"[^\n]*\n$/);
  await expect.poll(() => depthOf(channel, "failed")).toBe(0);
});

test("binary records are produced, trimmed records disappear, and a failed export keeps the page", async ({ page }) => {
  await cluster.logctl("topics create eu.sensor.frames");
  await page.goto("/topics");
  await page.getByLabel("Search topics").fill("FRAMES eu.");
  await expect(rows(page, "Topics")).toHaveText([/eu.sensor.frames/]);
  await page.getByRole("link", { name: "eu.sensor.frames" }).click();
  await button(page, "Produce").click();
  await dialog(page).getByLabel("Key encoding").selectOption("Hex");
  await dialog(page).getByLabel("Value encoding").selectOption("Base64");
  await fill(dialog(page), { Key: "00 f", Value: "/wAB" });
  await button(dialog(page), "Send").click();
  await expect(dialog(page).getByRole("alert")).toContainText("The key is not hexadecimal");
  await submit(page, "Send", { Key: "00 ff" });
  expect(JSON.parse(await cluster.logctl("consume eu.sensor.frames -o jsonl"))).toMatchObject({
    key: { base64: "AP8=" },
    value: { base64: "/wAB" },
  });

  await button(page, "Export").click();
  await fill(dialog(page), { "Start at": "last week" });
  await button(dialog(page), "Download").click();
  await expect(dialog(page).getByRole("alert")).toContainText("is not a position");
  await page.keyboard.press("Escape");

  await expect(rows(page, "Messages")).toHaveCount(1);
  await button(page, "Trim").click();
  await expect(rows(page, "Preview")).toHaveCount(1);
  await confirm(page, "Delete records", "eu.sensor.frames");
  await expect(page.getByText("No records.")).toBeVisible();
  await page.goto("/brokers/1?search=frames-0+eu.");
  await expect(rows(page, "Replicas")).toHaveText([/eu.sensor.frames/]);
});

test("a standby shows its lag, a blocked copy and an unreachable source", async ({ page }) => {
  const standby = new Cluster();
  const onStandby = (command: string) => run(logctl, ["-b", "127.0.0.1:7192", ...command.split(" ")]);
  const settings = [
    "listeners=PLAINTEXT://127.0.0.1:7192",
    "logcluster.console.listener=127.0.0.1:7392",
    `log.dirs=${standby.directory}/data`,
  ];
  try {
    standby.start(server, ...settings.map((pair) => `--set=${pair}`));
    await standby.waitFor(/The console listens/);
    await cluster.logctl("topics create copied.orders copied.payments");
    for (const topic of ["copied.orders", "copied.payments"]) await cluster.logctl(`produce ${topic}`, "a\nb\n");
    await onStandby("standby start 127.0.0.1:7092 --include copied.* --lag 10s --execute");
    await page.goto("http://127.0.0.1:7392/standby");
    await expect(page.getByRole("heading", { name: "Ready for a failover", exact: true })).toBeVisible();
    await expect(row(page, "Copies", "copied.orders")).toContainText("Following0");

    await cluster.logctl("topics delete copied.payments --execute");
    await cluster.logctl("topics create copied.payments");
    await expect(row(page, "Copies", "copied.payments")).toContainText(/Blocked.*logctl standby resync copied.payments/);
    await inspect(page, "standby");
    await page.getByRole("link", { name: "Overview" }).click();
    await expect(page.getByRole("listitem").filter({ hasText: "copied.payments is blocked" })).toBeVisible();
    await expect(page.getByText("This cluster is a standby").first()).toBeVisible();
    await expect(page.getByText(/Clients can read and write|without a leader/)).toHaveCount(0);

    cluster.processes[0]!.kill();
    await expect(page.getByRole("listitem").filter({ hasText: "the standby cannot follow its source" })).toBeVisible();
    await page.goto("http://127.0.0.1:7392/standby");
    await expect(page.getByRole("heading", { name: "Not ready for a failover" })).toBeVisible();
    await expect(page.getByText(/Retrying: /)).toBeVisible();
  } finally {
    await standby.stop();
  }
});
