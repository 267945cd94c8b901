import { useState } from "react";
import { type Schemas, api } from "../api";
import { Opener } from "../parts/dialogs";
import { Select } from "../parts/inputs";
import { Planned, PositionField, showMoves } from "../parts/plans";

export function GroupActions({ details: { group, isHeld } }: { details: Schemas["GroupDetails"] }) {
  const { name } = group;
  const params = { query: { name } };
  const verb = isHeld ? "Release" : "Hold";
  return (
    <>
      {isHeld !== null && (
        <Opener key={verb} label={verb} title={`${verb} ${name}`}>
          <Planned
            verb={verb}
            inputs={[name]}
            plan={(signal) => api.GET("/api/group/hold", { params: { query: { name, isHeld: !isHeld } }, signal })}
            apply={() => (isHeld ? api.DELETE("/api/group/hold", { params }) : api.POST("/api/group/hold", { params }))}
          >
            <p>
              {isHeld
                ? "The members get their partitions back, and go on from the committed offsets."
                : "The members keep running, but read nothing until you release the group. You can move its offsets meanwhile."}
            </p>
          </Planned>
        </Opener>
      )}
      <Opener label="Undo" title="Undo the last reset">
        <Planned
          verb="Undo"
          confirm={name}
          inputs={[name]}
          plan={(signal) => api.GET("/api/group/undo", { params, signal })}
          apply={({ timeMs }) => api.POST("/api/group/undo", { params: { query: { name, timeMs: timeMs! } } })}
          show={showMoves}
        />
      </Opener>
      <Opener label="Reset offsets" kind="primary">
        <Reset {...group} />
      </Opener>
    </>
  );
}

function Reset({ name, topics }: Schemas["GroupRow"]) {
  const [topic, setTopic] = useState(topics[0] ?? "");
  const [to, setTo] = useState("earliest");
  return (
    <Planned
      verb="Reset"
      confirm={name}
      inputs={[name, topic, to]}
      plan={(signal) => api.GET("/api/group/reset", { params: { query: { name, topic, to } }, signal })}
      apply={({ moves }) => api.POST("/api/group/reset", { params: { query: { name } }, body: { moves } })}
      show={showMoves}
    >
      <Select label="Topic" options={topics} value={topic} onChange={(event) => setTopic(event.target.value)} />
      <PositionField label="Move to" value={to} onChange={setTo} />
    </Planned>
  );
}
