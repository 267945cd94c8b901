import { Link } from "wouter";
import { setParameters, topicPath, useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { asCount, asRate, asSize, plural } from "../format";
import { onTopic } from "../permissions";
import { RestoreTopic, useBackup } from "./Backup";
import { Table } from "../parts/Table";
import { type Column } from "../parts/columns";
import { Change, Opener } from "../parts/dialogs";
import { Field, type Fields, Filter, Lines, numberOf, pairsOf } from "../parts/inputs";
import { Badge, Live, Page } from "../parts/layout";

const columns: Column<Schemas["TopicRow"]>[] = [
  [
    "Name",
    (topic) => (
      <>
        <Link href={topicPath(topic.name)}>{topic.name}</Link>{" "}
        {topic.offline > 0 ? (
          <Badge tone="bad">{topic.offline} offline</Badge>
        ) : (
          topic.underReplicated > 0 && <Badge tone="warn">{topic.underReplicated} under-replicated</Badge>
        )}
      </>
    ),
    "prose",
    "name",
  ],
  ["Records/s", (topic) => asRate(topic.rate), "number", "rate"],
  ["Lag", (topic) => asCount(topic.lag), "number", "lag"],
  ["Groups", (topic) => asCount(topic.groups), "number", "groups"],
  ["Records", (topic) => asCount(topic.records), "number", "records"],
  ["Size", (topic) => asSize(topic.bytes), "number", "bytes"],
  ["Partitions", (topic) => asCount(topic.partitions), "number", "partitions"],
];

export function Topics() {
  const query = {
    search: useParameter("search"),
    sort: useParameter("sort", "name"),
    page: Number(useParameter("page")),
    withInternal: useParameter("internal") !== "",
  };
  const hasBackup = ["on", "late"].includes(useBackup()?.state ?? "");
  const topics = useLive(["topics", query], () => api.GET("/api/topics", { params: { query } }));
  return (
    <Page
      title="Topics"
      actions={
        <>
          <Opener label="Create topic" kind="primary" requires={[onTopic("Create")]}>
            <CreateTopic />
          </Opener>
          {hasBackup && <RestoreTopic label="Restore topic" />}
        </>
      }
    >
      <div className="card">
        <div className="toolbar">
          <Filter label="Search topics" />
          <label className="check">
            <input
              type="checkbox"
              checked={query.withInternal}
              onChange={(event) => setParameters({ internal: event.target.checked ? "1" : "" })}
            />
            Internal topics
          </label>
        </div>
        <Live query={topics}>
          {({ rows, count }) => (
            <Table
              label="Topics"
              rows={rows}
              columns={columns}
              keyOf={(topic) => topic.name}
              remote={{ ...query, count }}
              empty={query.search ? "No topic matches." : "No topics are visible to your user. Create a topic to get started."}
            />
          )}
        </Live>
      </div>
    </Page>
  );
}

export function CreateTopic({ name, config }: { name?: string; config?: string }) {
  const send = (field: Fields) =>
    api.POST("/api/topics", {
      body: {
        name: field("name"),
        partitions: numberOf(field("partitions")),
        replicas: numberOf(field("replicas")),
        config: Object.fromEntries(pairsOf(field("config"))),
      },
    });
  return (
    <Change
      verb="Create"
      send={send}
      preview={(field) => ({
        subject: `Topic ${field("name")}`,
        now: null,
        after: `${countOf(field("partitions"), "partition")}, ${countOf(field("replicas"), "replica")}`,
      })}
    >
      <Field label="Name" name="name" defaultValue={name} required />
      <Field
        label="Partitions"
        name="partitions"
        type="number"
        min={1}
        placeholder="default"
        hint="The maximum number of consumers in a group that can read in parallel."
      />
      <Field
        label="Replication factor"
        name="replicas"
        type="number"
        min={1}
        placeholder="default"
        hint="The number of brokers that keep a copy."
      />
      <Lines
        label="Settings"
        name="config"
        defaultValue={config}
        placeholder="retention.ms=7d"
        hint="One per line. The topic's Settings tab describes every setting."
      />
    </Change>
  );
}

const countOf = (typed: string, noun: string) => (typed ? plural(Number(typed), noun) : `default ${noun}s`);
