import { PauseIcon, PlayIcon } from "lucide-react";
import { useState } from "react";
import { setParameters, topicPath, useParameter } from "../address";
import { type Schemas, api, bodyOf } from "../api";
import { textOf } from "../bytes";
import { asSize, asTime, plural, positionOf } from "../format";
import { onTopic } from "../permissions";
import { Excerpt, RecordDialog } from "./RecordDialog";
import { useRecords } from "./useRecords";
import { Table } from "../parts/Table";
import { Opener } from "../parts/dialogs";
import { Field, type Fields, Select, fieldsOf, numberOf } from "../parts/inputs";
import { Failure, Notice } from "../parts/layout";
import { PositionField } from "../parts/plans";

const places = { anywhere: "Anywhere", key: "Exact key", id: "Message id", header: "Header: name=value", field: "JSON: path=value" };

type Props = { topic: string; partitions: Schemas["PartitionRow"][] };

export function Messages({ topic, partitions }: Props) {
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
    setParameters({
      ...Object.fromEntries(Object.keys(form).map((name) => [name, field(name)])),
      from: positionOf(field("from")),
      follow: "",
    });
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
      <Found key={JSON.stringify([query, runs])} topic={topic} partitions={partitions} query={query} follows={follows} />
      {offset !== undefined && <RecordDialog key={`${partition}:${offset}`} path={{ topic, partition: partition!, offset }} />}
    </>
  );
}

function Found({ topic, partitions, query, follows }: Props & { query: Schemas["RecordQuery"]; follows: boolean }) {
  const { records, readCount, leftCount, missing, error, isReading, wentBack, setTurn } = useRecords(topic, query, follows);
  const direction = query.from && !follows ? 1 : -1;
  const searched = query.text ? `Searched ${plural(readCount, "record")}.` : "";
  const left =
    leftCount > 0
      ? `The log has ${plural(leftCount, wentBack ? "older record" : "newer record")}.`
      : wentBack
        ? "This is the start of the log."
        : "";
  // A trim or retention may have deleted records since they were read.
  const starts = new Map(partitions.map((row) => [row.partition, row.startOffset]));
  const rows = records
    .filter((record) => record.offset >= (starts.get(record.partition) ?? 0))
    .toSorted((a, b) => direction * (a.timestampMs - b.timestampMs || a.offset - b.offset));
  return (
    <>
      <Failure error={error} />
      {missing && <Notice tone="warn">{missing}</Notice>}
      <div className="footer progress" aria-busy={isReading}>
        <span>
          {follows && !query.text
            ? "Following. On a fast topic you see the newest records of each second."
            : `${plural(rows.length, "record")}, ${direction > 0 ? "oldest" : "newest"} first. ${searched} ${left}`}
        </span>
        {isReading && <button onClick={() => setTurn(null)}>Stop</button>}
        {!follows && (
          <>
            <button disabled={isReading || (wentBack && leftCount === 0)} onClick={() => setTurn("older")}>
              Older
            </button>
            <button disabled={isReading} onClick={() => setTurn("newer")}>
              Newer
            </button>
          </>
        )}
        <Opener label="Export" title={`Export from ${topic}`} onlyReads requires={[onTopic("Read", topic)]}>
          <Export topic={topic} query={query} />
        </Opener>
      </div>
      <Table
        label="Messages"
        hasOwnSearch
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
          [
            "Key",
            (record) => <Excerpt base64={record.keyContent?.json ?? record.key} />,
            "code",
            (record) => textOf(record.keyContent?.json ?? record.key),
          ],
          [
            "Value",
            (record) => <Excerpt base64={record.valueContent?.json ?? record.value} />,
            "code",
            (record) => textOf(record.valueContent?.json ?? record.value),
          ],
          ["Size", (record) => record.sizeBytes, asSize],
        ]}
      />
    </>
  );
}

/** The browser downloads the file itself, so its size is not limited by the memory of the page. */
function Export({ topic, query: { text = "", partition, ...query } }: { topic: string; query: Schemas["RecordQuery"] }) {
  const [from, setFrom] = useState(query.from || "earliest");
  const [count, setCount] = useState("");
  const [error, setError] = useState<Error | null>(null);
  const values = { from: positionOf(from), text, place: query.in ?? "", partition: `${partition ?? ""}`, count };
  async function download() {
    // A browser does not show why a download has failed, so the page first reads one record itself.
    const params = { path: { topic }, query: { from: values.from, text, place: query.in, partition: partition ?? undefined, count: 1 } };
    await bodyOf(api.GET("/api/topics/{topic}/export", { params, parseAs: "text" }));
    const search = new URLSearchParams(Object.entries(values).filter(([, value]) => value));
    Object.assign(document.createElement("a"), { href: `/api${topicPath(topic)}/export?${search}`, download: "" }).click();
  }
  return (
    <form
      className="stack"
      onSubmit={(event) => {
        event.preventDefault();
        setError(null);
        download().catch(setError);
      }}
    >
      <p>
        The file contains the committed records{partition != null && ` of partition ${partition}`}
        {text && " that match your search"}, one on each line. <code>logctl produce --format jsonl</code> reads it.
      </p>
      <PositionField label="Start at" value={from} onChange={setFrom} />
      <Field
        label="Number of records"
        type="number"
        min={1}
        placeholder="all"
        value={count}
        onChange={(event) => setCount(event.target.value)}
      />
      <Failure error={error} />
      <div className="actions">
        <button className="primary">Download</button>
      </div>
    </form>
  );
}

const addressOf = (record: Schemas["RecordRow"]) => `${record.partition}:${record.offset}`;
