import { useMemo, useState } from "react";
import { Link } from "wouter";
import { recordPath, setParameters, useParameter } from "../address";
import { type Schemas, api, useOnce } from "../api";
import { bytesOf, hexDump, indentedJson, isText, textOf, visible } from "../bytes";
import { asSize, asTime, withTimes } from "../format";
import { onTopic } from "../permissions";
import { Redrive } from "./DeadLetters";
import { Produce } from "./Produce";
import { useQueueNames } from "./queueNames";
import { Json } from "../parts/Json";
import { Table } from "../parts/Table";
import { Change, Dialog, Opener } from "../parts/dialogs";
import { Field, Toggles } from "../parts/inputs";
import { Badge, Loaded, Notice } from "../parts/layout";

type Path = { topic: string; partition: number; offset: number };

export function Excerpt({ base64 }: { base64: string | null }) {
  const text = visible(textOf(base64));
  return base64 === null ? <i className="muted">null</i> : /^[[{\s]*[[{]\s*"/.test(text) ? <Json text={text} lengthMax={256} /> : text;
}

export function RecordDialog({ path }: { path: Path }) {
  const query = useOnce(["record", path], (signal) =>
    api.GET("/api/topics/{topic}/records/{partition}/{offset}", { params: { path }, signal }),
  );
  const traces = useParameter("trace") !== "";
  const { titleOf } = useQueueNames();
  return (
    <Dialog
      isWide
      title={`${titleOf(path.topic)}, partition ${path.partition}, offset ${path.offset}`}
      onClose={() => setParameters({ record: "", trace: "" })}
    >
      <Loaded query={query}>
        {(record) => (
          <div className="stack">
            <p className="muted">
              {asTime(record.timestampMs)} · {asSize(record.sizeBytes)}
            </p>
            {!record.isWhole && <Notice tone="plain">This record is too large to show completely. logctl consume prints all of it.</Notice>}
            {record.isTransactional && (
              <Notice tone="warn">A transaction wrote this record, and may have been aborted. Trace it before you send it again.</Notice>
            )}
            <Content title="Key" base64={record.key} content={record.keyContent} />
            <Content title="Value" base64={record.value} content={record.valueContent} />
            {record.properties.length > 0 && (
              <Table
                label="Properties"
                rows={record.properties}
                columns={[
                  ["Property", (property) => visible(property.name)],
                  ["Value", (property) => <Property text={property.text} />, "prose"],
                ]}
              />
            )}
            {headersOf(record).length > 0 && (
              <Table
                label="Headers"
                rows={headersOf(record)}
                columns={[
                  ["Header", (header) => visible(header.name), "prose"],
                  [
                    "Value",
                    (header) =>
                      isText(header.value) ? (
                        <Excerpt base64={header.value} />
                      ) : (
                        <pre className="hex" tabIndex={0}>
                          {hexDump(bytesOf(header.value!))}
                        </pre>
                      ),
                    "prose",
                  ],
                ]}
              />
            )}
            {traces && <Trace path={path} />}
            <div className="actions">
              {!traces && <button onClick={() => setParameters({ trace: "1" })}>Trace</button>}
              {isEditable(decoded(record)) && (
                <Opener label="Edit a copy" requires={[onTopic("Write", path.topic)]}>
                  <Produce topic={path.topic} original={decoded(record)} />
                </Opener>
              )}
              <Opener label="Send again" kind={record.origin ? undefined : "primary"} requires={[onTopic("Write")]}>
                <Change
                  verb="Send"
                  preview={(field) => ({ subject: `Topic ${field("target")}`, now: null, after: "a copy of this record" })}
                  send={(field) =>
                    api.POST("/api/topics/{topic}/records/{partition}/{offset}/copies", {
                      params: { path, query: { target: field("target") } },
                    })
                  }
                >
                  <Field
                    label="Topic"
                    name="target"
                    defaultValue={path.topic}
                    required
                    hint="The copy has the same key, value and headers. Every group that reads this topic gets it."
                  />
                </Change>
              </Opener>
              {record.origin && (
                <Opener label="Redrive to origin" kind="primary" requires={[onTopic("Write")]}>
                  <Redrive topic={path.topic} selection={{ origin: record.origin, partition: path.partition, offset: path.offset }} />
                </Opener>
              )}
            </div>
          </div>
        )}
      </Loaded>
    </Dialog>
  );
}

/** The properties show what the binary header of AMQP has. */
const headersOf = ({ headers, properties }: Schemas["RecordRow"]) =>
  headers.filter((header) => header.name !== "amqp.head" || properties.length === 0);

function Property({ text }: { text: string }) {
  const json = /^[[{]/.test(text) && indentedJson(text);
  return json ? (
    <pre className="json" tabIndex={0}>
      <Json text={visible(json)} />
    </pre>
  ) : (
    visible(text)
  );
}

const decoded = (record: Schemas["RecordRow"]) => ({
  ...record,
  key: record.keyContent?.json ?? record.key,
  value: record.valueContent?.json ?? record.value,
});

const isEditable = ({ isWhole, key, headers }: Schemas["RecordRow"]) =>
  isWhole &&
  key !== "" &&
  headers.every((header) => header.value !== null && /^[^=\s]+$/.test(header.name)) &&
  headers.every(({ value }) => isText(value) && !textOf(value).includes("\n"));

function Content({ title, base64, content }: { title: string; base64: string | null; content: Schemas["RecordRow"]["keyContent"] }) {
  const json = useMemo(() => indentedJson(textOf(content?.json ?? base64)), [base64, content]);
  const [format, setFormat] = useState(() => (json ? "json" : isText(base64) ? "text" : "hex"));
  const text = useMemo(
    () => (format === "json" ? json! : format === "hex" ? hexDump(bytesOf(base64 ?? "")) : textOf(base64)),
    [format, json, base64],
  );
  if (base64 === null)
    return (
      <h3>
        {title} <Badge>null</Badge>
      </h3>
    );
  return (
    <section aria-label={title}>
      <div className="heading">
        <h3>
          {title} {content && <Badge>{content.schema === "AMQP 1.0" ? content.schema : `Schema ${content.schema}`}</Badge>}
        </h3>
        <div className="actions">
          <Toggles
            label="Format"
            options={{ ...(json && { json: "JSON" }), text: "Text", hex: "Hex" }}
            value={format}
            onChange={setFormat}
          />
          {isSecureContext && <button onClick={() => navigator.clipboard.writeText(text)}>Copy</button>}
        </div>
      </div>
      {content?.fault && <Notice tone="warn">These bytes are not decoded. {visible(content.fault)}</Notice>}
      <pre className={format} tabIndex={0}>
        {format === "json" ? <Json text={visible(text)} /> : visible(text)}
      </pre>
    </section>
  );
}

function Trace({ path }: { path: Path }) {
  const steps = useOnce(["trace", path], (signal) =>
    api.GET("/api/topics/{topic}/records/{partition}/{offset}/trace", { params: { path }, signal }),
  );
  return (
    <Loaded query={steps}>
      {(rows) => (
        <Table
          label="Trace"
          rows={rows}
          columns={[
            ["Record", (step) => <Link href={recordPath(step.topic, step)}>{`${step.topic}:${step.partition}:${step.offset}`}</Link>],
            ["Event", (step) => <Badge>{step.event}</Badge>],
            ["Details", (step) => visible(withTimes(step.details)), "prose"],
          ]}
        />
      )}
    </Loaded>
  );
}
