import { useState } from "react";
import { Link } from "wouter";
import { brokerPath, queuePath, setParameters, useParameter } from "../address";
import { type Schemas, api, slowRefreshMs, useLive } from "../api";
import { visible } from "../bytes";
import { asCount, asRate, asSize, positionOf, sumOf } from "../format";
import { onTopic } from "../permissions";
import { GroupList } from "./Groups";
import { Messages } from "./Messages";
import { Produce } from "./Produce";
import { Remedies } from "./Remedies";
import { TopicSettings, useTopicConfig } from "./Settings";
import { useQueueNames } from "./queueNames";
import { Chart } from "../parts/Chart";
import { Table } from "../parts/Table";
import { type Column } from "../parts/columns";
import { Opener } from "../parts/dialogs";
import { Field, Tabs, Toggles } from "../parts/inputs";
import { Badge, Figures, Live, Notice, Page, Share } from "../parts/layout";
import { Planned, PositionField, showMoves } from "../parts/plans";

type Props = { topic: string; details: Schemas["TopicDetails"] };

export function Topic({ topic }: { topic: string }) {
  const tab = useParameter("tab", "messages");
  const query = useLive(["topic", topic], () => api.GET("/api/topics/{topic}", { params: { path: { topic } } }));
  const config = useTopicConfig(topic).data?.data;
  const known = query.data?.data;
  const queues = useQueueNames().withTopic(topic);
  const actions = known && (
    <>
      <Opener label="Produce" title={`Produce to ${topic}`} kind="primary" requires={[onTopic("Write", topic)]}>
        <Produce topic={topic} />
      </Opener>
      <Opener label="Add partitions" title={`Add partitions to ${topic}`} requires={[onTopic("Alter", topic)]}>
        <AddPartitions topic={topic} details={known} />
      </Opener>
      <Opener label="Trim" title={`Trim ${topic}`} requires={[onTopic("Delete", topic)]}>
        <Trim topic={topic} details={known} />
      </Opener>
      <Opener label="Delete" title={`Delete ${topic}`} kind="danger" requires={[onTopic("Delete", topic)]}>
        <Delete topic={topic} details={known} />
      </Opener>
    </>
  );
  return (
    <Page title={topic} parent="Topics" actions={actions}>
      {queues.map((queue) => (
        <Notice key={queue.group} tone="plain">
          This topic stores the messages of the queue <Link href={queuePath(queue)}>{visible(queue.name)}</Link>, including acknowledged
          messages.
        </Notice>
      ))}
      <Live query={query}>
        {({ partitions, records, bytes, remoteBytes }) => (
          <>
            <div className="columns top">
              <Growth topic={topic} />
              <Figures
                of={{
                  Records: asCount(records),
                  ...(remoteBytes === null ? { Size: asSize(bytes) } : { "On disk": asSize(bytes), "Tiered storage": asSize(remoteBytes) }),
                  Partitions: partitions.length,
                  "Replication factor": partitions[0]?.replicas.length,
                  ...retentionOf(
                    config ?? [],
                    queues.some((queue) => queue.group === topic),
                  ),
                }}
              />
            </div>
            <Tabs
              label="Topic views"
              options={{ messages: "Messages", partitions: "Partitions", groups: "Groups", settings: "Settings" }}
              value={tab}
            />
            <div className="card">
              {tab === "messages" && <Messages topic={topic} partitions={partitions} />}
              {tab === "partitions" && <Partitions topic={topic} partitions={partitions} />}
              {tab === "groups" && <GroupList topic={topic} />}
              {tab === "settings" && <TopicSettings topic={topic} />}
            </div>
          </>
        )}
      </Live>
    </Page>
  );
}

function retentionOf(config: Schemas["ConfigRow"][], belongsToQueue: boolean) {
  const [policy, time, size] = ["cleanup.policy", "retention.ms", "retention.bytes"].map((key) => config.find((row) => row.key === key));
  if (!policy || !time || !size) return { Retention: "–", "Size limit per partition": "–" };
  const [deletes, compacts] = ["delete", "compact"].map((word) => policy.value?.includes(word));
  const unlimited = belongsToQueue ? "Managed by the queue" : "Forever";
  return {
    Retention: deletes && time.value !== "-1" ? `${time.shown}${compacts ? ", compacted" : ""}` : compacts ? "Compacted" : unlimited,
    "Size limit per partition": deletes && Number(size.value) >= 0 ? asSize(Number(size.value)) : "None",
  };
}

function Growth({ topic }: { topic: string }) {
  const minutes = useParameter("minutes", "15");
  const params = { path: { topic }, query: { minutes: Number(minutes) } };
  const points = useLive(["growth", params], () => api.GET("/api/topics/{topic}/traffic", { params }), slowRefreshMs).data?.data;
  return (
    <Chart
      title="Records/s"
      points={points ?? []}
      format={asRate}
      lines={{ produced: (point) => point.recordsPerSecond }}
      actions={
        <Toggles
          label="Period"
          options={{ 15: "15 min", 180: "3 h", 1440: "24 h", 10080: "7 days" }}
          value={minutes}
          onChange={(value) => setParameters({ minutes: value })}
        />
      }
    />
  );
}

function Partitions({ topic, partitions }: { topic: string; partitions: Schemas["PartitionRow"][] }) {
  const total = sumOf(partitions, (row) => row.records) || 1;
  const shareOf = (row: Schemas["PartitionRow"]) => (row.records ?? 0) / total;
  const sizes: Column<Schemas["PartitionRow"]>[] = partitions.some((row) => row.remoteBytes !== null)
    ? [
        ["On disk", (row) => row.bytes, asSize],
        ["Tiered storage", (row) => row.remoteBytes, asSize],
      ]
    : [["Size", (row) => row.bytes, asSize]];
  return (
    <Table
      label="Partitions"
      rows={partitions}
      columns={[
        ["Partition", (row) => <Link href={`?partition=${row.partition}`}>{row.partition}</Link>],
        ["Leader", (row) => (row.leader < 0 ? <Badge tone="bad">None</Badge> : <Link href={brokerPath(row.leader)}>{row.leader}</Link>)],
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
                  {id} is out of sync
                </Badge>
              ),
            ),
        ],
        ["Start", (row) => row.startOffset, asCount],
        ["End", (row) => row.endOffset, asCount],
        ...sizes,
        ["Skew", (row) => `${(shareOf(row) * partitions.length).toFixed(1)} ×`, "number"],
        [
          "Share of records",
          (row) => <Share percent={shareOf(row) * 100} isBad={shareOf(row) * partitions.length > 2} />,
          undefined,
          shareOf,
        ],
        [
          "Move",
          ({ partition, replicas }) => <Remedies label="Move" of={[{ kind: "Move", topic, partition, value: replicas.join(", ") }]} />,
          "action",
        ],
      ]}
    />
  );
}

function AddPartitions({ topic, details }: Props) {
  const [id] = useState(details.id);
  const [typed, setTyped] = useState(`${details.partitions.length + 1}`);
  const [path, count] = [{ topic }, Number(typed)];
  return (
    <Planned
      verb="Add partitions"
      confirm={topic}
      inputs={[topic, count]}
      plan={(signal) => api.GET("/api/topics/{topic}/partitions", { params: { path, query: { count } }, signal })}
      apply={() => api.POST("/api/topics/{topic}/partitions", { params: { path, query: { id, count } } })}
    >
      <Field label="Total partitions" type="number" required value={typed} onChange={(event) => setTyped(event.target.value)} />
    </Planned>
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
      plan={(signal) => api.GET("/api/topics/{topic}/trim", { params: { path: { topic }, query: { to: positionOf(to) } }, signal })}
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
