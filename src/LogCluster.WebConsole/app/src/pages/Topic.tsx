import { useState } from "react";
import { Link } from "wouter";
import { setParameters, useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { asCount, asSize, plural, sumOf } from "../format";
import { useExchanges } from "./Exchanges";
import { GroupList, useGroups } from "./Groups";
import { Messages } from "./Messages";
import { Produce } from "./Produce";
import { Settings, useTrimPlan } from "./Settings";
import { Table } from "../parts/Table";
import { Change, Opener } from "../parts/dialogs";
import { Toggles } from "../parts/inputs";
import { Badge, Figures, Live, Loaded, Notice, Page, Share } from "../parts/layout";
import { Moves, PositionField, distanceOf } from "../parts/moves";

type Props = { topic: string; details: Schemas["TopicDetails"] };

const recordsOf = ({ startOffset, endOffset }: Schemas["PartitionRow"]) =>
  startOffset === null || endOffset === null ? null : endOffset - startOffset;

export function Topic({ topic }: { topic: string }) {
  const tab = useParameter("tab", "messages");
  const query = useLive(["topic", topic], () => api.GET("/api/topics/{topic}", { params: { path: { topic } } }));
  const known = query.data?.data;
  const actions = known && (
    <>
      <Opener label="Produce" title={`Produce to ${topic}`} kind="primary">
        <Produce topic={topic} />
      </Opener>
      <Opener label="Trim" title={`Trim ${topic}`}>
        <Trim topic={topic} details={known} />
      </Opener>
      <Opener label="Delete" title={`Delete ${topic}`} kind="danger">
        <Delete topic={topic} details={known} />
      </Opener>
    </>
  );
  return (
    <Page title={topic} parent="Topics" actions={actions}>
      <Live query={query}>
        {({ partitions }) => (
          <>
            <Figures
              of={{
                Records: asCount(sumOf(partitions, recordsOf)),
                Size: asSize(partitions.some((one) => one.bytes === null) ? null : sumOf(partitions, (one) => one.bytes)),
                Partitions: partitions.length,
                Replicas: partitions[0]?.replicas.length,
              }}
            />
            <Toggles
              label="Views of the topic"
              options={{ messages: "Messages", partitions: "Partitions", groups: "Groups", settings: "Settings" }}
              value={tab}
              onChange={(value) => setParameters({ tab: value, search: "" })}
            />
            <div className="card">
              {tab === "messages" && <Messages topic={topic} />}
              {tab === "partitions" && <Partitions partitions={partitions} />}
              {tab === "groups" && <GroupList topic={topic} />}
              {tab === "settings" && <Settings topic={topic} />}
            </div>
          </>
        )}
      </Live>
    </Page>
  );
}

function Partitions({ partitions }: { partitions: Schemas["PartitionRow"][] }) {
  const total = sumOf(partitions, recordsOf) || 1;
  const shareOf = (row: Schemas["PartitionRow"]) => (recordsOf(row) ?? 0) / total;
  return (
    <Table
      label="Partitions"
      rows={partitions}
      columns={[
        ["Partition", (row) => <Link href={`?partition=${row.partition}`}>{row.partition}</Link>],
        ["Leader", (row) => (row.leader < 0 ? <Badge tone="bad">None</Badge> : row.leader)],
        [
          "In-sync replicas",
          (row) =>
            row.replicas.map((id) =>
              row.inSync.includes(id) ? (
                <Badge key={id} tone="good">
                  {id}
                </Badge>
              ) : (
                <Badge key={id} tone="bad">
                  {id} is out
                </Badge>
              ),
            ),
        ],
        ["Start", (row) => asCount(row.startOffset), "number"],
        ["End", (row) => asCount(row.endOffset), "number"],
        ["Size", (row) => asSize(row.bytes), "number"],
        ["Skew", (row) => `${(shareOf(row) * partitions.length).toFixed(1)} ×`, "number"],
        ["Share of records", (row) => <Share percent={shareOf(row) * 100} isBad={shareOf(row) * partitions.length > 2} />],
      ]}
    />
  );
}

function Trim({ topic, details }: Props) {
  const [id] = useState(details.id);
  const [to, setTo] = useState("latest");
  const plan = useTrimPlan(topic, to);
  return (
    <Change
      verb="Delete records"
      confirm={topic}
      isReady={Boolean(plan.data?.length)}
      send={() => api.POST("/api/topics/{topic}/trim", { params: { path: { topic }, query: { id } }, body: { moves: plan.data! } })}
    >
      <PositionField label="Delete everything before" value={to} onChange={setTo} />
      <Loaded query={plan}>
        {(moves) => (
          <>
            <Moves moves={moves} />
            <Notice tone="warn">This deletes up to {plural(sumOf(moves, distanceOf), "record")}. You cannot undo it.</Notice>
          </>
        )}
      </Loaded>
    </Change>
  );
}

function Delete({ topic, details }: Props) {
  const [id] = useState(details.id);
  const readers = useGroups().data?.data?.filter((group) => group.topics.includes(topic));
  const exchanges = useExchanges().data?.data?.filter((one) =>
    [one.name, ...one.bindings, ...one.sideTopics].some((name) => name.split(":")[0] === topic),
  );
  return (
    <Change
      verb="Delete topic"
      confirm={topic}
      next="/topics"
      send={() => api.DELETE("/api/topics/{topic}", { params: { path: { topic }, query: { id } } })}
    >
      <Notice tone="warn">
        <p>
          This deletes up to {plural(sumOf(details.partitions, recordsOf), "record")} in {plural(details.partitions.length, "partition")}.
          You cannot undo it.
        </p>
        {details.partitions.some((one) => one.endOffset === null) && <p>Some partitions do not respond, so there may be more.</p>}
        {topic.startsWith("__") && <p>This is an internal topic: groups or transactions lose their state.</p>}
        {readers?.map((group) => (
          <p key={group.name}>Group {group.name} loses its offsets here.</p>
        ))}
        {exchanges?.map((one) => (
          <p key={one.name}>Exchange {one.name} may still have messages to deliver.</p>
        ))}
      </Notice>
    </Change>
  );
}
