import { expect, type Page } from "@playwright/test";
import { connect } from "amqplib";
import { button, confirm, dialog, fill, inspect, row, rows, submit, test } from "./browser";
import { Cluster, server } from "./cluster";

let cluster: Cluster;

test.use({ baseURL: "http://127.0.0.1:7292" });
test.beforeAll(() => {
  cluster = new Cluster();
});
test.afterAll(() => cluster.stop());

async function logIn(page: Page, User: string) {
  await fill(page, { User, Password: User });
  await button(page, "Log in").click();
  await page.getByRole("link", { name: "Access", exact: true }).click();
}

async function add(page: Page, kind: string, fields: Record<string, string>) {
  await button(page, `Add ${kind}`).click();
  await submit(page, "Save", fields);
}

test("a second administrator deletes guest and sets up a virtual host, whose user sees only its own part", async ({ page }) => {
  const settings = [
    "listeners=PLAINTEXT://127.0.0.1:7092",
    "amqp.listeners=PLAINTEXT://127.0.0.1:7672",
    "logcluster.console.listener=127.0.0.1:7292",
    `log.dirs=${cluster.directory}/data`,
  ];
  cluster.start("env", "RABBITMQ_DEFAULT_USER=guest", server, ...settings.map((pair) => `--set=${pair}`));
  await cluster.waitFor(/The console listens/);
  await page.goto("/");
  await logIn(page, "guest");
  await expect(row(page, "Users", "guest")).toContainText("administrator");
  await add(page, "user", { Name: "boss", Password: "boss", Tags: "administrator" });
  await button(page, "Log out").click();
  await logIn(page, "boss");
  await button(row(page, "Users", "guest"), "Delete").click();
  await confirm(page, "Delete user", "guest");

  await page.getByRole("link", { name: "Virtual hosts", exact: true }).click();
  await add(page, "virtual host", { Name: "shop", Description: "Online shop", "Max queues": "50" });
  await page.getByRole("link", { name: "Access", exact: true }).click();
  await add(page, "user", { Name: "clerk", Password: "clerk", Tags: "management" });
  await button(page, "Permissions").click();
  await page.getByLabel("Show virtual host").selectOption("shop");
  await button(page, "Add permission").click();
  await fill(dialog(page), { User: "clerk", Configure: "orders", Write: "*", Read: "^orders" });
  await expect(dialog(page).getByRole("alert")).toContainText("To match every name");
  await inspect(page, "permission-form");
  await submit(page, "Save", { Write: ".*" });
  await page.goto("/vhosts?tab=exchanges&vhost=shop");
  await add(page, "exchange", { Name: "events" });
  await button(page, "Policies").click();
  await add(page, "policy", {
    Name: "retry",
    Pattern: "^orders$",
    Definition: "dead-letter-exchange=,dead-letter-routing-key=orders.failed",
  });

  const connection = await connect("amqp://clerk:clerk@127.0.0.1:7672/shop");
  const channel = await connection.createConfirmChannel();
  for (const queue of ["orders", "orders.failed"]) await channel.assertQueue(queue);
  await button(page, "Bindings").click();
  await add(page, "binding", { Exchange: "events", Destination: "orders", "Routing key": "typo" });
  await button(row(page, "Bindings", "typo"), "Edit").click();
  await submit(page, "Save", { "Routing key": "placed" });
  await expect(rows(page, "Bindings")).toHaveText([/placed/]);
  await inspect(page, "virtual-host-routing");
  await expect(page.getByRole("table")).toHaveCount(1);
  channel.publish("events", "placed", Buffer.from("poison"));
  await channel.waitForConfirms();

  await button(page, "Log out").click();
  await logIn(page, "clerk");
  await expect(page.getByText("You do not have permission")).toBeVisible();
  await expect(button(page, "Add user")).toBeHidden();
  await page.getByRole("link", { name: "Virtual hosts", exact: true }).click();
  await expect(rows(page, "Virtual hosts")).toHaveText([/shop/]);
  for (const path of ["/vhosts", "/access", "/exchanges", "/dead-letters", "/", "/queue?name=orders&vhost=shop"]) {
    await page.goto(path);
    await expect(page.getByRole("heading", { level: 1 })).toBeVisible();
    await expect(page.locator("[aria-busy=true]")).toHaveCount(0);
    await expect(page.getByRole("alert").filter({ hasText: /AUTHORIZATION|refused|ACL/ })).toHaveCount(0);
    if (path === "/" || path === "/vhosts") await inspect(page, `reader${path.replace("/", "-")}`);
  }
  await button(row(page, "Messages", "poison"), "Skip").click();
  await expect(dialog(page)).toContainText("The message goes to orders.failed");
  await inspect(page, "reader-skip");
  await confirm(page, "Skip", "orders");
  await expect.poll(async () => (await channel.checkQueue("orders.failed")).messageCount).toBe(1);
  await connection.close();
});
