import { Link } from "wouter";
import { queuePath, topicPath } from "../address";
import { type Schemas, api, useLive, useOnce } from "../api";
import { visible } from "../bytes";
import { asCount, asDuration, asRate, asStatus, asTime, withTimes } from "../format";
import { GroupActions } from "./GroupActions";
import { kindOf } from "./Groups";
import { toneOf } from "./Queues";
import { Remedies } from "./Remedies";
import { useQueueNames } from "./queueNames";
import { Chart, useSamples } from "../parts/Chart";
import { Table } from "../parts/Table";
import { type Column } from "../parts/columns";
import { Badge, Card, Live, Loaded, Notice, Page } from "../parts/layout";

type Row = Schemas["LagRow"];

const lagColumns: Column<Row>[] = [
  [
    "Partition",
    (row) => (
      <Link
        href={`${topicPath(row.topic)}?partition=${row.partition}&from=${row.committed ?? "earliest"}`}
      >{`${row.topic}-${row.partition}`}</Link>
    ),
  ],
  ["Lag", (row) => row.lag, asCount],
  ["Behind by", (row) => row.lagSeconds, asDuration],
  ["Committed", (row) => row.committed, asCount],
  ["End", (row) => row.endOffset, asCount],
];
const queueColumns: Column<Row>[] = [
  ...lagColumns,
  ["Acquired", (row) => row.acquired, asCount],
  ["Waiting", (row) => row.waiting, asCount],
  ["Dead", (row) => row.dead, asCount],
];

export function Group({ name }: { name: string }) {
  const query = useLive(["group", name], () => api.GET("/api/group", { params: { query: { name } } }));
  const known = query.data?.data;
  const seen = useSamples(query.data && { atMs: query.data.atMs, lag: known?.group.lag, lagSeconds: known?.group.lagSeconds });
  const points = [...(known?.past ?? []), ...seen].toSorted((a, b) => a.atMs - b.atMs);
  const declared = useQueueNames().ofGroup(name);
  const queue = known?.group.type === "share" && (declared ?? { name, vhost: "" });
  return (
    <Page title={name} parent={queue ? "Queues" : "Groups"} actions={known && <GroupActions details={known} />}>
      <Live query={query}>
        {({ group, members, partitions }) => (
          <>
            <Notice tone={toneOf(group)}>
              <h2>{asStatus(group.condition)}</h2>
              <p>{visible(withTimes(group.verdict))}</p>
              {group.nextCommand && (
                <p>
                  In a terminal: <code>{visible(group.nextCommand)}</code>
                </p>
              )}
              {queue && (
                <p>
                  These are the offsets of the queue <Link href={queuePath(queue)}>{visible(queue.name)}</Link>.
                </p>
              )}
              <Remedies of={group.remedies} />
            </Notice>
            <div className="charts">
              <Chart title="Lag in records" points={points} format={asRate} lines={{ unread: (point) => point.lag }} />
              <Chart title="Lag in time" points={points} format={asDuration} lines={{ behind: (point) => point.lagSeconds }} />
            </div>
            <Card title="Partitions">
              <Table
                label="Partitions"
                rows={partitions}
                columns={[
                  ...(group.type === "share" ? queueColumns : lagColumns),
                  [
                    "Skip",
                    (row) =>
                      !!row.lag && <Remedies label="Skip one" of={[{ kind: "Skip", name, topic: row.topic, partition: row.partition }]} />,
                    "action",
                  ],
                ]}
                empty="The group reads no topic yet."
              />
            </Card>
            {!declared && (
              <Card
                title="Members"
                actions={
                  <Badge>
                    {kindOf(group)} · {group.state}
                  </Badge>
                }
              >
                <Table
                  label="Members"
                  rows={members}
                  empty="The group has no members now."
                  columns={[
                    ["Client", (member) => visible(member.client)],
                    ["Host", (member) => member.host.replace(/^\//, "")],
                    ["Partitions", (member) => member.partitions.join(", "), "prose"],
                    ["Member id", (member) => visible(member.id), "code"],
                  ]}
                />
              </Card>
            )}
            <History name={name} />
          </>
        )}
      </Live>
    </Page>
  );
}

function History({ name }: { name: string }) {
  const history = useOnce(["history", name], (signal) => api.GET("/api/group/history", { params: { query: { name } }, signal }));
  const describe = (moves: Schemas["Move"][]) =>
    moves
      .slice(0, 3)
      .map((move) => `${move.topic}-${move.partition}: ${asCount(move.from)} → ${asCount(move.to)}`)
      .join(" · ") + (moves.length > 3 ? ` and ${moves.length - 3} more` : "");
  return (
    <Card title="History" actions={<button onClick={() => history.refetch()}>Refresh</button>}>
      <Loaded query={history}>
        {(changes) => (
          <Table
            label="History"
            rows={changes.toReversed()}
            empty="No offset changes yet."
            columns={[
              ["Time", (change) => asTime(change.timeMs)],
              ["Change", (change) => <Badge tone={change.kind === "Commit" ? "plain" : "warn"}>{change.kind}</Badge>],
              ["Offsets", (change) => describe(change.moves), "prose"],
              ["By", (change) => change.caller, "prose"],
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}
