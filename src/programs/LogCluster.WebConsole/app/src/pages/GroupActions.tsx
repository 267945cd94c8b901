import { useState } from "react";
import { type Schemas, api, useOnce } from "../api";
import { positionOf } from "../format";
import { onGroup, onTopic } from "../permissions";
import { FanOut } from "./FanOut";
import { Excerpt } from "./RecordDialog";
import { Opener } from "../parts/dialogs";
import { Select } from "../parts/inputs";
import { Planned, PositionField, showMoves } from "../parts/plans";

export function GroupActions({ details: { group, isHeld } }: { details: Schemas["GroupDetails"] }) {
  const { name } = group;
  const params = { query: { name } };
  const verb = isHeld ? "Resume" : "Pause";
  return (
    <>
      {isHeld !== null && (
        <Opener key={verb} label={verb} title={`${verb} ${name}`} requires={[onGroup("AlterConfigs", name)]}>
          <Hold name={name} isHeld={isHeld} />
        </Opener>
      )}
      {isHeld !== null && group.type !== "share" && (
        <Opener label="Fan out" title="Fan out the backlog" requires={[onGroup("AlterConfigs", name), onTopic("Create")]}>
          <FanOut {...group} />
        </Opener>
      )}
      <Opener label="Undo" title="Undo the last reset" requires={[onGroup("Read", name)]}>
        <Planned
          verb="Undo"
          confirm={name}
          inputs={[name]}
          plan={(signal) => api.GET("/api/group/undo", { params, signal })}
          apply={({ timeMs }) => api.POST("/api/group/undo", { params: { query: { name, timeMs: timeMs! } } })}
          show={showMoves}
        />
      </Opener>
      <Opener label="Reset offsets" kind="primary" requires={[onGroup("Read", name)]}>
        <Reset {...group} />
      </Opener>
      {group.type !== "share" && (
        <Opener label="Delete" title={`Delete ${name}`} kind="danger" requires={[onGroup("Delete", name)]}>
          <Planned
            verb="Delete group"
            confirm={name}
            next="/groups"
            inputs={[name]}
            plan={(signal) => api.GET("/api/group/deletion", { params, signal })}
            apply={() => api.DELETE("/api/group", { params })}
            show={(preview) => preview.moves.length > 0 && showMoves(preview)}
          >
            <p>This deletes the group and its committed offsets. A consumer that joins later starts at its auto.offset.reset position.</p>
          </Planned>
        </Opener>
      )}
    </>
  );
}

export function Reset({
  name,
  topics,
  partition,
  position = "earliest",
}: {
  name: string;
  topics: string[];
  partition?: number;
  position?: string;
}) {
  const [topic, setTopic] = useState(topics[0] ?? "");
  const [to, setTo] = useState(position);
  return (
    <Planned
      verb="Reset"
      confirm={name}
      inputs={[name, topic, to]}
      plan={(signal) => api.GET("/api/group/reset", { params: { query: { name, topic, partition, to: positionOf(to) } }, signal })}
      apply={({ moves }) => api.POST("/api/group/reset", { params: { query: { name } }, body: { moves } })}
      show={showMoves}
    >
      <Select label="Topic" options={topics} value={topic} onChange={(event) => setTopic(event.target.value)} />
      <PositionField label="Move to" value={to} onChange={setTo} />
    </Planned>
  );
}

export function Hold({ name, isHeld }: { name: string; isHeld: boolean }) {
  const params = { query: { name } };
  return (
    <Planned
      verb={isHeld ? "Resume" : "Pause"}
      inputs={[name]}
      plan={(signal) => api.GET("/api/group/hold", { params: { query: { name, isHeld: !isHeld } }, signal })}
      apply={() => (isHeld ? api.DELETE("/api/group/hold", { params }) : api.POST("/api/group/hold", { params }))}
    >
      <p>
        {isHeld
          ? "The members are assigned partitions again, and resume from the committed offsets."
          : "The members keep running, but read nothing until you resume the group. You can reset its offsets while it is paused."}
      </p>
    </Planned>
  );
}

export function Skip({ name, topic, partition }: { name: string; topic: string; partition: number }) {
  const [deadLetters, setDeadLetters] = useState("");
  const topics = useOnce(["dead letters"], (signal) => api.GET("/api/dead-letters", { signal })).data?.data ?? [];
  const query = { name, topic, partition, deadLetters: deadLetters || undefined };
  return (
    <Planned
      verb="Skip"
      confirm={name}
      inputs={[query]}
      plan={(signal) => api.GET("/api/group/skip", { params: { query }, signal })}
      apply={({ record }) => api.POST("/api/group/skip", { params: { query: { ...query, offset: record!.offset } } })}
      show={(preview) => (
        <>
          <p>The value at offset {preview.record!.offset}:</p>
          <pre>
            <Excerpt base64={preview.record!.value} />
          </pre>
          {preview.moves.length > 0 && showMoves(preview)}
        </>
      )}
    >
      <Select
        label="Keep it as a dead letter"
        options={{ "": "No", ...Object.fromEntries(topics.map((one) => [one, `In ${one}`])) }}
        value={deadLetters}
        onChange={(event) => setDeadLetters(event.target.value)}
      />
      {topics.length === 0 && <p>To keep it, first create a dead-letter topic, such as dlq.{topic}.</p>}
    </Planned>
  );
}
