import { Link } from "wouter";
import { setParameters, topicPath, useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { asCount, asRate, asSize } from "../format";
import { onTopic } from "../permissions";
import { RestoreTopic, useBackup } from "./Backup";
import { CreateTopic } from "./CreateTopic";
import { Table } from "../parts/Table";
import { type Column } from "../parts/columns";
import { Opener } from "../parts/dialogs";
import { Filter } from "../parts/inputs";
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
              empty={
                query.search
                  ? "No topic matches."
                  : "No topics are visible to your user. Create a topic to get started. A standby lists its copies on the Standby page."
              }
            />
          )}
        </Live>
      </div>
    </Page>
  );
}
