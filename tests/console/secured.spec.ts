import { expect, type Page } from "@playwright/test";
import { CompressionTypes } from "kafkajs";
import { asScript, button, confirm, dialog, fill, inspect, row, rows, submit, test } from "./browser";
import { Cluster, hosts } from "./cluster";
import { openShop, producerOptions } from "./shop";

let cluster: Cluster;
let closeShop: (() => Promise<void>) | undefined;

test.use({ baseURL: `http://${hosts[0]}:7292`, ignoreHTTPSErrors: true });
test.beforeAll(async () => {
  cluster = new Cluster();
  await cluster.startSecured();
  closeShop = await openShop(cluster);
});
test.afterAll(async () => {
  await closeShop?.();
  await cluster.stop();
  expect(cluster.log).not.toContain("The console failed");
});

async function open(page: Page, path: string, User = "admin", Password = cluster.password) {
  await page.goto(path);
  await fill(page, { User, Password });
  await button(page, "Log in").click();
  await expect(button(page, "Log out")).toBeVisible();
}

async function search(page: Page, fields: Record<string, string>) {
  await fill(page, fields);
  await button(page, "Show").click();
}

test("a topic is created, configured, trimmed and deleted", async ({ page }) => {
  await open(page, "/topics");
  await button(page, "Create topic").click();
  await fill(dialog(page), { Name: "invoices", Partitions: "2", Settings: "max.message.bytes=5000\nretention.ms=7d" });
  await expect(rows(page, "Preview")).toHaveText(/invoices.*2 partitions/);
  await submit(page, "Create");
  await page.getByRole("link", { name: "invoices" }).click();
  await cluster.logctl("produce invoices --partition 1", "a\nb\nc\n");
  await button(page, "Partitions").click();
  await expect(rows(page, "Partitions").last()).toContainText("2.0 ×");
  await inspect(page, "partitions");

  await button(page, "Settings").click();
  await expect(row(page, "Settings", /^max.message.bytes/)).toContainText(/Set here5000.*batch/);
  await inspect(page, "settings");
  await button(row(page, "Settings", /^retention.ms/), "Edit").click();
  await fill(dialog(page), { Value: "1" });
  await expect(dialog(page)).toContainText("older than that: 3 records");
  await fill(dialog(page), { Value: "2h" });
  await expect(rows(page, "Preview")).toContainText("7 days2 h");
  await confirm(page, "Save", "invoices");
  expect(await cluster.logctl("config describe topic/invoices --output jsonl")).toContain("7200000");

  await expect(page.locator(".figures")).toContainText("Retention2 h");

  await button(page, "Trim").click();
  await expect(dialog(page)).toContainText("This deletes up to 3 records");
  await cluster.logctl("produce invoices --partition 1", "after the preview\n");
  await confirm(page, "Delete records", "invoices");
  expect(await cluster.logctl("consume invoices")).toBe("after the preview\n");

  await button(page, "Delete").click();
  await expect(dialog(page)).toContainText("This deletes up to 1 record in 2 partitions");
  await confirm(page, "Delete topic", "invoices");
  expect(await cluster.logctl("topics list")).not.toContain("invoices");
  await cluster.waitFor(/User:admin at .* deleted .*invoices/);
});

test("messages are followed, browsed, searched, shared, traced and sent again", async ({ page }) => {
  await open(page, "/topics/orders");
  const first = rows(page, "Messages").first();
  const newest = await first.textContent();
  await expect(page.getByRole("figure")).toHaveText(/[1-9]\S*\s+produced/);
  await inspect(page, "messages");
  await button(page, "Follow").click();
  await expect(first).not.toHaveText(newest!);
  await search(page, { From: "5", Partition: "2" });
  await expect(button(first, "2:5")).toBeVisible();
  await search(page, { From: "1h" });
  await expect(button(first, "2:0")).toBeVisible();

  await button(page, "Produce").click();
  await submit(page, "Send", { Key: "vip", Value: '{"id":9007199254740993,"item":{"name":"matcha"}}', Headers: "source=console" });
  await page.getByLabel("Where").selectOption("field");
  await search(page, { "Search for": "item.name=matcha", From: "", Partition: "" });
  await expect(rows(page, "Messages")).toHaveText([/matcha/]);
  await first.getByRole("button").click();
  await page.reload();
  const value = page.getByRole("region", { name: "Value" });
  await expect(value).toContainText('"id": 9007199254740993');
  await expect(value.locator(".json-literal")).toHaveText("9007199254740993");
  await expect(value.locator(".json-name")).toHaveText(['"id"', '"item"', '"name"']);
  await expect(rows(page, "Headers")).toHaveText("sourceconsole");
  await button(page, "Trace").click();
  await expect(row(page, "Trace", "by group billing")).toBeVisible();
  await inspect(page, "record");
  await button(value, "Hex").click();
  await expect(value).toContainText("7b 22 69 64");
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  await button(value, "Copy").click();
  await expect.poll(() => page.evaluate("navigator.clipboard.readText()")).toContain("7b 22");

  await button(page, "Send again").click();
  await submit(page, "Send");
  await button(page, "Edit a copy").click();
  await submit(page, "Send", { Key: "other" });
  await button(page, "Close").click();
  await button(page, "Show").click();
  await expect(rows(page, "Messages")).toHaveText([/vip/, /vip/, /other/]);
});

test("hostile records and names stay text", async ({ page }) => {
  const markup = `<img src=x onerror=alert(1)></pre><script>alert(2)</script>`;
  await cluster.logctl("topics create hostile");
  const producer = cluster.kafka.producer(producerOptions);
  await producer.connect();
  const values = [markup, "safe\u202eexe", Buffer.from([0xff, 0, 0xfe]), "[".repeat(3000) + "]".repeat(3000), "x".repeat(20_000_000), null];
  await producer.send({
    topic: "hostile",
    compression: CompressionTypes.GZIP,
    messages: values.map((value) => ({ key: markup, value, headers: { [markup]: markup } })),
  });
  await producer.disconnect();
  await open(page, "/topics/hostile");
  for (const [offset, shown] of [markup, "safe\\u202eexe", "ff 00 fe", "[]", "too large to show", "Value null"].entries()) {
    await button(page, `0:${offset}`).click();
    await expect(dialog(page)).toContainText(shown);
    await expect(page.locator(":is(main, dialog) :is(img, script)")).toHaveCount(0);
    await page.keyboard.press("Escape");
  }

  const group = "../<b>a%2F&b#?";
  await cluster.logctl(`offsets reset ${group} --topic hostile --to latest --execute`);
  await page.goto("/groups");
  await page.getByRole("link", { name: group }).click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(group);
  await expect(rows(page, "Partitions")).toHaveCount(1);
  await cluster.logctl("topics delete hostile --execute");
});

test("a group is held, reset, restored and released", async ({ page }) => {
  await open(page, "/group?name=billing");
  await expect(rows(page, "Members")).toContainText("shop");
  await button(page, "Reset offsets").click();
  await expect(dialog(page)).toContainText("or pause the group");
  await page.keyboard.press("Escape");
  await button(page, "Pause").click();
  await submit(page, "Pause");
  await expect(page.getByText("billing is paused")).toBeVisible();
  const offsets = () => cluster.logctl("offsets export billing");
  const before = await offsets();

  await button(page, "Reset offsets").click();
  await expect(dialog(page)).toContainText(/The group reads [1-9]/);
  await inspect(page, "reset");
  await confirm(page, "Reset", "billing");
  expect(await offsets()).not.toBe(before);
  await expect(row(page, "History", "Reset")).toContainText("User:admin");
  await expect
    .poll(async () => (await (await page.request.get("/api/group?name=billing")).json()).data.past.at(-1)?.lag)
    .toBeGreaterThan(0);
  await inspect(page, "group");

  await button(page, "Undo").click();
  await confirm(page, "Undo", "billing");
  expect(await offsets()).toBe(before);
  await button(page, "Resume the group").click();
  await submit(page, "Resume");
  await expect.poll(offsets).not.toBe(before);
});

test("the dead letters of a queue are counted and redriven once", async ({ page }) => {
  await cluster.logctl("topics create mails");
  await cluster.logctl("topics create dlq.mails --config errors.deadletterqueue.group.enable=true");
  await cluster.logctl(
    "config alter group/mailers --set share.auto.offset.reset=earliest --set errors.deadletterqueue.topic.name=dlq.mails",
  );
  await cluster.logctl("produce mails", "poison\n");
  await cluster.logctl("consume mails --share-group mailers --count 1 --follow --ack reject");
  await expect.poll(() => cluster.logctl("deadletters list")).toContain("mailers");
  await open(page, "/groups");
  await expect(row(page, "Groups", "billing")).toBeVisible();
  await inspect(page, "groups");
  await page.getByRole("link", { name: "Queues", exact: true }).click();
  await expect(row(page, "Queues", "mailers")).toContainText("share group");
  await page.getByRole("link", { name: "mailers" }).click();
  await page.getByRole("link", { name: "Offsets and history" }).click();
  await expect(rows(page, "Partitions").getByRole("cell").nth(-2)).toHaveText("1");
  await page.getByRole("link", { name: "Dead letters" }).click();
  await expect(rows(page, "Dead letters")).toContainText(/reject/i);
  await inspect(page, "dead-letters");
  await button(page, "Redrive").click();
  await submit(page, "Start redrive");
  await expect(button(page, "Redrive")).toBeHidden();
  expect(await cluster.logctl("consume mails")).toBe("poison\npoison\n");
  await cluster.logctl("consume mails --share-group mailers --count 1");
});

test("an exchange is drawn, and a pending message is cancelled", async ({ page }) => {
  await cluster.logctl("exchanges create events --type topic --bind orders:order.# --bind payments:order.*.paid");
  for (const id of ["reminder-17", "reminder-18"])
    await cluster.logctl(`produce events --key ${id} --header x-delay-ms=3600000 --header x-message-id=${id}`, "pay\n");
  await open(page, "/exchanges");
  await page.getByRole("link", { name: "events" }).click();
  await expect(page.getByRole("listitem")).toHaveText(["order.#orders", "order.*.paidpayments"]);
  await expect(rows(page, "Pending messages")).toHaveCount(2);
  await inspect(page, "exchange");
  await button(row(page, "Pending messages", "reminder-17"), "Cancel").click();
  await confirm(page, "Cancel message", "events");
  await expect(rows(page, "Pending messages")).toHaveText([/reminder-18/]);
});

test("an open transaction is aborted", async ({ page }) => {
  const producer = cluster.kafka.producer({
    ...producerOptions,
    transactionalId: "checkout",
    idempotent: true,
    transactionTimeout: 600_000,
  });
  await producer.connect();
  const transaction = await producer.transaction();
  await transaction.send({ topic: "payments", messages: [{ value: "half" }] });
  await open(page, "/transactions");
  await inspect(page, "transactions");
  await button(row(page, "Transactions", "Ongoing"), "Abort").click();
  await confirm(page, "Abort", "checkout");
  await expect(transaction.commit()).rejects.toThrow();
  await producer.disconnect();
});

test("a user gets exactly the rights of its ACLs", async ({ page, browser }) => {
  await open(page, "/access");
  await button(page, "Add user").click();
  await submit(page, "Save", { Name: "guest", Password: "pä,ss=" });
  const guest = await browser.newPage();
  await open(guest, "/", "guest", "pä,ss=");
  await expect(guest.getByText("Your permissions cover only part")).toBeVisible();
  await inspect(guest, "without-rights");
  const read = async (path: string) => (await guest.request.get(`/api/${path}`)).json();
  await page.request.get("/api/topics");
  expect((await read("topics")).data.rows).toEqual([]);
  expect((await read("groups")).data).toEqual([]);
  expect((await read("traffic")).data).toEqual([]);
  for (const path of ["users", "acls", "quotas", "topics/orders", "topics/orders/records/0/0", "group?name=billing"])
    expect((await guest.request.get(`/api/${path}`)).status(), path).toBe(403);

  await button(page, "ACLs").click();
  await button(page, "Add ACL").click();
  await submit(page, "Add", { User: "guest", Name: "orders" });
  await guest.goto("/topics");
  await expect(rows(guest, "Topics")).toHaveText([/^orders/]);
  await guest.getByRole("link", { name: "orders" }).click();
  await expect(rows(guest, "Messages").first()).toBeVisible();
  await button(guest, "Delete").click();
  await expect(dialog(guest)).toContainText("requires DELETE permission on the topic orders");
  expect(cluster.log).not.toContain("denied delete");
  const { id } = (await read("topics/orders")).data;
  expect((await guest.request.delete("/api/topics/orders", { params: { id }, headers: asScript })).status()).toBe(403);
  await cluster.waitFor(/User:guest at \S+ is denied delete on topic\/orders/);

  await button(page, "Quotas").click();
  await button(page, "Set quota").click();
  await submit(page, "Save", { User: "guest", "Limit per broker": "1000000" });
  await expect(rows(page, "Quotas")).toContainText("1,000,000");
  await inspect(page, "access");
  await button(page, "Remove").click();
  await submit(page, "Remove");
  await expect(page.getByText("No quotas.")).toBeVisible();

  await button(page, "ACLs").click();
  await button(page, "Add ACL").click();
  await submit(page, "Add", { User: "guest", Name: "payments", Host: "10.0.0.7" });
  await expect.poll(async () => (await read("topics")).text).toContain("ACLs restrict guest by host");
  await button(row(page, "ACLs", "payments"), "Delete").click();
  await confirm(page, "Delete ACL", "User:guest");
  await button(page, "Users").click();
  await button(row(page, "Users", "guest"), "Delete").click();
  await confirm(page, "Delete user", "guest");
  await expect(button(guest, "Log in")).toBeVisible({ timeout: 90_000 });
  await guest.close();
});

test("strangers, other sites and other host names get nothing", async ({ request }) => {
  const data = { user: "admin", password: cluster.password };
  const status = async (path: string, options = {}) => (await request.fetch(path, options)).status();
  const { paths } = await (await request.get("/openapi.json")).json();
  delete paths["/api/session"];
  delete paths["/api/session/openid"];
  for (const [path, methods] of Object.entries<object>(paths))
    for (const method in methods) expect(await status(path.replace(/{\w+}/g, "0"), { method, headers: asScript }), path).toBe(401);
  expect(await status("/api/session", { method: "POST", data })).toBe(403);
  expect(await status("/api/session", { method: "POST", headers: asScript, data: { ...data, password: "wrong" } })).toBe(401);

  const login = await request.post("/api/session", { headers: asScript, data });
  const cookie = login.headers()["set-cookie"]!;
  expect(cookie).toMatch(/samesite=strict; httponly/);
  expect(login.headers()["content-security-policy"]).toContain("default-src 'none'");
  expect(await status("/api/group/hold?name=billing", { method: "POST" })).toBe(403);
  expect(await status("/api/users", { headers: { "Sec-Fetch-Site": "same-site" } })).toBe(403);
  expect(await status("/", { headers: { Host: "evil.example" } })).toBe(421);
  expect(await status("/", { headers: { Host: "console.example" } })).toBe(200);
  expect(await status("/api/topics", { method: "POST", headers: asScript, data: { name: null } })).toBe(400);
  expect(await status("/api/topics", { method: "POST", headers: asScript, data: { name: "t", numPartitions: 7 } })).toBe(400);
  await request.delete("/api/session", { headers: asScript });
  expect(await status("/api/users", { headers: { cookie } })).toBe(401);
});

test("the keyboard is enough, here over HTTPS", async ({ page }) => {
  await page.goto(`https://${hosts[1]}:7292/topics`);
  await expect(page.getByLabel("User")).toBeFocused();
  await inspect(page, "login");
  const press = async (...keys: string[]) => {
    for (const key of keys) await page.keyboard.press(key);
  };
  await press(..."admin", "Tab", ...cluster.password, "Enter");
  await expect(row(page, "Topics", "orders")).toBeVisible();
  await press("Tab", "Enter", "Tab", "Enter");
  await expect(dialog(page).getByLabel("Name")).toBeFocused();
  await press(..."shipments", "Enter");
  await expect(row(page, "Topics", "shipments")).toBeVisible();
  await expect(button(page, "Create topic")).toBeFocused();
  expect((await page.context().cookies())[0]?.secure).toBe(true);
});

test("the overview has traffic, and says what is missing when nodes die", async ({ page }) => {
  await open(page, "/topics?sort=-rate");
  await expect(row(page, "Topics", "orders").getByRole("cell").nth(1)).toHaveText(/^[1-9]/);
  await inspect(page, "topics");
  await page.getByRole("link", { name: "Overview" }).click();
  await expect(page.getByRole("figure")).toHaveText([/[1-9].* produced/, /KB\s+in.*KB\s+out/, /s\s+mean/]);
  await expect(row(page, "Brokers", "In service")).toHaveCount(3);
  await expect(row(page, "Quorum", "Leader")).toHaveCount(1);
  await inspect(page, "overview");
  await cluster.logctl("topics create audit --assignment 1:3");
  await page.getByRole("link", { name: "Broker 3" }).click();
  await expect(row(page, "Replicas", "orders-")).toHaveCount(6);
  await expect(page.getByRole("figure")).toHaveCount(3);
  await inspect(page, "broker");
  await button(page, "Disks").click();
  await expect(rows(page, "Disks")).toContainText("node-3");
  await button(page, "Settings").click();
  await expect(row(page, "Settings", /^logcluster.diagnosis.window.ms/)).toContainText("20 s");
  await page.goto("/");

  cluster.processes[2]!.kill("SIGKILL");
  await expect(page.getByRole("alert").first()).toContainText(/broker 3 .*does not respond/);
  await expect(row(page, "Brokers", "No response")).toContainText(hosts[2]!);
  await inspect(page, "killed-node");
  await button(page, "Move audit-0").first().click();
  await fill(dialog(page), { "To brokers": "1, 2" });
  await expect(rows(page, "Preview")).toContainText("1, 31, 2");
  await submit(page, "Move");
  await expect
    .poll(async () => (await (await page.request.get("/api/topics/audit")).json()).data?.partitions[0].inSync.toSorted())
    .toEqual([1, 2]);
  await page.goto("/topics");
  await expect(row(page, "Topics", "orders")).toContainText("6 under-replicated");
  cluster.processes[1]!.kill("SIGKILL");
  await page.reload();
  await expect(page.getByText(/This is incomplete: .*respond/)).toBeVisible({ timeout: 90_000 });
  await expect(row(page, "Topics", "orders")).toBeVisible();
  cluster.processes[0]!.kill("SIGKILL");
  await expect(page.getByRole("alert")).toContainText("The console does not respond");
});
