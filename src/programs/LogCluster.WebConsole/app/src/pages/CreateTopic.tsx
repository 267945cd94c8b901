import { api } from "../api";
import { plural } from "../format";
import { Change } from "../parts/dialogs";
import { Field, type Fields, Lines, numberOf, pairsOf } from "../parts/inputs";

export function CreateTopic({ name, config }: { name?: string; config?: string }) {
  const send = (field: Fields) =>
    api.POST("/api/topics", {
      body: {
        name: field("name"),
        partitions: numberOf(field("partitions")),
        replicas: numberOf(field("replicas")),
        config: Object.fromEntries(pairsOf(field("config"))),
      },
    });
  return (
    <Change
      verb="Create"
      send={send}
      preview={(field) => ({
        subject: `Topic ${field("name")}`,
        now: null,
        after: `${countOf(field("partitions"), "partition")}, ${countOf(field("replicas"), "replica")}`,
      })}
    >
      <Field label="Name" name="name" defaultValue={name} required />
      <Field
        label="Partitions"
        name="partitions"
        type="number"
        min={1}
        placeholder="default"
        hint="The maximum number of consumers in a group that can read in parallel."
      />
      <Field
        label="Replication factor"
        name="replicas"
        type="number"
        min={1}
        placeholder="default"
        hint="The number of brokers that keep a copy."
      />
      <Lines
        label="Settings"
        name="config"
        defaultValue={config}
        placeholder="retention.ms=7d"
        hint="One per line. The topic's Settings tab describes every setting."
      />
    </Change>
  );
}

const countOf = (typed: string, noun: string) => (typed ? plural(Number(typed), noun) : `default ${noun}s`);
