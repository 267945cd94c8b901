import { useState } from "react";
import { type Schemas, api, useOnce } from "../api";
import { asTime, plural, sumOf } from "../format";
import { Change, Opener } from "../parts/dialogs";
import { Select } from "../parts/inputs";
import { Loaded, Notice } from "../parts/layout";
import { Moves, PositionField, distanceOf } from "../parts/moves";

type Props = { details: Schemas["GroupDetails"] };

const isRunning = ({ isHeld, members }: Schemas["GroupDetails"]) => members.length > 0 && !isHeld;

export function GroupActions({ details }: Props) {
  const { name } = details.group;
  const params = { query: { name } };
  const verb = details.isHeld ? "Release" : "Hold";
  return (
    <>
      {details.isHeld !== null && (
        <Opener key={verb} label={verb} title={`${verb} ${name}`}>
          <Change
            verb={verb}
            send={() => (details.isHeld ? api.DELETE("/api/group/hold", { params }) : api.POST("/api/group/hold", { params }))}
          >
            <p>
              {details.isHeld
                ? "The members get their partitions back, and go on from the committed offsets."
                : "The members keep running, but read nothing until you release the group. You can move its offsets meanwhile."}
            </p>
          </Change>
        </Opener>
      )}
      <Opener label="Undo" title="Undo the last reset">
        <Undo details={details} />
      </Opener>
      <Opener label="Reset offsets" kind="primary">
        <Reset details={details} />
      </Opener>
    </>
  );
}

function Reset({ details }: Props) {
  const { name, topics } = details.group;
  const [topic, setTopic] = useState(topics[0] ?? "");
  const [to, setTo] = useState("earliest");
  const plan = useOnce(["reset", name, topic, to], (signal) =>
    api.GET("/api/group/reset", { params: { query: { name, topic, to } }, signal }),
  );
  return (
    <Change
      verb="Reset"
      confirm={name}
      isReady={plan.isSuccess && !isRunning(details)}
      send={() => api.POST("/api/group/reset", { params: { query: { name } }, body: { moves: plan.data! } })}
    >
      <Select label="Topic" options={topics} value={topic} onChange={(event) => setTopic(event.target.value)} />
      <PositionField label="Move to" value={to} onChange={setTo} />
      <Loaded query={plan}>{(moves) => <Effect details={details} moves={moves} />}</Loaded>
    </Change>
  );
}

function Undo({ details }: Props) {
  const { name } = details.group;
  const plan = useOnce(["undo", name], (signal) => api.GET("/api/group/undo", { params: { query: { name } }, signal }));
  const back = (move: Schemas["Move"]) => ({
    ...move,
    to: move.from,
    from: details.partitions.find((row) => row.topic === move.topic && row.partition === move.partition)?.committed ?? null,
  });
  return (
    <Change
      verb="Undo"
      confirm={name}
      isReady={plan.isSuccess && !isRunning(details)}
      send={() => api.POST("/api/group/undo", { params: { query: { name, timeMs: plan.data!.timeMs } } })}
    >
      <Loaded query={plan}>
        {(change) => (
          <>
            <p>
              This takes back the change of {asTime(change.timeMs)}
              {change.caller && ` by ${change.caller}`}.
            </p>
            <Effect details={details} moves={change.moves.map(back)} />
          </>
        )}
      </Loaded>
    </Change>
  );
}

function Effect({ details, moves }: Props & { moves: Schemas["Move"][] }) {
  const total = (sign: number) =>
    plural(
      sumOf(moves, (move) => Math.max(0, sign * (distanceOf(move) ?? 0))),
      "record",
    );
  return (
    <>
      <Moves moves={moves} />
      <p>
        The group skips {total(1)}, and reads {total(-1)} again.
      </p>
      {isRunning(details) && (
        <Notice tone="warn">Its members would overwrite this. First {details.isHeld === false && "hold the group, or "}stop them.</Notice>
      )}
    </>
  );
}
