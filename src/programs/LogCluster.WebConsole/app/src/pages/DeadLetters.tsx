import { useEffect, useRef, useState } from "react";
import { Link } from "wouter";
import { groupPath, setParameters, topicPath, useParameter } from "../address";
import { type Schemas, api, useLive, useOnce } from "../api";
import { visible } from "../bytes";
import { asCount, asTime } from "../format";
import { onTopic } from "../permissions";
import { TopicLink, useQueueNames } from "./queueNames";
import { Table } from "../parts/Table";
import { type Column } from "../parts/columns";
import { Opener } from "../parts/dialogs";
import { Field, Select } from "../parts/inputs";
import { Live, Loaded, Page } from "../parts/layout";
import { Planned } from "../parts/plans";

type Row = Schemas["DeadLetterRow"];
type Selection = { origin?: string; group?: string; reason?: string; partition?: number; offset?: number };

export const letterColumns: Column<Row>[] = [
  ["Reason", (row) => <b>{visible(row.reason ?? "Unknown")}</b>, "prose"],
  ["Waiting", (row) => row.waiting, asCount],
  ["Origin", (row) => row.origin && <TopicLink topic={row.origin} />, undefined, (row) => row.origin],
  ["Group", (row) => row.group && <Link href={groupPath(row.group)}>{visible(row.group)}</Link>],
];

/** One topic at a time, because counting reads all of it. */
export function DeadLetters() {
  const chosen = useParameter("topic");
  const topics = useLive(["dead letters"], () => api.GET("/api/dead-letters"));
  const { titleOf } = useQueueNames();
  return (
    <Page title="Dead letters">
      <div className="card">
        <Live query={topics}>
          {(names) => {
            const topic = chosen || names[0];
            if (!topic) return <p className="empty">No dead-letter topics. Queues, exchanges and frameworks can each have one.</p>;
            return (
              <>
                <div className="toolbar">
                  <Select
                    label="Dead-letter topic"
                    options={Object.fromEntries(names.map((name) => [name, titleOf(name)]))}
                    value={topic}
                    onChange={(event) => setParameters({ topic: event.target.value })}
                  />
                  <Link className="check" href={topicPath(topic)}>
                    Browse its messages
                  </Link>
                </div>
                <Reasons key={topic} topic={topic} />
              </>
            );
          }}
        </Live>
      </div>
    </Page>
  );
}

/** Counts again only when the offsets of the topic have changed, because counting reads all of it. */
function useCounts(topic: string) {
  const params = { path: { topic } };
  const details = useLive(["topic", topic], () => api.GET("/api/topics/{topic}", { params }));
  const offsets = details.data?.data?.partitions.map((row) => [row.startOffset, row.endOffset]).join();
  const countedAt = useRef(offsets);
  const counts = useOnce(["dead letters", topic], (signal) => {
    countedAt.current = offsets;
    return api.GET("/api/dead-letters/{topic}", { params, signal });
  });
  const { isFetching, refetch } = counts;
  useEffect(() => {
    if (!isFetching && offsets !== countedAt.current) void refetch();
  }, [isFetching, offsets, refetch]);
  return counts;
}

function Reasons({ topic }: { topic: string }) {
  const counts = useCounts(topic);
  return (
    <Loaded query={counts}>
      {(rows) => (
        <Table
          label="Dead letters"
          rows={rows}
          empty="This topic is empty."
          keyOf={(row) => JSON.stringify([row.origin, row.group, row.reason])}
          columns={[
            ...letterColumns,
            ["Redriven", (row) => row.redriven, asCount],
            ["Last", (row) => asTime(row.lastMs)],
            [
              "Redrive",
              (row) =>
                row.waiting > 0 && (
                  <Opener label="Redrive" requires={[onTopic("Write")]}>
                    <Redrive
                      topic={topic}
                      selection={{ origin: row.origin ?? undefined, group: row.group ?? undefined, reason: row.reason ?? undefined }}
                    />
                  </Opener>
                ),
              "action",
            ],
          ]}
        />
      )}
    </Loaded>
  );
}

/** The plan counts again, because a reason also selects longer ones that contain it. */
export function Redrive({ topic, selection }: { topic: string; selection: Selection }) {
  const [target, setTarget] = useState("");
  const params = { path: { topic }, query: { ...selection, target: target || undefined } };
  return (
    <Planned
      verb="Start redrive"
      inputs={[params]}
      plan={(signal) => api.GET("/api/dead-letters/{topic}/redrive", { params, signal })}
      apply={() => api.POST("/api/dead-letters/{topic}/redrive", { params })}
      show={({ deadLetters }) => (
        <Table label="Preview" rows={deadLetters ?? []} columns={letterColumns} empty="Nothing is left to redrive." />
      )}
    >
      <Field
        label="Send to"
        placeholder={selection.origin}
        value={target}
        onChange={(event) => setTarget(event.target.value)}
        hint="Each record is sent once."
      />
    </Planned>
  );
}
