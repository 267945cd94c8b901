import { Link } from "wouter";
import { amqpExchangePath, groupPath, setParameters, topicPath, useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { textOf, visible } from "../bytes";
import { type Amount, asCount, asDuration, asRate, asSize, asStatus, asTime, withTimes } from "../format";
import { onGroup, onQueue, onTopic } from "../permissions";
import { CloseConnection, QueueActions, SkipMessage } from "./QueueActions";
import { figures, toneOf } from "./Queues";
import { Excerpt, RecordDialog } from "./RecordDialog";
import { Remedies } from "./Remedies";
import { Chart, useSamples } from "../parts/Chart";
import { Table } from "../parts/Table";
import { withCells } from "../parts/columns";
import { GuardedLink, Opener } from "../parts/dialogs";
import { fieldsOf } from "../parts/inputs";
import { Card, Figures, Live, Notice, Page } from "../parts/layout";

type Props = { queue: Schemas["QueueRow"] };

export function Queue() {
  const query = { name: useParameter("name"), vhost: useParameter("vhost") };
  const live = useLive(["queue", query], () => api.GET("/api/queue", { params: { query } }));
  const known = live.data?.data;
  return (
    <Page title={query.name} parent="Queues" actions={known && <QueueActions queue={known} />}>
      <Live query={live}>
        {(queue) => (
          <>
            <Notice tone={toneOf(queue)}>
              <h2>{asStatus(queue.condition)}</h2>
              <p>{visible(withTimes(queue.verdict))}</p>
              {queue.nextCommand && (
                <p>
                  In a terminal: <code>{visible(queue.nextCommand)}</code>
                </p>
              )}
              <Remedies of={queue.remedies} />
            </Notice>
            <Figures of={Object.fromEntries(figures.map(withCells).map(([title, cell]) => [title, cell(queue)]))} />
            <Charts queue={queue} atMs={live.data!.atMs} />
            <div className="columns">
              {queue.vhost && <Bindings queue={queue} />}
              <Declaration queue={queue} />
            </div>
            <Consumers queue={queue} />
            {queue.group && <Messages queue={queue} group={queue.group} />}
          </>
        )}
      </Live>
    </Page>
  );
}

type Depth = { atMs: number; total: Amount; unacknowledged?: Amount };

/** The cluster stores the history of the total depth. The other lines start when the page opens. */
function Charts({ queue, atMs }: Props & { atMs: number }) {
  const { ready, unacknowledged } = queue.figures;
  const seen = useSamples({ atMs, ...queue.figures, total: ready === null ? null : ready + (unacknowledged ?? 0) });
  const past = (queue.past ?? []).filter((point) => point.atMs < (seen[0]?.atMs ?? atMs));
  const depths: Depth[] = [...past.map((point) => ({ atMs: point.atMs, total: point.lag })), ...seen];
  return (
    <div className="charts">
      <Chart
        title="Queue depth"
        points={depths}
        format={asRate}
        lines={{ total: (point) => point.total, unacked: (point) => point.unacknowledged }}
      />
      <Chart
        title="Messages/s"
        points={seen}
        format={asRate}
        lines={{ in: (point) => point.publishRate, out: (point) => point.deliverRate, acked: (point) => point.ackRate }}
      />
    </div>
  );
}

function Consumers({ queue }: Props) {
  return (
    <Card title="Consumers">
      <Table
        label="Consumers"
        empty={queue.figures.consumers ? "You lack permission to see the consumers' connections." : "No consumers."}
        rows={queue.consumers}
        pageRows={10}
        keyOf={(row) => JSON.stringify([row.channel, row.id])}
        columns={[
          ["Consumer", (row) => visible(row.id), "code"],
          ["Name", (row) => visible(row.name ?? "") || "–", "prose"],
          ["Client", (row) => visible(row.client) + (row.connection ? ` at ${row.connection.split(" ")[0]}` : "")],
          ["Unacked", (row) => row.unacknowledged, asCount],
          ["Oldest delivery", (row) => row.oldestDeliverySeconds, asDuration],
          ["Acknowledges", (row) => (row.acknowledges ? "yes" : "no")],
          ["Prefetch", (row) => (row.prefetch === 0 ? "no limit" : (row.prefetch ?? "–")), "number"],
          ["Selector", (row) => row.selector ?? "–"],
          ["Connection", (row) => row.connection && <CloseConnection name={row.connection} user={row.client} />, "action"],
        ]}
      />
    </Card>
  );
}

const addressOf = ({ topic, record }: Schemas["MessageRow"]) => `${record.partition}:${record.offset}:${topic}`;

function Messages({ queue: { name, vhost, topics }, group }: Props & { group: string }) {
  const selector = useParameter("selector");
  const query = useLive(["messages", name, vhost, selector], () =>
    api.GET("/api/queue/messages", { params: { query: { name, vhost, selector } } }),
  );
  const [partition, offset, topic] = useParameter("record").split(":");
  return (
    <Card
      title="First messages"
      actions={
        topics.length === 1 && (
          <GuardedLink href={topicPath(topics[0]!)} requires={[onTopic("Read", topics[0])]}>
            Search all messages
          </GuardedLink>
        )
      }
    >
      {vhost && (
        <form
          className="toolbar"
          onSubmit={(event) => {
            event.preventDefault();
            setParameters({ selector: fieldsOf(event.currentTarget)("selector") });
          }}
        >
          <input type="search" name="selector" aria-label="JMS selector" placeholder="JMS selector" defaultValue={selector} />
          <button>Browse</button>
        </form>
      )}
      <Live query={query}>
        {({ messages, isExact }) => (
          <>
            {!isExact && <Notice tone="plain">Some of these messages may already have been acknowledged out of order.</Notice>}
            <Table
              label="Messages"
              empty="No messages."
              rows={messages}
              pageRows={10}
              keyOf={addressOf}
              columns={[
                [
                  "Message",
                  (row) => (
                    <button className="link" title="partition:offset" onClick={() => setParameters({ record: addressOf(row) })}>
                      {row.record.partition}:{row.record.offset}
                    </button>
                  ),
                ],
                ["Time", ({ record }) => asTime(record.timestampMs)],
                [
                  "Body",
                  ({ record }) => <Excerpt base64={record.valueContent?.json ?? record.value} />,
                  "code",
                  ({ record }) => textOf(record.valueContent?.json ?? record.value),
                ],
                ["Size", ({ record }) => record.sizeBytes, asSize],
                [
                  "Skip",
                  (row) => (
                    <Opener label="Skip" title="Skip the message" requires={[onQueue("Read", { name, vhost })]}>
                      <SkipMessage group={group} topic={row.topic} partition={row.record.partition} offset={row.record.offset} />
                    </Opener>
                  ),
                  "action",
                ],
              ]}
            />
          </>
        )}
      </Live>
      {topic && <RecordDialog key={`${partition}:${offset}`} path={{ topic, partition: Number(partition), offset: Number(offset) }} />}
    </Card>
  );
}

function Bindings({ queue }: Props) {
  return (
    <Card title="Bindings">
      <Table
        label="Bindings"
        empty="Only the default exchange routes to this queue, with the queue name as the routing key."
        rows={queue.bindings}
        pageRows={5}
        columns={[
          [
            "Exchange",
            (row) => <Link href={amqpExchangePath({ name: row.source, vhost: row.vhost })}>{visible(row.source)}</Link>,
            "prose",
          ],
          ["Routing key", (row) => visible(row.key), "code"],
          ["Arguments", (row) => visible(row.arguments.join(" ")), "code"],
        ]}
      />
    </Card>
  );
}

function Declaration({ queue }: Props) {
  const topics = queue.topics.map((topic) => (
    <div key={topic}>
      <Link href={topicPath(topic)}>{topic}</Link>
    </div>
  ));
  return (
    <Card
      title="Declaration"
      actions={
        queue.group && (
          <GuardedLink href={groupPath(queue.group)} requires={[onGroup("Describe", queue.group)]}>
            Offsets and history
          </GuardedLink>
        )
      }
    >
      <dl className="facts">
        <dt>Virtual host</dt>
        <dd>{visible(queue.vhost) || "none: it is a share group"}</dd>
        <dt>Arguments</dt>
        <dd>{queue.arguments.length === 0 ? "–" : queue.arguments.map((pair) => <div key={pair}>{visible(pair)}</div>)}</dd>
        <dt>Policy</dt>
        <dd>{visible(queue.policy ?? "–")}</dd>
        <dt>Stored in</dt>
        <dd>{queue.group ? topics : "memory"}</dd>
      </dl>
    </Card>
  );
}
