import { useState } from "react";
import { Link } from "wouter";
import { setParameters, useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { asCount, asSize, sumOf } from "../format";
import { GroupList } from "./Groups";
import { Messages } from "./Messages";
import { Produce } from "./Produce";
import { Settings } from "./Settings";
import { Table } from "../parts/Table";
import { Opener } from "../parts/dialogs";
import { Toggles } from "../parts/inputs";
import { Badge, Figures, Live, Page, Share } from "../parts/layout";
import { Planned, PositionField, showMoves } from "../parts/plans";

type Props = { topic: string; details: Schemas["TopicDetails"] };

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
        {({ partitions, records, bytes }) => (
          <>
            <Figures
              of={{
                Records: asCount(records),
                Size: asSize(bytes),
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
  const total = sumOf(partitions, (row) => row.records) || 1;
  const shareOf = (row: Schemas["PartitionRow"]) => (row.records ?? 0) / total;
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
  return (
    <Planned
      verb="Delete records"
      confirm={topic}
      inputs={[topic, to]}
      plan={(signal) => api.GET("/api/topics/{topic}/trim", { params: { path: { topic }, query: { to } }, signal })}
      apply={({ moves }) => api.POST("/api/topics/{topic}/trim", { params: { path: { topic }, query: { id } }, body: { moves } })}
      show={showMoves}
    >
      <PositionField label="Delete everything before" value={to} onChange={setTo} />
    </Planned>
  );
}

function Delete({ topic, details }: Props) {
  const [id] = useState(details.id);
  return (
    <Planned
      verb="Delete topic"
      confirm={topic}
      next="/topics"
      inputs={[topic]}
      plan={(signal) => api.GET("/api/topics/{topic}/deletion", { params: { path: { topic } }, signal })}
      apply={() => api.DELETE("/api/topics/{topic}", { params: { path: { topic }, query: { id } } })}
    />
  );
}
