import { Link } from "wouter";
import { groupPath, topicPath, useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { visible } from "../bytes";
import { asCount, asRate, asTime } from "../format";
import { type Column, Table } from "../parts/Table";
import { Filter, useMatcher } from "../parts/inputs";
import { Badge, Card, Figures, Live, Notice, Page } from "../parts/layout";

type Queue = Schemas["AmqpQueueRow"];

const queuePath = ({ vhost, name }: Queue) => `/amqp/queue?${new URLSearchParams({ vhost, name })}`;
const exchangeName = (name: string) => visible(name) || "(default)";
const State = ({ of }: { of: string }) => <Badge tone={of === "running" ? "good" : "bad"}>{of}</Badge>;

const figures: Column<Queue>[] = [
  ["Ready", (queue) => asCount(queue.ready), "number"],
  ["Unacked", (queue) => asCount(queue.unacknowledged), "number"],
  ["Consumers", (queue) => asCount(queue.consumers), "number"],
  ["Published/s", (queue) => asRate(queue.publishRate), "number"],
  ["Delivered/s", (queue) => asRate(queue.deliverRate), "number"],
  ["Acked/s", (queue) => asRate(queue.ackRate), "number"],
];

export function Amqp() {
  const matches = useMatcher();
  return (
    <Page title="AMQP" actions={<Filter label="Search names" />}>
      <Live query={useLive(["amqp"], () => api.GET("/api/amqp"))}>
        {({ queues, exchanges, connections }) => (
          <>
            <Card title="Queues">
              <Table
                label="Queues"
                empty="No queues. A queue appears when a client of RabbitMQ declares it."
                keyOf={queuePath}
                rows={queues.filter((queue) => matches(queue.name))}
                columns={[
                  ["Name", (queue) => <Link href={queuePath(queue)}>{visible(queue.name)}</Link>, "prose"],
                  ["Virtual host", (queue) => visible(queue.vhost)],
                  ["State", (queue) => <State of={queue.state} />],
                  ...figures,
                ]}
              />
            </Card>
            <Card title="Connections">
              <Table
                label="Connections"
                empty="No connections."
                rows={connections.filter((row) => matches(`${row.client} ${row.user} ${row.name}`))}
                columns={[
                  ["Client", (row) => visible(row.client), "prose"],
                  ["Virtual host", (row) => visible(row.vhost)],
                  ["State", (row) => <State of={row.state} />],
                  ["User", (row) => visible(row.user)],
                  ["Addresses", (row) => row.name],
                  ["Channels", (row) => row.channels, "number"],
                  ["Since", (row) => asTime(row.connectedMs)],
                ]}
              />
            </Card>
            <Card title="Exchanges">
              <Table
                label="Exchanges"
                empty="No exchanges."
                keyOf={(row) => `${row.vhost},${row.name}`}
                rows={exchanges.filter((row) => matches(row.name))}
                columns={[
                  ["Name", (row) => exchangeName(row.name), "prose"],
                  ["Virtual host", (row) => visible(row.vhost)],
                  ["Type", (row) => row.type],
                  ["Arguments", (row) => visible(row.arguments.join(" ")), "code"],
                  ["Delays", (row) => row.topic && <Link href={`/exchanges/${row.topic}`}>Pending messages</Link>],
                ]}
              />
            </Card>
          </>
        )}
      </Live>
    </Page>
  );
}

export function AmqpQueue() {
  const query = { vhost: useParameter("vhost", "/"), name: useParameter("name") };
  const live = useLive(["amqp queue", query], () => api.GET("/api/amqp/queue", { params: { query } }));
  const { topic, group } = live.data?.data?.queue ?? {};
  const links = topic && group && (
    <>
      <Link href={topicPath(topic)}>Messages</Link>
      <Link href={groupPath(group)}>Verdict</Link>
    </>
  );
  return (
    <Page title={query.name} parent="AMQP" actions={links}>
      <Live query={live}>
        {({ queue, consumers, bindings }) => (
          <>
            {queue.state !== "running" && <Notice tone="bad">No node serves this queue now.</Notice>}
            <Figures of={Object.fromEntries(figures.map(([title, cell]) => [title, cell(queue)]))} />
            <Card title="Consumers">
              <Table
                label="Consumers"
                empty="No consumers."
                rows={consumers}
                columns={[
                  ["Tag", (row) => visible(row.tag), "code"],
                  ["User", (row) => visible(row.user)],
                  ["Channel", (row) => row.channel],
                  ["Acknowledges", (row) => (row.acknowledges ? "yes" : "no")],
                  ["Prefetch", (row) => row.prefetch || "no limit", "number"],
                ]}
              />
            </Card>
            <Card title="Bindings">
              <Table
                label="Bindings"
                rows={bindings}
                columns={[
                  ["Exchange", (row) => exchangeName(row.source), "prose"],
                  ["Routing key", (row) => visible(row.key), "code"],
                  ["Arguments", (row) => visible(row.arguments.join(" ")), "code"],
                ]}
              />
            </Card>
            <Card title="Declaration">
              <Table
                label="Declaration"
                rows={[queue]}
                columns={[
                  ["Virtual host", (row) => visible(row.vhost)],
                  ["Kept in", (row) => (row.topic ? `the topic ${row.topic}` : "memory"), "prose"],
                  ["Policy", (row) => visible(row.policy ?? "–")],
                  ["Arguments", (row) => visible(row.arguments.join(" ")), "prose"],
                ]}
              />
            </Card>
          </>
        )}
      </Live>
    </Page>
  );
}
