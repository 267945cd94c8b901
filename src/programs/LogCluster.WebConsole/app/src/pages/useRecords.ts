import { useEffect, useRef, useState } from "react";
import { type Schemas, api, bodyOf, queries } from "../api";

const pageRecords = 36;
const keptRecords = 500;
const followMs = 1000;

type Cursor = Schemas["RecordList"]["cursor"];

/** Older and newer records replace the page. "more" adds newer ones to it. */
type Turn = "older" | "newer" | "more";

/** The shown records are all the matches between two offsets of each partition. The start is unknown until a step has gone back. */
type Shown = { records: Schemas["RecordRow"][]; start?: Cursor; end?: Cursor };

function startOf({ records, start, end }: Shown) {
  const firsts = records.toSorted((a, b) => b.offset - a.offset).map((record) => [record.partition, record.offset]);
  return start ?? { ...end, ...Object.fromEntries(firsts) };
}

function after(old: Shown, { records, cursor }: Schemas["RecordList"], goesBack: boolean, replaces: boolean): Shown {
  const kept = replaces ? [] : old.records;
  return goesBack
    ? { records: [...records, ...kept], start: cursor, end: replaces ? startOf(old) : old.end }
    : { records: [...kept.slice(-keptRecords), ...records], end: cursor };
}

/** Reads a topic in steps: until a page is full or the topic ends, or on and on to follow it. The query must not change. */
export function useRecords(topic: string, query: Schemas["RecordQuery"], follows: boolean) {
  const [fixed] = useState({ topic, query });
  const [turn, setTurn] = useState<Turn | null>(follows ? null : "more");
  const [state, setState] = useState({
    records: [] as Schemas["RecordRow"][],
    readCount: 0,
    leftCount: 0,
    wentBack: false,
    missing: null as string | null,
    error: null as Error | null,
  });
  const shown = useRef<Shown>({ records: [] });

  useEffect(() => {
    if (!follows && !turn) return;
    const stop = new AbortController();
    const goesBack = !follows && turn === "older";

    async function step(replaces = false) {
      const cursor = goesBack ? startOf(shown.current) : shown.current.end;
      const body = { ...fixed.query, cursor, goesBack, staysAtEnd: follows && !fixed.query.text };
      const view = await bodyOf(
        api.POST("/api/topics/{topic}/search", { params: { path: { topic: fixed.topic } }, body, signal: stop.signal }),
      );
      stop.signal.throwIfAborted();
      const page = view.data!;
      const { records } = (shown.current = after(shown.current, page, goesBack, replaces && page.records.length > 0));
      setState((old) => ({
        records,
        readCount: old.readCount + page.readCount,
        leftCount: page.leftCount,
        wentBack: goesBack,
        missing: view.missing,
        error: null,
      }));
      return page;
    }

    const fail = (error: Error) => stop.signal.aborted || setState((old) => ({ ...old, error }));

    async function readPage() {
      let found = 0;
      let page;
      do {
        page = await step(turn !== "more" && found === 0);
        found += page.records.length;
      } while (found < pageRecords && page.leftCount > 0);
    }

    async function follow() {
      while (!stop.signal.aborted) {
        if (!document.hidden) await step().catch(fail);
        await new Promise((resolve) => setTimeout(resolve, followMs));
      }
    }

    void (follows ? follow() : readPage().catch(fail)).then(() => stop.signal.aborted || setTurn(null));
    return () => stop.abort();
  }, [fixed, follows, turn]);

  // A record that the user has just produced should appear.
  useEffect(
    () => queries.getMutationCache().subscribe((event) => event.type === "updated" && event.action.type === "success" && setTurn("more")),
    [],
  );
  return { ...state, isReading: turn !== null && !follows, setTurn };
}
