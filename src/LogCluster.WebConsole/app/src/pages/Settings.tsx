import { useState } from "react";
import { type Schemas, api, useLive, useOnce } from "../api";
import { asDuration, plural, sumOf } from "../format";
import { Table } from "../parts/Table";
import { Change, Opener } from "../parts/dialogs";
import { Field, Filter, useMatcher } from "../parts/inputs";
import { Badge, Live, Notice } from "../parts/layout";
import { distanceOf } from "../parts/moves";

const keysThatDelete = ["retention.ms", "retention.bytes", "cleanup.policy"];

export function useTrimPlan(topic: string, to: string) {
  return useOnce(["trim", topic, to], (signal) =>
    api.GET("/api/topics/{topic}/trim", { params: { path: { topic }, query: { to } }, signal }),
  );
}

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
  const deletes = keysThatDelete.includes(row.key) && value !== "-1";
  return (
    <Change
      verb="Save"
      confirm={deletes ? topic : undefined}
      send={() => api.POST("/api/topics/{topic}/config", { params: { path: { topic } }, body: { key: row.key, value: value || null } })}
    >
      <p className="muted">{meaningOf(row)}</p>
      <Field label="Value" value={value} onChange={(event) => setValue(event.target.value)} hint="Leave it empty for the default." />
      {deletes && (
        <Notice tone="warn">
          This setting can delete records.{" "}
          {row.key === "retention.ms" && /^\d{1,12}$/.test(value) && <Expiring topic={topic} ms={Number(value)} />}
        </Notice>
      )}
    </Change>
  );
}

function Expiring({ topic, ms }: { topic: string; ms: number }) {
  const moves = useTrimPlan(topic, `${ms}ms`).data;
  return moves && `Older than ${asDuration(ms / 1000)} now: ${plural(sumOf(moves, distanceOf), "record")}.`;
}
