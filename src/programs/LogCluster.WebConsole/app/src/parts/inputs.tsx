import { type ComponentProps, type ReactNode, useId } from "react";
import { setParameters, useParameter } from "../address";

type Labelled = { label: string; hint?: string };

function Label({ label, hint, children }: Labelled & { children: (link: { id: string; "aria-describedby"?: string }) => ReactNode }) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      {children({ id, "aria-describedby": hint && `${id}-hint` })}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

export function Field({ label, hint, ...input }: Labelled & ComponentProps<"input">) {
  return (
    <Label label={label} hint={hint}>
      {(link) => <input autoComplete="off" autoCapitalize="off" spellCheck={false} {...link} {...input} />}
    </Label>
  );
}

export function Lines({ label, hint, ...area }: Labelled & ComponentProps<"textarea">) {
  return (
    <Label label={label} hint={hint}>
      {(link) => <textarea spellCheck={false} {...link} {...area} />}
    </Label>
  );
}

/** The options are values, or texts by value. */
export function Select({
  label,
  options,
  ...select
}: { label: string; options: string[] | Record<string, string> } & ComponentProps<"select">) {
  const entries = Array.isArray(options) ? options.map((value) => [value, value]) : Object.entries(options);
  return (
    <Label label={label}>
      {(link) => (
        <select {...link} {...select}>
          {entries.map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
      )}
    </Label>
  );
}

/** A search box for the parameter "search". */
export function Filter({ label }: { label: string }) {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={useParameter("search")}
      onChange={(event) => setParameters({ search: event.target.value, page: "" })}
    />
  );
}

/** Switches between the lists of a page, with the parameter "tab". */
export function Tabs(props: { label: string; options: Record<string, string>; value: string }) {
  return <Toggles {...props} onChange={(tab) => setParameters({ tab, search: "", sort: "", page: "" })} />;
}

export function Toggles({
  label,
  options,
  value,
  onChange,
}: {
  label: string;
  options: Record<string, string>;
  value: string;
  onChange: (value: string) => void;
}) {
  return (
    <div role="group" aria-label={label} className="toggles">
      {Object.entries(options).map(([option, text]) => (
        <button key={option} type="button" aria-pressed={option === value} onClick={() => onChange(option)}>
          {text}
        </button>
      ))}
    </div>
  );
}

export type Fields = (name: string) => string;
export const fieldsOf =
  (form: HTMLFormElement): Fields =>
  (name) =>
    String(new FormData(form).get(name) ?? "");
export const numberOf = (text: string) => (text === "" ? null : Number(text));

/** Reads lines of NAME=VALUE. */
export const pairsOf = (text: string) =>
  text
    .split("\n")
    .filter((line) => line.trim())
    .map((line): [string, string] => {
      const at = line.indexOf("=");
      if (at < 1) throw new Error(`Write "${line}" as NAME=VALUE.`);
      return [line.slice(0, at).trim(), line.slice(at + 1)];
    });
