import { type ReactNode, useState } from "react";
import { Link } from "wouter";
import { brokerPath, queuePath, setParameters, useParameter } from "../address";
import { type Schemas, api, slowRefreshMs, useLive } from "../api";
import { asCount, asDuration, asMilliseconds, asRate, asSize, plural, sumOf } from "../format";
import { BackupTopics, useBackup } from "./Backup";
import { Remedies } from "./Remedies";
import { useQueueNames } from "./queueNames";
import { Chart, useSamples } from "../parts/Chart";
import { Table } from "../parts/Table";
import { Toggles } from "../parts/inputs";
import { Badge, Card, Figures, Live, Loaded, Notice, Page, Share, type Tone, WithCommand } from "../parts/layout";

const areasWithPages = ["groups", "queues", "exchanges", "transactions", "standby"];

export function Overview() {
  const minutes = useParameter("minutes", "15");
  const health = useLive(["health"], () => api.GET("/api/health"));
  const nodes = useLive(["nodes"], () => api.GET("/api/nodes"));
  const traffic = useLive(["traffic", minutes], () => api.GET("/api/traffic", { params: { query: { minutes: Number(minutes) } } }));
  return (
    <Page
      title="Overview"
      actions={
        <Toggles
          label="Period"
          options={{ 15: "15 min", 60: "1 h", 180: "3 h" }}
          value={minutes}
          onChange={(value) => setParameters({ minutes: value })}
        />
      }
    >
      <Loaded query={health}>{(view) => <Summary checks={view.data!} />}</Loaded>
      <WaitingLetters />
      <QueueTotals />
      <Live query={traffic}>{(points) => (points.length > 0 ? <Traffic points={points} /> : <ObservedTraffic />)}</Live>
      <Card title="Brokers">
        <Live query={nodes}>{({ brokers }) => <Brokers brokers={brokers} />}</Live>
      </Card>
      <div className="columns">
        {health.data && <Checks checks={health.data.data!} />}
        {nodes.data && <Quorum voters={nodes.data.data!.voters} />}
      </div>
      <Backup />
    </Page>
  );
}

function Summary({ checks }: { checks: Schemas["CheckRow"][] }) {
  const failed = checks.filter((check) => !check.isHealthy && !check.isDenied);
  const standby = checks.find((check) => check.area === "standby");
  const findings = [
    ...failed.map(({ area, details }) => ({ area, kind: "problem", lines: details })),
    ...checks.map(({ area, warnings }) => ({ area, kind: "warning", lines: warnings })),
  ].filter(({ lines }) => lines.length > 0);
  const [tone, headline]: [Tone, string] =
    failed.length > 0
      ? ["bad", "The cluster needs attention"]
      : checks.some((check) => check.isDenied)
        ? ["plain", "Your permissions cover only part of this cluster"]
        : findings.length > 0
          ? ["warn", "The cluster is healthy, with warnings"]
          : ["good", "The cluster is healthy"];
  return (
    <Notice tone={tone}>
      <h2>{headline}</h2>
      {standby?.isHealthy && standby.details[0]?.text && (
        <p>
          <Area name="standby" /> {standby.details[0].text}.
        </p>
      )}
      {checks[0]?.isHealthy && !failed.some((check) => check.area === "controllers") && <p>{checks[0].details[0]?.text}.</p>}
      {findings.length > 0 && (
        <ul>
          {findings.map((area) => (
            <Findings key={`${area.area} ${area.kind}`} {...area} />
          ))}
        </ul>
      )}
      {failed.some((check) => check.area === "brokers") && (
        <p>Start the missing brokers, or check their logs to see why they stopped. They catch up automatically.</p>
      )}
    </Notice>
  );
}

const findingsMax = 5;

function Findings({ area, kind, lines }: { area: string; kind: string; lines: Schemas["FindingRow"][] }) {
  const [showsAll, setShowsAll] = useState(false);
  const shown = showsAll ? lines : lines.slice(0, findingsMax);
  return (
    <>
      {shown.map((line, index) => (
        <li key={index}>
          <Area name={line.remedies.some((remedy) => remedy.kind === "ShowQueue") ? "queues" : area} /> <WithCommand text={line.text} />
          <Remedies of={line.remedies} />
        </li>
      ))}
      {shown.length < lines.length && (
        <li>
          <Area name={area} />{" "}
          <button className="link" onClick={() => setShowsAll(true)}>
            Show {plural(lines.length - shown.length, `more ${kind}`)}
          </button>
        </li>
      )}
    </>
  );
}

function Area({ name }: { name: string }) {
  return <b className="area">{areasWithPages.includes(name) ? <Link href={`/${name}`}>{name}</Link> : name}:</b>;
}

const letterTopicsMax = 5;

function WaitingLetters() {
  const topics = useLive(["waiting dead letters"], () => api.GET("/api/waiting-dead-letters"), slowRefreshMs).data?.data ?? [];
  const { ownerOf, titleOf } = useQueueNames();
  const pathOf = (topic: string, queue = ownerOf(topic)) => (queue ? queuePath(queue) : `/dead-letters?topic=${topic}`);
  return (
    topics.length > 0 && (
      <Notice tone={topics[0]!.count > 0 ? "warn" : "plain"}>
        {topics.slice(0, letterTopicsMax).map(({ topic, count, isComplete }) => (
          <p key={topic}>
            {count === 0
              ? "Dead letters may be"
              : `${isComplete ? "" : "At least "}${plural(count, "dead letter")} ${count === 1 ? "is" : "are"}`}{" "}
            waiting in <Link href={pathOf(topic)}>{titleOf(topic)}</Link>.
          </p>
        ))}
        {topics.length > letterTopicsMax && <Link href="/dead-letters">Show {plural(topics.length - letterTopicsMax, "more topic")}</Link>}
      </Notice>
    )
  );
}

function QueueTotals() {
  const query = useLive(["queue summary"], () => api.GET("/api/queue-summary"));
  const known = query.data?.data;
  if (!known || known.queues + known.connections === 0) return null;
  return (
    <Live query={query}>
      {({ queues, unavailable, ready, unacknowledged, consumers, connections }) => (
        <>
          {unavailable > 0 && <Notice tone="warn">These totals omit the messages of {plural(unavailable, "unavailable queue")}.</Notice>}
          <Figures
            of={{
              Queues: <Link href="/queues">{asCount(queues)}</Link>,
              Ready: <Link href="/queues?sort=-ready">{asCount(ready)}</Link>,
              Unacked: <Link href="/queues?sort=-unacked">{asCount(unacknowledged)}</Link>,
              Consumers: <Link href="/queues?sort=-consumers">{asCount(consumers)}</Link>,
              "AMQP connections": <Link href="/queues?tab=connections">{asCount(connections)}</Link>,
            }}
          />
        </>
      )}
    </Live>
  );
}

function Backup() {
  const backup = useBackup();
  return (
    backup &&
    backup.state !== "unknown" && (
      <Card title="Backup">
        <p>
          <Badge tone={backup.state === "on" ? "good" : "warn"}>{backup.state}</Badge> <WithCommand text={backup.text} />
        </p>
        <BackupTopics {...backup} />
      </Card>
    )
  );
}

export function Traffic({ points }: { points: Schemas["TrafficPoint"][] }) {
  return (
    <div className="charts">
      <Chart title="Records/s" points={points} format={asRate} lines={{ produced: (point) => point.recordsPerSecond }} />
      <Chart
        title="Throughput (bytes/s)"
        points={points}
        format={asSize}
        lines={{ in: (point) => point.bytesInPerSecond, out: (point) => point.bytesOutPerSecond }}
      />
      <Chart
        title="Produce latency"
        points={points}
        format={asMilliseconds}
        lines={{ mean: (point) => point.latencyMs, max: (point) => point.latencyMsMax }}
      />
    </div>
  );
}

/** Apache Kafka keeps no history, so this watches the ends of the logs. */
function ObservedTraffic() {
  const view = useLive(["topics"], () => api.GET("/api/topics")).data;
  const points = useSamples(view && { atMs: view.atMs, rate: view.data?.rate });
  return (
    <Chart title="Records/s, since you opened this page" points={points} format={asRate} lines={{ produced: (point) => point.rate }} />
  );
}

function Brokers({ brokers }: { brokers: Schemas["BrokerRow"][] }) {
  return (
    <Table
      label="Brokers"
      rows={brokers}
      columns={[
        ["Broker", (broker) => <Link href={brokerPath(broker.id)}>Broker {broker.id}</Link>],
        ["State", (broker) => <BrokerState {...broker} />, undefined, stateOf],
        ["Address", ({ address, rack }) => (rack ? `${address} in ${rack}` : address)],
        ["Replicas", eachDisk((disk) => asCount(disk.replicas)), "number", ({ disks }) => sumOf(disks, (disk) => disk.replicas)],
        ["Logs", eachDisk((disk) => asSize(disk.logBytes)), "number", ({ disks }) => sumOf(disks, (disk) => disk.logBytes)],
        ["Free", eachDisk((disk) => asSize(disk.freeBytes)), "number", ({ disks }) => sumOf(disks, (disk) => disk.freeBytes)],
        [
          "Disk used",
          eachDisk((disk) => <DiskUse {...disk} />),
          undefined,
          ({ disks }) => Math.max(0, ...disks.map((disk) => disk.usedPercent ?? 0)),
        ],
      ]}
    />
  );
}

const stateOf = ({ responds, isFenced }: Schemas["BrokerRow"]) => (!responds ? "No response" : isFenced ? "Fenced" : "In service");

export function BrokerState(broker: Schemas["BrokerRow"]) {
  return <Badge tone={broker.responds && !broker.isFenced ? "good" : "bad"}>{stateOf(broker)}</Badge>;
}

export function DiskUse({ hasFailed, usedPercent }: Schemas["DiskRow"]) {
  return hasFailed ? <Badge tone="bad">Failed</Badge> : usedPercent !== null && <Share percent={usedPercent} isBad={usedPercent > 85} />;
}

const eachDisk = (cell: (disk: Schemas["DiskRow"]) => ReactNode) => (broker: Schemas["BrokerRow"]) =>
  broker.disks.map((disk) => (
    <div key={disk.path} title={disk.path}>
      {cell(disk)}
    </div>
  ));

function Checks({ checks }: { checks: Schemas["CheckRow"][] }) {
  return (
    <Card title="Checks">
      <Table
        label="Checks"
        rows={checks}
        columns={[
          ["Area", (check) => <span className="area">{check.area}</span>],
          [
            "State",
            (check) =>
              check.isDenied ? (
                <Badge tone="plain">Unknown</Badge>
              ) : !check.isHealthy ? (
                <Badge tone="bad">Problem</Badge>
              ) : check.warnings.length > 0 ? (
                <Badge tone="warn">Warning</Badge>
              ) : (
                <Badge tone="good">OK</Badge>
              ),
          ],
          [
            "Details",
            (check) =>
              check.details.map((line, index) => (
                <div key={index}>
                  <WithCommand text={line.text} />
                  {check.isHealthy && <Remedies of={line.remedies} />}
                </div>
              )),
            "prose",
            (check) => check.details.map((line) => line.text).join(" "),
          ],
        ]}
      />
    </Card>
  );
}

function Quorum({ voters }: { voters: Schemas["VoterRow"][] }) {
  return (
    <Card title="Quorum">
      <Table
        label="Quorum"
        rows={voters}
        empty="There is no active controller."
        columns={[
          ["Controller", (voter) => <b>{voter.id}</b>],
          ["Role", (voter) => (voter.isLeader ? <Badge tone="good">Leader</Badge> : <Badge>Follower</Badge>)],
          ["Lag", (voter) => voter.lagRecords, asCount],
          ["Last fetch", (voter) => voter.silenceSeconds, asDuration],
        ]}
      />
    </Card>
  );
}
