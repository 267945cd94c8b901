import { Link } from "wouter";
import { topicPath, useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { asCount, asSize } from "../format";
import { BrokerState, DiskUse, Traffic } from "./Overview";
import { Remedies } from "./Remedies";
import { BrokerSettings } from "./Settings";
import { Table } from "../parts/Table";
import { Filter, Tabs } from "../parts/inputs";
import { Badge, Figures, Live, Notice, Page } from "../parts/layout";

export function Broker({ broker }: { broker: number }) {
  const tab = useParameter("tab", "replicas");
  const search = useParameter("search");
  const nodes = useLive(["nodes"], () => api.GET("/api/nodes")).data?.data;
  const query = useLive(["broker", broker, search], () =>
    api.GET("/api/brokers/{broker}", { params: { path: { broker }, query: { search } } }),
  );
  const points = useLive(["broker traffic", broker], () => api.GET("/api/traffic", { params: { query: { broker } } })).data?.data;
  const own = nodes?.brokers.find(({ id }) => id === broker);
  const voter = nodes?.voters.find(({ id }) => id === broker);
  return (
    <Page
      title={`Broker ${broker}`}
      parent="Overview"
      actions={
        own && (
          <>
            <span className="muted">
              {own.address} {own.rack && `in ${own.rack}`}
            </span>
            <BrokerState {...own} />
          </>
        )
      }
    >
      {nodes && !own && <Notice tone="bad">This broker is not part of the cluster.</Notice>}
      <Live query={query}>
        {(details) => (
          <>
            <Figures
              of={{
                Replicas: asCount(details.replicaCount),
                Leaders: asCount(details.leaderCount),
                "Out of sync": asCount(details.outOfSyncCount),
                "Quorum role": !voter ? "–" : voter.isLeader ? "Leader" : "Follower",
              }}
            />
            {!!points?.length && <Traffic points={points} />}
            <Tabs label="Broker views" options={{ replicas: "Replicas", disks: "Disks", settings: "Settings" }} value={tab} />
            <div className="card">
              {tab === "replicas" && <Replicas {...details} />}
              {tab === "disks" && <Disks disks={own?.disks ?? []} />}
              {tab === "settings" && <BrokerSettings broker={broker} />}
            </div>
          </>
        )}
      </Live>
    </Page>
  );
}

const listedMax = 1000;

function Replicas({ replicas, replicaCount }: Schemas["BrokerDetails"]) {
  return (
    <>
      <div className="toolbar">
        <Filter label="Search replicas" />
      </div>
      <Table
        label="Replicas"
        hasOwnSearch
        rows={replicas}
        empty={replicaCount > 0 ? "No replica matches." : "This broker has no replicas."}
        keyOf={(row) => `${row.topic}-${row.partition}`}
        columns={[
          ["Partition", (row) => <Link href={`${topicPath(row.topic)}?tab=partitions`}>{`${row.topic}-${row.partition}`}</Link>, "prose"],
          [
            "Role",
            (row) =>
              row.isLeader ? (
                <Badge tone="good">Leader</Badge>
              ) : row.isInSync ? (
                <Badge>Follower</Badge>
              ) : (
                <Badge tone="bad">Out of sync</Badge>
              ),
          ],
          ["Brokers", (row) => row.brokers.join(", ")],
          ["Size", (row) => row.bytes, asSize],
          [
            "Move",
            ({ topic, partition, brokers }) => (
              <Remedies label="Move" of={[{ kind: "Move", topic, partition, value: brokers.join(", ") }]} />
            ),
            "action",
          ],
        ]}
      />
      {replicas.length === listedMax && replicaCount > listedMax && (
        <p className="footer">The list omits the smallest replicas. Search to find them.</p>
      )}
    </>
  );
}

function Disks({ disks }: { disks: Schemas["DiskRow"][] }) {
  return (
    <Table
      label="Disks"
      rows={disks}
      empty="The broker does not report its disks now."
      columns={[
        ["Log directory", (disk) => disk.path, "code"],
        ["Replicas", (disk) => disk.replicas, asCount],
        ["Logs", (disk) => disk.logBytes, asSize],
        ["Free", (disk) => disk.freeBytes, asSize],
        ["Disk used", (disk) => <DiskUse {...disk} />, undefined, (disk) => disk.usedPercent],
      ]}
    />
  );
}
