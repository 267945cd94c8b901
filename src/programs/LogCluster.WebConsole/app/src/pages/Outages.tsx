import { type Schemas, api, slowRefreshMs, useLive, useOnce } from "../api";
import { visible } from "../bytes";
import { asCount } from "../format";
import { Table } from "../parts/Table";
import { Opener } from "../parts/dialogs";
import { Field, type Fields } from "../parts/inputs";
import { Badge, Live, Loaded, Notice, Page } from "../parts/layout";
import { PreviewStep } from "../parts/plans";

type Scenario = Pick<Schemas["OutageScenario"], "nodes" | "racks" | "lostDisks">;

const stateOf = (isProblem: boolean) => <Badge tone={isProblem ? "bad" : "good"}>{isProblem ? "Problem" : "OK"}</Badge>;

/** Shows the report of logctl rehearse. */
export function Outages() {
  const query = useLive(["outages"], () => api.GET("/api/outages"), slowRefreshMs);
  return (
    <Page title="Outages" actions={<CustomOutage />}>
      <p className="muted">This page predicts how many partitions each outage would stop. It changes nothing.</p>
      <Live query={query}>
        {({ outages, notes }) => (
          <>
            {notes.map((note) => (
              <Notice key={note} tone="warn">
                {note}
              </Notice>
            ))}
            <div className="card">
              <Table
                label="Outages"
                rows={outages}
                keyOf={(row) => row.name}
                columns={[
                  ["Outage", (row) => <b>{visible(row.name)}</b>],
                  ["State", (row) => stateOf(!row.isSafe)],
                  ["Controllers", (row) => row.controllers],
                  ["No writes", (row) => row.noWrites, asCount],
                  ["Offline", (row) => row.offline, asCount],
                  ["Data loss", (row) => row.dataLoss, asCount],
                  [
                    "Details",
                    (row) => (
                      <Opener label="Details" title={`Outage of ${row.name}`} requires={[]}>
                        <Effects {...row.scenario} />
                      </Opener>
                    ),
                    "action",
                  ],
                ]}
              />
            </div>
          </>
        )}
      </Live>
    </Page>
  );
}

function CustomOutage() {
  const listOf = (text: string) =>
    text
      .split(",")
      .map((item) => item.trim())
      .filter(Boolean);
  const effectsOf = (field: Fields) => (
    <Effects nodes={listOf(field("nodes")).map(Number)} racks={listOf(field("racks"))} lostDisks={listOf(field("disks")).map(Number)} />
  );
  const ids = String.raw`\s*\d+(\s*,\s*\d+)*\s*`;
  return (
    <Opener label="Rehearse several failures" requires={[]}>
      <PreviewStep planned={effectsOf}>
        <Field label="Nodes that stop" name="nodes" pattern={ids} hint="Node ids, such as 2,3" />
        <Field label="Racks that stop" name="racks" />
        <Field label="Nodes that lose their disks" name="disks" pattern={ids} />
      </PreviewStep>
    </Opener>
  );
}

function Effects({ nodes, racks, lostDisks }: Scenario) {
  const params = { query: { stop: nodes, rack: racks, disk: lostDisks } };
  return (
    <Loaded query={useOnce(["outage", params], (signal) => api.GET("/api/outage", { params, signal }))}>
      {(lines) => (
        <Table
          label="Effects"
          rows={lines}
          columns={[
            ["Kind", (line) => line.kind],
            ["Name", (line) => <b>{visible(line.name)}</b>, "prose"],
            ["State", (line) => stateOf(line.isProblem)],
            ["Effect", (line) => line.effect, "prose"],
          ]}
        />
      )}
    </Loaded>
  );
}
