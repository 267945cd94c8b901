import { Link } from "wouter";
import { topicPath } from "../address";
import { type Schemas, api, slowRefreshMs, useLive } from "../api";
import { visible } from "../bytes";
import { asDuration, asSize, positionOf } from "../format";
import { onCluster } from "../permissions";
import { ActionButton } from "./Remedies";
import { Table } from "../parts/Table";
import { Change, Opener } from "../parts/dialogs";
import { Field } from "../parts/inputs";
import { Notice } from "../parts/layout";
import { Planned, PreviewStep } from "../parts/plans";

export const useBackup = () => useLive(["backup"], () => api.GET("/api/backup"), slowRefreshMs).data?.data;

const pageRows = 10;

/** Lists the deleted topics that can be restored, and the restored topics whose retention is paused. */
export function BackupTopics({ deleted, paused }: Schemas["BackupView"]) {
  return (
    <>
      {deleted.length > 0 && (
        <Table
          label="Deleted topics"
          rows={deleted}
          pageRows={pageRows}
          keyOf={(row) => row.id}
          columns={[
            ["Deleted topic", (row) => row.name, "prose"],
            ["Size", (row) => row.bytes, asSize],
            ["Backup age", (row) => row.ageSeconds, asDuration],
            [
              "Restore",
              (row) =>
                row.queue ? <code>logctl restore queue {visible(row.queue)}</code> : <RestoreTopic label="Restore" deleted={row} />,
              "action",
            ],
          ]}
        />
      )}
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
      <Change verb="Resume" confirm={topic} send={() => api.POST("/api/restore/resumption", { params: { query: { topic } } })}>
        <Notice tone="warn">
          Records beyond the topic's retention limits, and messages whose TTL has expired, are deleted immediately. Let the consumers catch
          up first.
        </Notice>
      </Change>
    </Opener>
  );
}
