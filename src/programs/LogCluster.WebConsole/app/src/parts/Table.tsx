import { ArrowDownIcon, ArrowUpIcon } from "lucide-react";
import { type ReactNode, useState } from "react";
import { setParameters } from "../address";
import { asCount } from "../format";

export type Column<T> = [title: string, cell: (row: T) => ReactNode, kind?: "number" | "prose" | "code" | "action", sortKey?: string];

/** For a list that the server sorts and cuts into pages. */
type Remote = { count: number; page: number; sort: string };

const pageRows = 50;

export function Table<T>({
  label,
  rows,
  columns,
  empty,
  remote,
  keyOf,
}: {
  label: string;
  rows: T[];
  columns: Column<T>[];
  empty?: string;
  remote?: Remote;
  /** Rows that move need one, or a focused button would come to act on another row. */
  keyOf?: (row: T) => string;
}) {
  const [ownPage, setOwnPage] = useState(0);
  const count = remote?.count ?? rows.length;
  if (count === 0) return <p className="empty">{empty}</p>;
  const last = Math.ceil(count / pageRows) - 1;
  const page = Math.min(remote?.page ?? ownPage, last);
  const first = page * pageRows;
  const turn = (to: number) => (remote ? setParameters({ page: `${to}` }) : setOwnPage(to));
  return (
    <>
      <div className="scroll" role="group" aria-label={label} tabIndex={0}>
        <table aria-label={label}>
          <thead>
            <tr>
              {columns.map((column) => (
                <Head key={column[0]} column={column} sort={remote?.sort} />
              ))}
            </tr>
          </thead>
          <tbody>
            {(remote ? rows : rows.slice(first, first + pageRows)).map((row, index) => (
              <tr key={keyOf?.(row) ?? index}>
                {columns.map(([title, cell, kind]) => (
                  <td key={title} className={kind}>
                    {cell(row)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {last > 0 && (
        <div className="footer">
          <span>
            {asCount(first + 1)}–{asCount(Math.min(count, first + pageRows))} of {asCount(count)}
          </span>
          <button type="button" disabled={page === 0} onClick={() => turn(page - 1)}>
            Previous
          </button>
          <button type="button" disabled={page === last} onClick={() => turn(page + 1)}>
            Next
          </button>
        </div>
      )}
    </>
  );
}

function Head<T>({ column: [title, , kind, key], sort }: { column: Column<T>; sort?: string }) {
  if (!key)
    return (
      <th className={kind}>
        <span>{title}</span>
      </th>
    );
  const order = sort === key ? "ascending" : sort === `-${key}` ? "descending" : undefined;
  const descends = order ? order === "ascending" : kind === "number";
  return (
    <th className={kind} aria-sort={order}>
      <button onClick={() => setParameters({ sort: descends ? `-${key}` : key, page: "" })}>
        {title}
        {order === "ascending" && <ArrowUpIcon size={13} />}
        {order === "descending" && <ArrowDownIcon size={13} />}
      </button>
    </th>
  );
}
