import { Link } from "wouter";
import { groupPath, setParameters, topicPath, useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { visible } from "../bytes";
import { asSize, asTime, asStatus, withTimes } from "../format";
import { CloseConnection, QueueActions, SkipMessage } from "./QueueActions";
import { figures, toneOf } from "./Queues";
import { Excerpt, RecordDialog } from "./RecordDialog";
import { Remedies } from "./Remedies";
import { Table } from "../parts/Table";
import { Opener } from "../parts/dialogs";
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
            <Figures of={Object.fromEntries(figures.map(([title, cell]) => [title, cell(queue)]))} />
            <Consumers queue={queue} />
            {queue.group && <Messages queue={queue} group={queue.group} />}
            {queue.vhost && <Bindings queue={queue} />}
            <Declaration queue={queue} />
          </>
        )}
      </Live>
    </Page>
  );
}

function Consumers({ queue }: Props) {
  return (
    <Card title="Consumers">
      <Table
        label="Consumers"
        empty={queue.figures.consumers ? "You lack permission to see the consumers' connections." : "No consumers."}
        rows={queue.consumers}
        columns={[
          ["Consumer", (row) => visible(row.id), "code"],
          ["Client", (row) => visible(row.client) + (row.connection ? ` at ${row.connection.split(" ")[0]}` : "")],
          ["Acknowledges", (row) => (row.acknowledges ? "yes" : "no")],
          ["Prefetch", (row) => (row.prefetch === 0 ? "no limit" : (row.prefetch ?? "–")), "number"],
          ["Selector", (row) => row.selector ?? "–"],
          ["Connection", (row) => row.connection && <CloseConnection name={row.connection} />, "action"],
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
    <Card title="First messages" actions={topics.length === 1 && <Link href={topicPath(topics[0]!)}>Search all messages</Link>}>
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
                ["Body", ({ record }) => <Excerpt base64={record.valueContent?.json ?? record.value} />, "code"],
                ["Size", ({ record }) => asSize(record.sizeBytes), "number"],
                [
                  "Skip",
                  (row) => (
                    <Opener label="Skip" title="Skip the message">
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
        columns={[
          ["Exchange", (row) => visible(row.source), "prose"],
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
    <Card title="Declaration" actions={queue.group && <Link href={groupPath(queue.group)}>Offsets and history</Link>}>
      <Table
        label="Declaration"
        rows={[queue]}
        columns={[
          ["Virtual host", (row) => visible(row.vhost) || "none: it is a share group"],
          ["Stored in", (row) => (row.group ? topics : "memory")],
          ["Policy", (row) => visible(row.policy ?? "–")],
          ["Arguments", (row) => visible(row.arguments.join(" ")) || "–", "prose"],
        ]}
      />
    </Card>
  );
}
