import { type ReactNode, isValidElement } from "react";
import { visible } from "../bytes";
import { type Amount, asCount } from "../format";

/** A column sorts and filters by the text of its cells, unless `by` computes another value or names a sort key of the server. */
export type CellColumn<T> = [
  title: string,
  cell: (row: T) => ReactNode,
  kind?: "number" | "prose" | "names" | "code" | "action",
  by?: string | ((row: T) => Amount | string),
];

/** A numeric column, which sorts by its unformatted values. */
type AmountColumn<T> = [title: string, value: (row: T) => Amount, format: (value: Amount) => string];

export type Column<T> = CellColumn<T> | AmountColumn<T>;

const isAmount = <T>(column: Column<T>): column is AmountColumn<T> => typeof column[2] === "function";

export function withCells<T>(column: Column<T>): CellColumn<T> {
  if (!isAmount(column)) return column;
  const [title, value, format] = column;
  return [title, (row) => format(value(row)), "number", value];
}

const namesMax = 2;

/** A column that shows the first few of many names, and searches all of them. */
export function nameList<T>(title: string, namesOf: (row: T) => string[]): Column<T> {
  const excerptOf = (names: string[]) =>
    visible(names.slice(0, namesMax).join(", ")) + (names.length > namesMax ? ` and ${asCount(names.length - namesMax)} more` : "");
  return [title, (row) => excerptOf(namesOf(row)), "names", (row) => namesOf(row).join(" ")];
}

export const sortKeyOf = <T>([title, , , by]: CellColumn<T>) => (typeof by === "string" ? by : title.toLowerCase());

function textOf(node: ReactNode): string {
  if (Array.isArray(node)) return node.map(textOf).join("");
  if (isValidElement<{ children?: ReactNode }>(node)) return textOf(node.props.children);
  return typeof node === "string" || typeof node === "number" ? `${node}` : "";
}

const valueOf = <T>([, cell, , by]: CellColumn<T>, row: T) => (typeof by === "function" ? by(row) : textOf(cell(row)));

/** Returns the rows that contain every word. Amounts are not searched, because rows would come and go as they change. */
export function filtered<T>(rows: T[], columns: CellColumn<T>[], search: string) {
  const words = search.toLowerCase().match(/\S+/g);
  if (!words) return rows;
  const searched = columns.filter(([, , kind]) => kind !== "number" && kind !== "action");
  return rows.filter((row) => {
    const text = searched
      .map((column) => valueOf(column, row))
      .join(" ")
      .toLowerCase();
    return words.every((word) => text.includes(word));
  });
}

const collator = new Intl.Collator("en", { numeric: true });

/** Sorts by a column's key, in descending order after a minus. Unknown values always come last. */
export function sorted<T>(rows: T[], columns: CellColumn<T>[], sort: string) {
  const column = columns.find((one) => sortKeyOf(one) === sort.replace(/^-/, ""));
  if (!column) return rows;
  const sign = sort.startsWith("-") ? -1 : 1;
  return rows
    .map((row) => ({ row, value: valueOf(column, row) }))
    .toSorted(({ value: a }, { value: b }) => {
      if (a == null || b == null) return Number(a == null) - Number(b == null);
      return sign * (typeof a === "number" && typeof b === "number" ? a - b : collator.compare(`${a}`, `${b}`));
    })
    .map(({ row }) => row);
}
