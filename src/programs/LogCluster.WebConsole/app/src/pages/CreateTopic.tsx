import { api } from "../api";
import { Field, type Fields, Lines, numberOf, pairsOf } from "../parts/inputs";
import { PlannedForm } from "../parts/plans";

export function CreateTopic({ name, config }: { name?: string; config?: string }) {
  const bodyOf = (field: Fields) => ({
    name: field("name"),
    partitions: numberOf(field("partitions")),
    replicas: numberOf(field("replicas")),
    config: Object.fromEntries(pairsOf(field("config"))),
  });
  return (
    <PlannedForm
      verb="Create"
      plan={(field, signal) => api.POST("/api/topic-preview", { body: bodyOf(field), signal })}
      apply={(field) => api.POST("/api/topics", { body: bodyOf(field) })}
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
    </PlannedForm>
  );
}
