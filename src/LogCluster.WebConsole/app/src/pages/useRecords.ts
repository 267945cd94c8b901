import { useEffect, useRef, useState } from "react";
import { type Schemas, api, bodyOf, queries } from "../api";

const pageRecords = 36;
const keptRecords = 500;
const followMs = 1000;

/** Reads a topic in steps: until a page is full or the topic ends, or on and on to follow it. The query must not change. */
export function useRecords(topic: string, query: Schemas["RecordQuery"], follows: boolean) {
  const [fixed] = useState({ topic, query });
  const [wantsPage, setWantsPage] = useState(!follows);
  const [state, setState] = useState({
    records: [] as Schemas["RecordRow"][],
    readCount: 0,
    leftCount: 0,
    missing: null as string | null,
    error: null as Error | null,
  });
  const cursor = useRef<Schemas["RecordQuery"]["cursor"]>(null);

  useEffect(() => {
    if (!follows && !wantsPage) return;
    const stop = new AbortController();

    async function step() {
      const body = { ...fixed.query, cursor: cursor.current, staysAtEnd: follows && !fixed.query.text };
      const view = await bodyOf(
        api.POST("/api/topics/{topic}/search", { params: { path: { topic: fixed.topic } }, body, signal: stop.signal }),
      );
      stop.signal.throwIfAborted();
      const page = view.data!;
      cursor.current = page.cursor;
      setState((old) => ({
        records: [...old.records, ...page.records].slice(-keptRecords),
        readCount: old.readCount + page.readCount,
        leftCount: page.leftCount,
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
        page = await step();
        found += page.records.length;
      } while (found < pageRecords && page.leftCount > 0);
    }

    async function follow() {
      while (!stop.signal.aborted) {
        if (!document.hidden) await step().catch(fail);
        await new Promise((resolve) => setTimeout(resolve, followMs));
      }
    }

    void (follows ? follow() : readPage().catch(fail)).then(() => setWantsPage(false));
    return () => stop.abort();
  }, [fixed, follows, wantsPage]);

  // A record that the user has just produced should appear.
  useEffect(
    () =>
      queries.getMutationCache().subscribe((event) => event.type === "updated" && event.action.type === "success" && setWantsPage(true)),
    [],
  );
  return { ...state, isReading: wantsPage && !follows, setReading: setWantsPage };
}
