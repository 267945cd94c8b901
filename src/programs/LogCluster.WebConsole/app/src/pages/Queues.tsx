import { Link } from "wouter";
import { queuePath, useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { visible } from "../bytes";
import { asCount, asRate, asStatus, asTime } from "../format";
import { either, inVirtualHost, onGroup } from "../permissions";
import { CloseConnection, CreateQueue } from "./QueueActions";
import { Table } from "../parts/Table";
import { type Column, nameList } from "../parts/columns";
import { Opener } from "../parts/dialogs";
import { Tabs } from "../parts/inputs";
import { Badge, Live, Page, type Tone } from "../parts/layout";

type Queue = Schemas["QueueRow"];

export const toneOf = ({ isProblem, condition }: { isProblem: boolean; condition: string }): Tone =>
  condition === "Held" || condition === "DeadLetters" ? "warn" : isProblem ? "bad" : condition === "Healthy" ? "good" : "plain";

export const figures: Column<Queue>[] = [
  ["Ready", (queue) => queue.figures.ready, asCount],
  ["Unacked", (queue) => queue.figures.unacknowledged, asCount],
  ["Consumers", (queue) => queue.figures.consumers, asCount],
  ["In/s", (queue) => queue.figures.publishRate, asRate],
  ["Out/s", (queue) => queue.figures.deliverRate, asRate],
  ["Acked/s", (queue) => queue.figures.ackRate, asRate],
];

const sourcesOf = ({ vhost, topics, bindings }: Queue) => (vhost ? [...new Set(bindings.map((binding) => binding.source))] : topics);

export function Queues() {
  const tab = useParameter("tab", "queues");
  const queues = useLive(["queues"], () => api.GET("/api/queues"));
  const connections = useLive(["connections"], () => api.GET("/api/connections"));
  const tabs = {
    queues: "Queues",
    ...(queues.data?.data?.some((queue) => queue.subscription) && { subscriptions: "JMS subscriptions" }),
    connections: "AMQP connections",
    ...(connections.data?.data?.some((connection) => connection.links.length > 0) && { links: "AMQP 1.0 links" }),
  };
  const creation = (
    <Opener label="Create queue" kind="primary" requires={[either(inVirtualHost("Create"), onGroup("Read"))]}>
      <CreateQueue />
    </Opener>
  );
  return (
    <Page title="Queues" actions={creation}>
      <Tabs label="Queue views" options={tabs} value={tab} />
      <div className="card">
        {tab === "queues" && <Live query={queues}>{(rows) => <QueueList queues={rows} />}</Live>}
        {tab === "subscriptions" && <Live query={queues}>{(rows) => <Subscriptions queues={rows} />}</Live>}
        {tab === "connections" && <Live query={connections}>{(rows) => <Connections connections={rows} />}</Live>}
        {tab === "links" && <Live query={connections}>{(rows) => <Links connections={rows} />}</Live>}
      </div>
    </Page>
  );
}

function QueueList({ queues }: { queues: Queue[] }) {
  return (
    <Table
      label="Queues"
      search="Search queues"
      empty="No queues. A queue appears when a RabbitMQ client declares it, or a share consumer joins it."
      keyOf={queuePath}
      rows={queues.toSorted((a, b) => Number(b.isProblem) - Number(a.isProblem))}
      columns={[
        ["Name", (queue) => <Link href={queuePath(queue)}>{visible(queue.name)}</Link>, "prose"],
        ["Status", (queue) => <Badge tone={toneOf(queue)}>{asStatus(queue.condition)}</Badge>],
        ...figures,
        ["Virtual host", (queue) => visible(queue.vhost) || <span className="muted">share group</span>],
        nameList("Bound to", sourcesOf),
      ]}
    />
  );
}

function Subscriptions({ queues }: { queues: Queue[] }) {
  return (
    <Table
      label="Subscriptions"
      search="Search subscriptions"
      empty="No subscriptions."
      keyOf={(row) => queuePath(row.queue)}
      rows={queues.flatMap((queue) => (queue.subscription ? [{ ...queue.subscription, queue }] : []))}
      columns={[
        ["Topic", (row) => visible(row.topic), "prose"],
        ["Subscription", (row) => <Link href={queuePath(row.queue)}>{visible(row.name) || "unnamed"}</Link>, "prose"],
        ["Client id", (row) => visible(row.clientId), "prose"],
        ["Kind", (row) => row.kind],
        ["Status", (row) => <Badge tone={toneOf(row.queue)}>{asStatus(row.queue.condition)}</Badge>],
        ["Selector", (row) => visible(row.selector), "code"],
        ["Ready", (row) => row.queue.figures.ready, asCount],
        ["Consumers", (row) => row.queue.figures.consumers, asCount],
      ]}
    />
  );
}

function Connections({ connections }: { connections: Schemas["AmqpConnectionRow"][] }) {
  return (
    <Table
      label="Connections"
      search="Search connections"
      empty="No AMQP connections are visible to your user."
      keyOf={(row) => row.name}
      rows={connections}
      columns={[
        ["Client", (row) => visible(row.client), "prose"],
        ["Address", (row) => row.name.split(" ")[0]],
        ["User", (row) => visible(row.user)],
        ["Virtual host", (row) => visible(row.vhost)],
        ["State", (row) => <Badge tone={row.state === "running" ? "plain" : "bad"}>{row.state}</Badge>],
        ["Protocol", (row) => row.protocol],
        ["Channels", (row) => row.channels, "number"],
        ["Since", (row) => asTime(row.connectedMs)],
        ["Close", (row) => <CloseConnection name={row.name} user={row.user} />, "action"],
      ]}
    />
  );
}

function Links({ connections }: { connections: Schemas["AmqpConnectionRow"][] }) {
  const links = connections.flatMap((connection) =>
    connection.links.map((link, index) => ({ ...link, connection, key: `${connection.name} ${index}` })),
  );
  return (
    <Table
      label="Links"
      search="Search links"
      empty="No links."
      keyOf={(link) => link.key}
      rows={links}
      columns={[
        ["Address", (link) => visible(link.address) || <span className="muted">anonymous</span>, "prose"],
        ["Role", (link) => link.role],
        ["Client", (link) => visible(link.connection.client), "prose"],
        ["Connection", (link) => link.connection.name.split(" ")[0]],
        ["Credit", (link) => link.credit, asCount],
        ["Unsettled", (link) => link.unsettled, asCount],
      ]}
    />
  );
}
