import { Link } from "wouter";
import { amqpExchangePath, queuePath, topicPath } from "../address";
import { type Schemas, api, isReadOnly, useLive } from "../api";
import { visible } from "../bytes";
import { asCount, asRate } from "../format";
import { inVirtualHost } from "../permissions";
import { useAmqpKinds } from "./AmqpResources";
import { Table } from "../parts/Table";
import { nameList } from "../parts/columns";
import { GuardedLink } from "../parts/dialogs";
import { Live, Page } from "../parts/layout";

export const useExchanges = () => useLive(["exchanges"], () => api.GET("/api/exchanges"));

export function Exchanges() {
  const hasAmqp = !!useAmqpKinds().data?.data?.length;
  return (
    <Page
      title="Exchanges"
      actions={
        hasAmqp &&
        !isReadOnly() && (
          <GuardedLink href="/vhosts?tab=exchanges" requires={[inVirtualHost("Create")]}>
            Add or delete exchanges
          </GuardedLink>
        )
      }
    >
      <div className="card">
        <Live query={useExchanges()}>
          {(exchanges) => (
            <Table
              label="Exchanges"
              search="Search exchanges"
              empty="No exchanges. Declare one with a RabbitMQ client, or create a topic with exchange.type."
              rows={exchanges}
              keyOf={pathOf}
              columns={[
                ["Name", (row) => <Link href={pathOf(row)}>{visible(row.name)}</Link>, "prose"],
                ["In/s", (row) => row.inRate, asRate],
                ["Out/s", (row) => row.outRate, asRate],
                ["Type", (row) => row.type],
                ["Virtual host", (row) => (row.declared ? visible(row.declared.vhost) : <span className="muted">Kafka topic</span>)],
                ["Bindings", (row) => (row.declared ?? row).bindings.length, asCount],
                nameList("Routes to", (row: Schemas["ExchangeRow"]) => [...new Set(routesOf(row).map((route) => route.target))]),
              ]}
            />
          )}
        </Live>
      </div>
    </Page>
  );
}

const pathOf = ({ name, declared }: Schemas["ExchangeRow"]) => (declared ? amqpExchangePath(declared) : `/exchanges/${name}`);

export function routesOf(exchange: Schemas["ExchangeRow"]) {
  return [
    ...exchange.bindings.map((binding) => {
      const [topic, ...pattern] = binding.split(":");
      return { target: topic!, href: topicPath(topic!), label: pattern.join(":") || "all", kind: "" };
    }),
    ...exchange.sideTopics.map((topic) => ({ target: topic, href: topicPath(topic), label: "side topic", kind: "side" })),
    ...(exchange.declared?.bindings ?? []).map(({ target, vhost, isToQueue, key, arguments: pairs }) => ({
      target,
      href: (isToQueue ? queuePath : amqpExchangePath)({ name: target, vhost }),
      label: [key, ...pairs].join(" ").trim() || (exchange.type === "fanout" ? "all" : "no key"),
      kind: "",
    })),
  ];
}
