import { useState } from "react";
import { type Schemas, api, useLive } from "../api";
import { Table } from "../parts/Table";
import { Opener } from "../parts/dialogs";
import { Field, Filter, useMatcher } from "../parts/inputs";
import { Badge, Live } from "../parts/layout";
import { Planned } from "../parts/plans";

export function Settings({ topic }: { topic: string }) {
  const matches = useMatcher();
  const config = useLive(["config", topic], () => api.GET("/api/topics/{topic}/config", { params: { path: { topic } } }));
  return (
    <>
      <div className="toolbar">
        <Filter label="Search settings" />
      </div>
      <Live query={config}>
        {(rows) => (
          <Table
            label="Settings"
            empty="No setting matches."
            keyOf={(row) => row.key}
            rows={rows
              .filter((row) => matches(`${row.key} ${row.meaning}`))
              .toSorted((a, b) => Number(b.isOwn) - Number(a.isOwn) || a.key.localeCompare(b.key))}
            columns={[
              [
                "Key",
                (row) => (
                  <>
                    <b>{row.key}</b> {row.isOwn && <Badge>Set here</Badge>}
                  </>
                ),
              ],
              ["Value", (row) => row.value, "code"],
              ["Meaning", (row) => <span className="muted">{meaningOf(row)}</span>, "prose"],
              [
                "Edit",
                (row) => (
                  <Opener label="Edit" title={row.key}>
                    <Edit topic={topic} row={row} />
                  </Opener>
                ),
                "action",
              ],
            ]}
          />
        )}
      </Live>
    </>
  );
}

/** Apache Kafka's texts have HTML tags. */
const meaningOf = (row: Schemas["ConfigRow"]) => row.meaning?.replace(/<\/?[a-z][^>]*>/g, "");

function Edit({ topic, row }: { topic: string; row: Schemas["ConfigRow"] }) {
  const [value, setValue] = useState(row.value ?? "");
  const path = { topic };
  const edit = { key: row.key, value: value || null };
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
      <p className="muted">{meaningOf(row)}</p>
      <Field label="Value" value={value} onChange={(event) => setValue(event.target.value)} hint="Leave it empty for the default." />
    </Planned>
  );
}
