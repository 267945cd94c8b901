import { Link } from "wouter";
import { topicPath } from "../address";
import { type Schemas, api, slowRefreshMs, useLive } from "../api";
import { asDuration, asSize, positionOf } from "../format";
import { onCluster } from "../permissions";
import { ActionButton } from "./Remedies";
import { Table } from "../parts/Table";
import { Opener } from "../parts/dialogs";
import { Field } from "../parts/inputs";
import { Planned, PreviewStep } from "../parts/plans";

export const useBackup = () => useLive(["backup"], () => api.GET("/api/backup"), slowRefreshMs).data?.data;

const pageRows = 10;

/** Lists the deleted topics that can be restored, and the restored topics whose retention is paused. */
export function BackupTopics({ deleted, paused }: Schemas["BackupView"]) {
  return (
    <>
      <Restorable label="Deleted topics" title="Deleted topic" rows={deleted.filter((row) => !row.isNameInUse)} />
      <Restorable label="Earlier topics" title="Earlier topic with a reused name" rows={deleted.filter((row) => row.isNameInUse)} />
      {paused.length > 0 && (
        <Table
          label="Restored topics"
          rows={paused}
          pageRows={pageRows}
          keyOf={(topic) => topic}
          columns={[
            ["Restored, with retention paused", (topic) => <Link href={topicPath(topic)}>{topic}</Link>, "prose"],
            ["Resume", (topic) => <ResumeRetention topic={topic} />, "action"],
          ]}
        />
      )}
    </>
  );
}

function Restorable({ label, title, rows }: { label: string; title: string; rows: Schemas["DeletedTopicRow"][] }) {
  return (
    rows.length > 0 && (
      <Table
        label={label}
        rows={rows}
        pageRows={pageRows}
        keyOf={(row) => row.id}
        columns={[
          [title, (row) => (row.isDamaged ? `${row.name} (the backup is damaged)` : row.name), "prose"],
          ["Size", (row) => row.bytes, asSize],
          ["Backup age", (row) => row.ageSeconds, asDuration],
          ["Restore", (row) => (row.command ? <code>{row.command}</code> : <RestoreTopic label="Restore" deleted={row} />), "action"],
        ]}
      />
    )
  );
}

/** A deleted topic leaves its list during the restore, so the dialog must outlive the button. */
export function RestoreTopic({ label, deleted }: { label: string; deleted?: Schemas["DeletedTopicRow"] }) {
  const form = (
    <PreviewStep planned={(field) => <Restore topic={field("topic")} newName={field("newName")} at={positionOf(field("at"))} />}>
      <Field label="Topic" name="topic" defaultValue={deleted?.name} required />
      <Field
        label="Point in time"
        name="at"
        placeholder="latest backup"
        defaultValue={deleted && new Date(deleted.timeMs).toISOString()}
        hint="A time such as 2026-01-31 12:00, or a duration such as 2h (--at in logctl)."
      />
      <Field
        label="New name"
        name="newName"
        hint="Required if the topic exists, because a restore never overwrites data (--as in logctl)."
      />
    </PreviewStep>
  );
  return <ActionButton label={label} action={{ label: "Restore a topic from the backup", form, requires: [onCluster("Alter")] }} />;
}

function Restore({ at, ...names }: { topic: string; newName: string; at: string }) {
  return (
    <Planned
      verb="Restore"
      inputs={[names, at]}
      plan={(signal) => api.GET("/api/restore", { params: { query: { ...names, at } }, signal })}
      apply={({ backupId, timeMs }) => api.POST("/api/restore", { params: { query: { ...names, backupId: backupId!, timeMs: timeMs! } } })}
    />
  );
}

function ResumeRetention({ topic }: { topic: string }) {
  return (
    <Opener label="Resume retention" title={`Resume retention for ${topic}`} requires={[onCluster("Alter")]}>
      <Planned
        verb="Resume"
        confirm={topic}
        inputs={[topic]}
        plan={(signal) => api.GET("/api/restore/resumption", { params: { query: { topic } }, signal })}
        apply={() => api.POST("/api/restore/resumption", { params: { query: { topic } } })}
      />
    </Opener>
  );
}
