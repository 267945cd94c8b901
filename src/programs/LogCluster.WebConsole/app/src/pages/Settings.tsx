import { useState } from "react";
import { type Schemas, api, slowRefreshMs, useLive, useOnce } from "../api";
import { onTopic } from "../permissions";
import { Table } from "../parts/Table";
import { type Column } from "../parts/columns";
import { Opener } from "../parts/dialogs";
import { Field } from "../parts/inputs";
import { Badge, Live } from "../parts/layout";
import { Planned } from "../parts/plans";

type Row = Schemas["ConfigRow"];

const largestLong = "9223372036854775807";

export const useTopicConfig = (topic: string) =>
  useLive(["config", topic], () => api.GET("/api/topics/{topic}/config", { params: { path: { topic } } }), slowRefreshMs);

export function TopicSettings({ topic }: { topic: string }) {
  const edit = (row: Row) => (
    <Opener label="Edit" title={row.key} requires={[onTopic("AlterConfigs", topic)]}>
      <EditSetting topic={topic} name={row.key} initial={row.shown ?? ""} meaning={meaningOf(row)} />
    </Opener>
  );
  return <Settings config={useTopicConfig(topic)} more={[["Edit", edit, "action"]]} />;
}

export function BrokerSettings({ broker }: { broker: number }) {
  const read = () => api.GET("/api/brokers/{broker}/config", { params: { path: { broker } } });
  return <Settings config={useLive(["broker config", broker], read, slowRefreshMs)} more={[]} />;
}

function Settings({ config, more }: { config: ReturnType<typeof useTopicConfig>; more: Column<Row>[] }) {
  return (
    <Live query={config}>
      {(rows) => (
        <Table
          label="Settings"
          search="Search settings"
          empty="No settings."
          keyOf={(row) => row.key}
          rows={rows.toSorted((a, b) => Number(b.isOwn) - Number(a.isOwn) || a.key.localeCompare(b.key))}
          columns={[
            [
              "Key",
              (row) => (
                <>
                  <b>{row.key}</b> {row.isOwn && <Badge>Set here</Badge>}
                </>
              ),
            ],
            ["Value", (row) => <span title={row.value ?? ""}>{row.value === largestLong ? "no limit" : row.shown}</span>, "code"],
            ["Description", (row) => <span className="muted">{meaningOf(row)}</span>, "prose"],
            ...more,
          ]}
        />
      )}
    </Live>
  );
}

/** Apache Kafka's texts have HTML tags. */
const meaningOf = (row: Row) => row.meaning?.replace(/<\/?[a-z][^>]*>/g, "");

/** For a diagnosis that knows the key to change, but not its new value. */
export function EditPresentSetting({ topic, name }: { topic: string; name: string }) {
  const config = useOnce(["present config", topic], (signal) =>
    api.GET("/api/topics/{topic}/config", { params: { path: { topic } }, signal }),
  );
  return (
    <Live query={config}>
      {(rows) => {
        const row = rows.find(({ key }) => key === name);
        return <EditSetting topic={topic} name={name} initial={row?.shown ?? ""} meaning={row && meaningOf(row)} />;
      }}
    </Live>
  );
}

export function EditSetting({ topic, name, initial, meaning }: { topic: string; name: string; initial: string; meaning?: string }) {
  const [value, setValue] = useState(initial);
  const path = { topic };
  const edit = { key: name, value: value || null };
  return (
    <Planned
      verb="Save"
      confirmIfWarned={topic}
      inputs={[topic, edit]}
      plan={(signal) =>
        api.GET("/api/topics/{topic}/config/change", { params: { path, query: { ...edit, value: value || undefined } }, signal })
      }
      apply={() => api.POST("/api/topics/{topic}/config", { params: { path }, body: edit })}
    >
      {meaning && <p className="muted">{meaning}</p>}
      <Field
        label="Value"
        value={value}
        onChange={(event) => setValue(event.target.value)}
        hint={`${name.endsWith(".ms") ? "A duration such as 7d or 90s, or milliseconds. " : ""}Leave it empty for the default.`}
      />
    </Planned>
  );
}

export function ChooseDeadLetterTopic({ name }: { name: string }) {
  const [value, setValue] = useState(`dlq.${name}`);
  const edit = { key: "errors.deadletterqueue.topic.name", value };
  return (
    <Planned
      verb="Save"
      inputs={[name, edit]}
      plan={(signal) => api.GET("/api/group/config/change", { params: { query: { name, ...edit } }, signal })}
      apply={() => api.POST("/api/group/config", { params: { query: { name } }, body: edit })}
    >
      {/* Without a topic, the queue would drop the letters that wait. */}
      <Field
        label="Topic"
        value={value}
        onChange={(event) => setValue(event.target.value.trim())}
        required
        hint="Pending dead letters also go to this topic. The cluster writes them with your permissions."
      />
    </Planned>
  );
}

export function TakeOver(query: { name: string; isExchange: boolean }) {
  return (
    <Planned
      verb="Take over"
      inputs={[query]}
      plan={(signal) => api.GET("/api/takeover", { params: { query }, signal })}
      apply={() => api.POST("/api/takeover", { params: { query } })}
    >
      <p>
        The work then runs with your permissions, and counts against your quota. It stops if you lose a permission, so use a service
        account.
      </p>
    </Planned>
  );
}
