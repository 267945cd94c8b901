import { type Schemas } from "../api";
import { asCount } from "../format";
import { Table } from "./Table";
import { Field } from "./inputs";

export function PositionField({ label, value, onChange }: { label: string; value: string; onChange: (value: string) => void }) {
  return (
    <Field
      label={label}
      value={value}
      onChange={(event) => onChange(event.target.value)}
      hint="earliest, latest, an offset, -100 for the last 100, a duration such as 2h, or a time in UTC such as 2026-01-31 12:00"
    />
  );
}

export const distanceOf = (move: Schemas["Move"]) => (move.to === null || move.from === null ? null : move.to - move.from);

export function Moves({ moves }: { moves: Schemas["Move"][] }) {
  return (
    <Table
      label="Preview"
      rows={moves}
      empty="Nothing would change."
      columns={[
        ["Partition", (move) => `${move.topic}-${move.partition}`],
        ["Now", (move) => asCount(move.from), "number"],
        ["After", (move) => asCount(move.to), "number"],
        ["Difference", (move) => asCount(distanceOf(move)), "number"],
      ]}
    />
  );
}
