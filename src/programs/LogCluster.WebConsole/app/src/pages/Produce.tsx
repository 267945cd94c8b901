import { useState } from "react";
import { type Schemas, api } from "../api";
import { base64Of, decodeField, encodings, isText, textOf } from "../bytes";
import { Change } from "../parts/dialogs";
import { Field, type Fields, Lines, Select, numberOf, pairsOf } from "../parts/inputs";

/** Bytes that would not survive a text field are edited as Base64. */
const editable = (base64: string | null = null, isOneLine = false) =>
  isText(base64) && !(isOneLine && textOf(base64).includes("\n"))
    ? { encoding: "text", content: textOf(base64) }
    : { encoding: "base64", content: base64! };

export function Produce({ topic, original }: { topic: string; original?: Schemas["RecordRow"] }) {
  const [isTombstone, setTombstone] = useState(original?.value === null);
  const [encodes, setEncodes] = useState(Boolean(original?.keyContent ?? original?.valueContent));
  const [key, value] = [editable(original?.key, true), editable(original?.value)];
  const send = (field: Fields) =>
    api.POST("/api/topics/{topic}/records", {
      params: { path: { topic } },
      body: {
        key: field("key") ? decodeField("key", field("key"), field("keyEncoding")) : null,
        value: isTombstone ? null : decodeField("value", field("value"), field("valueEncoding")),
        headers: pairsOf(field("headers")).map(([name, text]) => ({ name, value: base64Of(text) })),
        partition: numberOf(field("partition")),
        keySchema: field("keySchema"),
        valueSchema: field("valueSchema"),
      },
    });
  return (
    <Change
      verb="Send"
      send={send}
      preview={() => ({ subject: `Topic ${topic}`, now: null, after: isTombstone ? "one more tombstone" : "one more record" })}
      confirm={isTombstone ? topic : undefined}
    >
      <Field label="Key" name="key" defaultValue={key.content} />
      <Lines label="Value" name="value" rows={6} disabled={isTombstone} defaultValue={value.content} />
      <div className="pair">
        <Select label="Key encoding" name="keyEncoding" options={encodings} defaultValue={key.encoding} />
        <Select label="Value encoding" name="valueEncoding" options={encodings} defaultValue={value.encoding} />
      </div>
      <label className="check">
        <input type="checkbox" checked={isTombstone} onChange={(event) => setTombstone(event.target.checked)} />
        Tombstone: it deletes this key from a compacted topic
      </label>
      <Lines
        label="Headers"
        name="headers"
        placeholder="name=value"
        defaultValue={original?.headers.map((header) => `${header.name}=${textOf(header.value)}`).join("\n")}
      />
      <label className="check">
        <input type="checkbox" checked={encodes} onChange={(event) => setEncodes(event.target.checked)} />
        Encode JSON with a schema
      </label>
      {encodes && (
        <div className="pair">
          <Field label="Key schema" name="keySchema" placeholder="none" defaultValue={original?.keyContent?.schema} />
          <Field
            label="Value schema"
            name="valueSchema"
            placeholder="none"
            hint="latest, a subject or an id"
            defaultValue={original ? original.valueContent?.schema : "latest"}
          />
        </div>
      )}
      <Field label="Partition" name="partition" type="number" min={0} placeholder="by the key" defaultValue={original?.partition} />
    </Change>
  );
}
