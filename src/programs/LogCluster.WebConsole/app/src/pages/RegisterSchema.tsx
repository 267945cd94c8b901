import { subjectPath } from "../address";
import { type Schemas, api } from "../api";
import { onSubject, onTopic } from "../permissions";
import { Opener } from "../parts/dialogs";
import { Field, type Fields, Lines, Select, pairsOf } from "../parts/inputs";
import { Planned, PreviewStep } from "../parts/plans";

/** Registers the first schema of a subject, or a new version that starts from an existing version. */
export function RegisterSchema({ base }: { base?: Schemas["SubjectDetails"] }) {
  const name = base?.shown.name;
  const planned = (field: Fields) => (
    <Registration name={field("name")} type={field("type")} text={field("text")} references={field("references")} />
  );
  return (
    <Opener
      label={base ? "Register version" : "Register schema"}
      kind="primary"
      requires={[name ? onSubject("Write", name) : onTopic("Write")]}
    >
      <PreviewStep planned={planned}>
        <div className="pair">
          <Field label="Subject" name="name" placeholder="orders-value" defaultValue={name} readOnly={!!base} required />
          <Select
            label="Type"
            name="type"
            options={{ AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" }}
            defaultValue={base?.shown.type}
          />
        </div>
        <Lines label="Schema" name="text" rows={10} defaultValue={base?.text} required />
        <Lines
          label="References"
          name="references"
          hint="One per line, as NAME=SUBJECT:VERSION."
          defaultValue={base?.references.map((one) => `${one.name}=${one.subject}:${one.version}`).join("\n")}
        />
      </PreviewStep>
    </Opener>
  );
}

function referenceOf([name, target]: [string, string]) {
  const [, subject, version] = /^(.+):(\d+)$/.exec(target.trim()) ?? [];
  if (!subject) throw new Error(`Write the reference "${name}" as NAME=SUBJECT:VERSION.`);
  return { name, subject, version: Number(version) };
}

function Registration({ name, type, text, references }: Record<"name" | "type" | "text" | "references", string>) {
  const request = () => ({ params: { query: { name } }, body: { type, text, references: pairsOf(references).map(referenceOf) } });
  return (
    <Planned
      verb="Register"
      next={subjectPath(name)}
      inputs={[name, type, text, references]}
      plan={(signal) => api.POST("/api/schema/preview", { ...request(), signal })}
      apply={() => api.POST("/api/schema", request())}
    />
  );
}
