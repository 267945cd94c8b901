import { useState } from "react";
import { queuePath } from "../address";
import { type Schemas, api, useOnce } from "../api";
import { base64Of, visible } from "../bytes";
import { onConnectionsOf, onGroup, onQueue, onTopic } from "../permissions";
import { letterColumns } from "./DeadLetters";
import { Excerpt } from "./RecordDialog";
import { useQueueNames } from "./queueNames";
import { Table } from "../parts/Table";
import { Change, Opener } from "../parts/dialogs";
import { Field, type Fields, Lines, Select, pairsOf } from "../parts/inputs";
import { Planned, PlannedForm } from "../parts/plans";

type Named = { name: string; vhost: string };

export function QueueActions({ queue: { name, vhost, group, topics, isHeld } }: { queue: Schemas["QueueRow"] }) {
  const params = { query: { name, vhost } };
  const verb = isHeld ? "Resume" : "Pause";
  return (
    <>
      <Opener
        label="Publish"
        title={`Publish to ${name}`}
        kind="primary"
        requires={[vhost ? onQueue("Write", params.query) : onTopic("Write", topics[0])]}
      >
        <Publish name={name} vhost={vhost} />
      </Opener>
      {group && isHeld !== null && (
        <Opener key={verb} label={verb} title={`${verb} ${name}`} requires={[onGroup("AlterConfigs", group)]}>
          <HoldQueue group={group} isHeld={isHeld} />
        </Opener>
      )}
      {group && (
        <>
          <Opener label="Move" title={`Move the messages of ${name}`} requires={[onGroup("Read", group), onTopic("Write")]}>
            <MoveMessages name={name} vhost={vhost} />
          </Opener>
          <Opener label="Redrive" title="Redrive dead letters" requires={[onGroup("Read", group), onTopic("Write")]}>
            <RedriveQueue name={name} vhost={vhost} />
          </Opener>
        </>
      )}
      <Opener
        label="Purge"
        title={`Purge ${name}`}
        kind="danger"
        requires={[vhost ? onQueue("Read", params.query) : onGroup("Read", name)]}
      >
        <Planned
          verb="Purge"
          confirm={name}
          inputs={[params]}
          plan={(signal) => api.GET("/api/queue/emptying", { params, signal })}
          apply={({ removal }) => api.POST("/api/queue/emptying", { params: { query: { ...params.query, ...removal } } })}
        />
      </Opener>
      <Opener
        label="Delete"
        title={`Delete ${name}`}
        kind="danger"
        requires={[vhost ? onQueue("Delete", params.query) : onGroup("Delete", name)]}
      >
        <Planned
          verb="Delete queue"
          confirm={name}
          next="/queues"
          inputs={[params]}
          plan={(signal) => api.GET("/api/queue/deletion", { params, signal })}
          apply={({ removal }) => api.DELETE("/api/queue", { params: { query: { ...params.query, ...removal } } })}
        />
      </Opener>
    </>
  );
}

export function CreateQueue() {
  const bodyOf = (field: Fields) => ({
    name: field("name"),
    vhost: field("vhost") || null,
    topic: field("topic") || null,
    settings: Object.fromEntries(pairsOf(field("settings"))),
    bindings: field("bindings").split("\n").filter(Boolean),
  });
  return (
    <PlannedForm
      verb="Create"
      plan={(field, signal) => api.POST("/api/queues/preview", { body: bodyOf(field), signal })}
      apply={(field) => api.POST("/api/queues", { body: bodyOf(field) })}
    >
      <Field label="Name" name="name" required />
      <Field label="Virtual host" name="vhost" placeholder="/" />
      <Lines label="Bindings" name="bindings" placeholder="exchange:key" />
      <Lines label="Arguments" name="settings" placeholder="x-max-length=1000" hint="For a share group, its settings." />
      <Field label="Topic" name="topic" hint="With a topic, or in a cluster without AMQP, it becomes a share group." />
    </PlannedForm>
  );
}

export const messageOf = (field: Fields) => ({ body: base64Of(field("body")), headers: Object.fromEntries(pairsOf(field("headers"))) });

function Publish(query: Named) {
  return (
    <Change
      verb="Publish"
      preview={() => ({ subject: `Queue ${query.name}`, now: null, after: "one more message" })}
      send={(field) =>
        api.POST("/api/queue/messages", {
          params: { query },
          body: messageOf(field),
        })
      }
    >
      <Lines label="Body" name="body" rows={6} />
      <Lines label="Headers" name="headers" placeholder="name=value" />
    </Change>
  );
}

export function HoldQueue({ group: name, isHeld }: { group: string; isHeld: boolean }) {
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
          ? "Deliveries to the consumers resume."
          : "Consumers stay connected, but receive nothing until you resume the queue. Publishers are not affected."}
      </p>
    </Planned>
  );
}

/** Without an offset it takes the message that has failed most often. */
export function SkipMessage({ group, topic, partition, offset }: { group: string; topic: string; partition: number; offset?: number }) {
  const [kept, setKept] = useState("");
  const { all, ofGroup, titleOf } = useQueueNames();
  const queue = ofGroup(group);
  const topics = useOnce(["dead letters"], (signal) => api.GET("/api/dead-letters", { signal })).data?.data ?? [];
  const near = all.filter((one) => one.vhost === queue?.vhost && one.topic === one.group).map((one) => one.topic);
  // No topic name contains a space.
  const discard = kept === " ";
  const keepers = [...new Set([...topics, ...near])].filter((one) => one !== topic);
  const query = { name: group, topic, partition, deadLetters: (!discard && kept) || undefined, discard };
  return (
    <Planned
      verb="Skip"
      confirm={queue?.name ?? group}
      inputs={[query, offset]}
      plan={(signal) => api.GET("/api/group/skip", { params: { query: { ...query, offset } }, signal })}
      apply={({ record }) => api.POST("/api/group/skip", { params: { query: { ...query, offset: record!.offset } } })}
      show={({ record }) => (
        <>
          <p>The message at offset {record!.offset}:</p>
          <pre>
            <Excerpt base64={record!.value} />
          </pre>
        </>
      )}
    >
      <Select
        label="Keep it as a dead letter"
        options={{
          "": "In the queue's dead-letter target, if it has one",
          " ": "No",
          ...Object.fromEntries(keepers.map((one) => [one, `In ${titleOf(one)}`])),
        }}
        value={kept}
        onChange={(event) => setKept(event.target.value)}
      />
    </Planned>
  );
}

function MoveMessages(source: Named) {
  const [chosen, setChosen] = useState("");
  const all = useOnce(["targets"], (signal) => api.GET("/api/queues", { signal })).data?.data;
  const targets = (all ?? []).filter((one) => one.group && queuePath(one) !== queuePath(source));
  const target = targets.find((one) => queuePath(one) === chosen) ?? targets[0];
  if (!target) return <p aria-busy={!all}>{all ? "There is no other durable queue. Create one first." : "Loading…"}</p>;
  const params = { query: { ...source, target: target.name, targetVhost: target.vhost } };
  const titleOf = ({ name, vhost }: Named) => visible(vhost === source.vhost ? name : `${name} (${vhost || "share group"})`);
  return (
    <Planned
      verb="Move"
      confirm={source.name}
      inputs={[params]}
      plan={(signal) => api.GET("/api/queue/emptying", { params, signal })}
      apply={({ removal }) => api.POST("/api/queue/emptying", { params: { query: { ...params.query, ...removal } } })}
    >
      <Select
        label="To the queue"
        options={Object.fromEntries(targets.map((one) => [queuePath(one), titleOf(one)]))}
        value={queuePath(target)}
        onChange={(event) => setChosen(event.target.value)}
      />
    </Planned>
  );
}

export function RedriveQueue(queue: Named) {
  const [origin, setOrigin] = useState("");
  const { all } = useQueueNames();
  const topic = all.find((one) => one.name === origin && one.vhost === queue.vhost)?.topic ?? origin;
  const params = { query: { ...queue, origin: topic || undefined } };
  return (
    <Planned
      verb="Start redrive"
      inputs={[params]}
      plan={(signal) => api.GET("/api/queue/redrive", { params, signal })}
      apply={() => api.POST("/api/queue/redrive", { params })}
      show={({ deadLetters }) => (
        <Table label="Preview" rows={deadLetters ?? []} columns={letterColumns.slice(0, 3)} empty="Nothing is left to redrive." />
      )}
    >
      <Field
        label="Only from"
        value={origin}
        onChange={(event) => setOrigin(event.target.value)}
        hint="The queue or topic that dead-lettered the messages. Required if ACLs are enabled."
      />
    </Planned>
  );
}

export function CloseConnection({ name, user }: { name: string; user: string }) {
  const params = { query: { name } };
  return (
    <Opener label="Close" title={`Close the connection from ${name.split(" ")[0]}`} kind="danger" requires={[onConnectionsOf(user)]}>
      <Planned
        verb="Close connection"
        inputs={[name]}
        plan={(signal) => api.GET("/api/connections/closing", { params, signal })}
        apply={() => api.DELETE("/api/connections", { params })}
      />
    </Opener>
  );
}
