import { PauseIcon, PlayIcon } from "lucide-react";
import { useState } from "react";
import { setParameters, useParameter } from "../address";
import { type Schemas } from "../api";
import { asCount, asSize, asTime, plural } from "../format";
import { Excerpt, RecordDialog } from "./RecordDialog";
import { useRecords } from "./useRecords";
import { Table } from "../parts/Table";
import { Field, type Fields, Select, fieldsOf, numberOf } from "../parts/inputs";
import { Failure, Notice } from "../parts/layout";

const places = { anywhere: "Anywhere", key: "Exact key", id: "Message id", header: "Header: name=value", field: "JSON: path=value" };

export function Messages({ topic }: { topic: string }) {
  const [runs, setRuns] = useState(0);
  const follows = useParameter("follow") !== "";
  const [partition, offset] = useParameter("record").split(":").map(Number);
  const form = {
    text: useParameter("text"),
    in: useParameter("in", "anywhere"),
    from: useParameter("from"),
    partition: useParameter("partition"),
  };
  const query = { ...form, partition: numberOf(form.partition), from: form.from || (form.text ? "earliest" : "") };
  const apply = (field: Fields) => {
    setParameters({ ...Object.fromEntries(Object.keys(form).map((name) => [name, field(name)])), follow: "" });
    setRuns(runs + 1);
  };
  return (
    <>
      <form
        className="toolbar"
        onSubmit={(event) => {
          event.preventDefault();
          apply(fieldsOf(event.currentTarget));
        }}
      >
        <Field label="Search for" name="text" type="search" defaultValue={form.text} />
        <Select label="Where" name="in" options={places} defaultValue={form.in} />
        <Field label="From" name="from" defaultValue={form.from} placeholder="offset, time or 2h" />
        <Field label="Partition" name="partition" type="number" min={0} defaultValue={form.partition} placeholder="all" />
        <button>Show</button>
        <button type="button" aria-pressed={follows} onClick={() => setParameters({ follow: follows ? "" : "1" })}>
          {follows ? <PauseIcon size={14} /> : <PlayIcon size={14} />}Follow
        </button>
      </form>
      <Found key={JSON.stringify([query, runs])} topic={topic} query={query} follows={follows} />
      {offset !== undefined && <RecordDialog key={`${partition}:${offset}`} path={{ topic, partition: partition!, offset }} />}
    </>
  );
}

function Found({ topic, query, follows }: { topic: string; query: Schemas["RecordQuery"]; follows: boolean }) {
  const { records, readCount, leftCount, missing, error, isReading, setReading } = useRecords(topic, query, follows);
  const direction = query.from && !follows ? 1 : -1;
  const rows = records.toSorted((a, b) => direction * (a.timestampMs - b.timestampMs || a.offset - b.offset));
  return (
    <>
      <Failure error={error} />
      {missing && <Notice tone="warn">{missing}</Notice>}
      <div className="footer progress" aria-busy={isReading}>
        <span>
          {follows && !query.text
            ? "Following. On a fast topic you see the newest records of each second."
            : !query.from
              ? "The newest records of each partition. For older ones, set From to earliest, or to -1000."
              : `${plural(rows.length, "record")}, ${direction > 0 ? "oldest" : "newest"} first. Read ${asCount(readCount)}, with ${asCount(leftCount)} left.`}
        </span>
        {!follows && <button onClick={() => setReading(!isReading)}>{isReading ? "Stop" : "Read on"}</button>}
      </div>
      <Table
        label="Messages"
        rows={rows}
        keyOf={addressOf}
        empty={isReading ? "Reading…" : error ? "" : query.text ? "No match. The search is case-sensitive." : "No records."}
        columns={[
          [
            "Record",
            (record) => (
              <button className="link" title="partition:offset" onClick={() => setParameters({ record: addressOf(record) })}>
                {addressOf(record)}
              </button>
            ),
          ],
          ["Time", (record) => asTime(record.timestampMs)],
          ["Key", (record) => <Excerpt base64={record.key} />, "code"],
          ["Value", (record) => <Excerpt base64={record.value} />, "code"],
          ["Size", (record) => asSize(record.sizeBytes), "number"],
        ]}
      />
    </>
  );
}

const addressOf = (record: Schemas["RecordRow"]) => `${record.partition}:${record.offset}`;
