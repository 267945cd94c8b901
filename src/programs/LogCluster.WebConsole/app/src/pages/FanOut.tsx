import { useState } from "react";
import { api, refreshMs } from "../api";
import { asCount } from "../format";
import { Change } from "../parts/dialogs";
import { Field, Select } from "../parts/inputs";
import { Figures } from "../parts/layout";
import { Planned, showMoves } from "../parts/plans";

type Backlog = { name: string; topic: string };

export function FanOut({ name, topics }: { name: string; topics: string[] }) {
  const [topic, setTopic] = useState(topics[0] ?? "");
  const query = { name, topic };
  return (
    <Planned
      verb="Fan out"
      inputs={[query]}
      plan={(signal) => api.GET("/api/group/fan-out", { params: { query }, signal })}
      apply={(_, field) => api.POST("/api/group/fan-out", { params: { query: { ...query, partitions: Number(field("partitions")) } } })}
    >
      <p>
        The cluster copies the backlog to a topic with more partitions, so that more consumers can drain it. Per-key order is preserved.
      </p>
      <Select label="Topic" options={topics} value={topic} onChange={(event) => setTopic(event.target.value)} />
      <Field label="Partitions" name="partitions" type="number" min={1} required hint="One for each consumer that you will start." />
    </Planned>
  );
}

export function FinishFanOut(query: Backlog) {
  return (
    <Planned
      verb="Finish"
      inputs={[query]}
      intervalMs={refreshMs}
      plan={(signal) => api.GET("/api/group/fan-out/completion", { params: { query }, signal })}
      apply={() => api.POST("/api/group/fan-out/completion", { params: { query } })}
      show={({ progress, ...preview }) =>
        progress && (
          <>
            <Figures of={{ "To copy": asCount(progress.uncopied), Copied: asCount(progress.copied), Drained: asCount(progress.drained) }} />
            {showMoves(preview)}
          </>
        )
      }
    >
      <p>This moves the group past its backlog, and resumes it.</p>
    </Planned>
  );
}

/** It asks for no plan, because a broken fan-out cannot be measured, and must still end. */
export function CancelFanOut(query: Backlog) {
  return (
    <Change
      verb="Cancel fan-out"
      confirm={query.name}
      send={() => api.DELETE("/api/group/fan-out", { params: { query } })}
      preview={() => ({ subject: `Group ${query.name}`, now: "paused", after: "resumed at its current offsets" })}
    >
      <p>The group then reads its whole backlog, including the records that the other consumers have already handled.</p>
    </Change>
  );
}
