import { Link } from "wouter";
import { queuePath } from "../address";
import { type Schemas, api, useLive } from "../api";
import { visible } from "../bytes";
import { asCount, asRate, asTime, asStatus } from "../format";
import { CloseConnection, CreateQueue } from "./QueueActions";
import { type Column, Table } from "../parts/Table";
import { Opener } from "../parts/dialogs";
import { Filter, useMatcher } from "../parts/inputs";
import { Badge, Card, Live, Page, type Tone } from "../parts/layout";

type Queue = Schemas["QueueRow"];

export const toneOf = ({ isProblem, condition }: { isProblem: boolean; condition: string }): Tone =>
  condition === "Held" || condition === "DeadLetters" ? "warn" : isProblem ? "bad" : condition === "Healthy" ? "good" : "plain";

export const figures: Column<Queue>[] = [
  ["Ready", (queue) => asCount(queue.figures.ready), "number"],
  ["Unacked", (queue) => asCount(queue.figures.unacknowledged), "number"],
  ["Consumers", (queue) => asCount(queue.figures.consumers), "number"],
  ["In/s", (queue) => asRate(queue.figures.publishRate), "number"],
  ["Out/s", (queue) => asRate(queue.figures.deliverRate), "number"],
  ["Acked/s", (queue) => asRate(queue.figures.ackRate), "number"],
];

const sourcesOf = ({ vhost, topics, bindings }: Queue) => (vhost ? [...new Set(bindings.map((binding) => binding.source))] : topics);

export function Queues() {
  const matches = useMatcher();
  const live = useLive(["queues"], () => api.GET("/api/queues"));
  const subscriptions = (live.data?.data ?? []).flatMap((queue) => (queue.subscription ? [{ ...queue.subscription, queue }] : []));
  const connections = useLive(["connections"], () => api.GET("/api/connections"));
  const links = (connections.data?.data ?? []).flatMap((connection) =>
    connection.links.map((link, index) => ({ ...link, connection, key: `${connection.name} ${index}` })),
  );
  const actions = (
    <>
      <Filter label="Search names" />
      <Opener label="Create queue" kind="primary">
        <CreateQueue />
      </Opener>
    </>
  );
  return (
    <Page title="Queues" actions={actions}>
      <div className="card">
        <Live query={live}>
          {(queues) => (
            <Table
              label="Queues"
              empty="No queues. A queue appears when a RabbitMQ client declares it, or a share consumer joins it."
              keyOf={queuePath}
              rows={queues.filter((queue) => matches(queue.name)).toSorted((a, b) => Number(b.isProblem) - Number(a.isProblem))}
              columns={[
                ["Name", (queue) => <Link href={queuePath(queue)}>{visible(queue.name)}</Link>, "prose"],
                ["Status", (queue) => <Badge tone={toneOf(queue)}>{asStatus(queue.condition)}</Badge>],
                ...figures,
                ["Virtual host", (queue) => visible(queue.vhost) || <span className="muted">share group</span>],
                ["Bound to", (queue) => visible(sourcesOf(queue).join(", ")), "prose"],
              ]}
            />
          )}
        </Live>
      </div>
      {subscriptions.length > 0 && (
        <Card title="JMS topics and subscriptions">
          <Table
            label="Subscriptions"
            empty="No matching subscriptions."
            keyOf={(row) => queuePath(row.queue)}
            rows={subscriptions.filter((row) => matches(`${row.topic} ${row.name} ${row.clientId}`))}
            columns={[
              ["Topic", (row) => visible(row.topic), "prose"],
              ["Subscription", (row) => <Link href={queuePath(row.queue)}>{visible(row.name) || "unnamed"}</Link>, "prose"],
              ["Client id", (row) => visible(row.clientId), "prose"],
              ["Kind", (row) => row.kind],
              ["Status", (row) => <Badge tone={toneOf(row.queue)}>{asStatus(row.queue.condition)}</Badge>],
              ["Selector", (row) => visible(row.selector), "code"],
              ["Ready", (row) => asCount(row.queue.figures.ready), "number"],
              ["Consumers", (row) => asCount(row.queue.figures.consumers), "number"],
            ]}
          />
        </Card>
      )}
      {!!connections.data?.data?.length && (
        <Card title="AMQP connections">
          <Live query={connections}>
            {(rows) => (
              <Table
                label="Connections"
                empty="No such connections."
                keyOf={(row) => row.name}
                rows={rows.filter((row) => matches(`${row.client} ${row.user} ${row.name}`))}
                columns={[
                  ["Client", (row) => visible(row.client), "prose"],
                  ["Address", (row) => row.name.split(" ")[0]],
                  ["User", (row) => visible(row.user)],
                  ["Virtual host", (row) => visible(row.vhost)],
                  ["State", (row) => <Badge tone={row.state === "running" ? "plain" : "bad"}>{row.state}</Badge>],
                  ["Protocol", (row) => row.protocol],
                  ["Channels", (row) => row.channels, "number"],
                  ["Since", (row) => asTime(row.connectedMs)],
                  ["Close", (row) => <CloseConnection name={row.name} />, "action"],
                ]}
              />
            )}
          </Live>
        </Card>
      )}
      {links.length > 0 && (
        <Card title="AMQP 1.0 links">
          <Table
            label="Links"
            empty="No matching links."
            keyOf={(link) => link.key}
            rows={links.filter((link) => matches(`${link.connection.client} ${link.address}`))}
            columns={[
              ["Address", (link) => visible(link.address) || <span className="muted">anonymous</span>, "prose"],
              ["Role", (link) => link.role],
              ["Client", (link) => visible(link.connection.client), "prose"],
              ["Connection", (link) => link.connection.name.split(" ")[0]],
              ["Credit", (link) => asCount(link.credit), "number"],
              ["Unsettled", (link) => asCount(link.unsettled), "number"],
            ]}
          />
        </Card>
      )}
    </Page>
  );
}
