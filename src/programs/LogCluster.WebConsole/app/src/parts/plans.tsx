import { type UseQueryResult, skipToken, useQuery } from "@tanstack/react-query";
import { type ReactNode, useCallback, useState } from "react";
import { type Reply, type Schemas, bodyOf, queries, useOnce } from "../api";
import { visible } from "../bytes";
import { asCount, withTimes } from "../format";
import { Table } from "./Table";
import { Change, type ChangeProps, Differences } from "./dialogs";
import { Field, type Fields, fieldsOf } from "./inputs";
import { Failure, Loaded, Notice } from "./layout";

type Preview = Schemas["Preview"];

type PlannedProps = Pick<ChangeProps, "verb" | "confirm" | "next"> & {
  /** The name to type, for a change that destroys something only if its plan warns. */
  confirmIfWarned?: string;
  /** The inputs of the plan. It is read again when one changes. */
  inputs: unknown[];
  /** For a plan that becomes ready by itself: how often it is read again. */
  intervalMs?: number;
  plan: (signal: AbortSignal) => Reply<Preview>;
  apply: (preview: Preview, field: Fields) => Reply<Schemas["Outcome"]>;
  show?: (preview: Preview) => ReactNode;
  children?: ReactNode;
};

/** The form of an operation: it shows the server's plan with its warnings, or the refusal. The rules are all on the server. */
export function Planned({ confirmIfWarned, inputs, intervalMs, plan, apply, show, children, ...change }: PlannedProps) {
  const query = useOnce([change.verb, ...inputs], plan, intervalMs);
  const confirm = query.data?.warnings.length ? confirmIfWarned : undefined;
  return (
    <Change
      confirm={confirm}
      {...change}
      isReady={query.isSuccess && query.data.isReady}
      send={(field) => replanIfRefused(apply(query.data!, field), query)}
    >
      {children}
      <Loaded query={query}>
        {(preview) => (
          <>
            {show?.(preview)}
            <Effects preview={preview} />
          </>
        )}
      </Loaded>
    </Change>
  );
}

/** The server refuses to remove more messages than were confirmed. The dialog then shows the current plan. */
async function replanIfRefused(reply: Reply<Schemas["Outcome"]>, query: UseQueryResult<Preview>) {
  if (!(await reply).response.ok && query.data?.removal) await query.refetch();
  return reply;
}

function Effects({ preview: { changes, warnings } }: { preview: Preview }) {
  return (
    <>
      {changes && <Differences rows={changes} />}
      {warnings.length > 0 && (
        <Notice tone="warn">
          {warnings.map((text) => (
            <p key={text}>{visible(withTimes(text))}</p>
          ))}
        </Notice>
      )}
    </>
  );
}

type PlannedFormProps = Pick<PlannedProps, "verb" | "children"> & {
  /** Returns the name to type if the plan warns. */
  confirmIfWarned?: (field: Fields) => string;
  plan: (field: Fields, signal: AbortSignal) => Reply<Preview>;
  /** The preview is missing if the form was submitted before it arrived, and then has no warning. */
  apply: (field: Fields, preview?: Preview) => Reply<Schemas["Outcome"]>;
};

const typingPauseMs = 250;

/** A form that the server validates and previews once its required fields are filled in. Only the previewed values can be submitted. */
export function PlannedForm({ verb, confirmIfWarned, plan, apply, children }: PlannedFormProps) {
  const [values, setValues] = useState<Record<string, FormDataEntryValue>>();
  const onEdit = useCallback(
    (form: HTMLFormElement) => setValues(form.checkValidity() ? Object.fromEntries(new FormData(form)) : undefined),
    [],
  );
  const field: Fields = (name) => String(values?.[name] ?? "");
  async function read({ signal }: { signal: AbortSignal }) {
    await new Promise((resolve) => setTimeout(resolve, typingPauseMs));
    signal.throwIfAborted();
    return bodyOf(plan(field, signal));
  }
  const options = { queryKey: [verb, values], gcTime: 0 };
  const query = useQuery({ ...options, queryFn: values ? read : skipToken, refetchOnWindowFocus: false });
  // A fast typist submits before the plan has arrived. The change then waits for it, and stops at an error or a warning.
  async function precheck() {
    if (query.isSuccess) return true;
    const preview = await queries.fetchQuery({ ...options, queryFn: read }).catch(() => undefined);
    return !!preview?.isReady && preview.warnings.length === 0;
  }
  return (
    <Change
      verb={verb}
      confirm={query.data?.warnings.length ? confirmIfWarned?.(field) : undefined}
      isReady={!query.isError && query.data?.isReady !== false}
      precheck={precheck}
      send={() => replanIfRefused(apply(field, query.data), query)}
      onEdit={onEdit}
    >
      {children}
      <Failure error={query.error} />
      {query.data && <Effects preview={query.data} />}
    </Change>
  );
}

/** A form with a separate preview step, for a plan that is too expensive to request after each keystroke. */
export function PreviewStep({ planned, children }: { planned: (field: Fields) => ReactNode; children: ReactNode }) {
  const [plan, setPlan] = useState<ReactNode>();
  return (
    <div className="stack">
      <form
        className="stack"
        onChange={() => setPlan(undefined)}
        onSubmit={(event) => {
          event.preventDefault();
          setPlan(planned(fieldsOf(event.currentTarget)));
        }}
      >
        {children}
        {!plan && (
          <div className="actions">
            <button className="primary">Preview</button>
          </div>
        )}
      </form>
      {plan}
    </div>
  );
}

export function PositionField({ label, value, onChange }: { label: string; value: string; onChange: (value: string) => void }) {
  return (
    <Field
      label={label}
      value={value}
      onChange={(event) => onChange(event.target.value)}
      hint="earliest, latest, an offset, -100 for the last 100, a duration such as 2h, or a time such as 2026-01-31 12:00"
    />
  );
}

export function showMoves({ moves }: Preview) {
  return (
    <Table
      label="Preview"
      rows={moves}
      empty="Nothing would change."
      columns={[
        ["Partition", (move) => `${move.topic}-${move.partition}`],
        ["Now", (move) => move.from, asCount],
        ["After", (move) => move.to, asCount],
        ["Difference", (move) => (move.to === null || move.from === null ? null : move.to - move.from), asCount],
      ]}
    />
  );
}
