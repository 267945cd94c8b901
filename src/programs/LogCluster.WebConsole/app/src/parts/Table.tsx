import { ArrowDownIcon, ArrowUpIcon } from "lucide-react";
import { type ReactNode, useState } from "react";
import { setParameters, useParameter } from "../address";
import { asCount } from "../format";
import { type CellColumn, type Column, filtered, sortKeyOf, sorted, withCells } from "./columns";

type Props<T> = {
  label: string;
  rows: T[];
  columns: Column<T>[];
  empty?: string;
  /** The label of the search box of a page's main list, whose search, order and page are stored in the URL. */
  search?: string;
  /** Controls beside that search box. */
  actions?: ReactNode;
  /** For a list that the server filters, sorts and pages. */
  remote?: { count: number; sort: string };
  /** Omits the filter, because the server searches more rows than it returns. */
  hasOwnSearch?: boolean;
  pageRows?: number;
  /** Rows that move need one, or a focused button would come to act on another row. */
  keyOf?: (row: T) => string;
};

type View = { search: string; sort: string; page: string };
type Viewed = { view: View; update: (change: Partial<View>) => void };

/** A list up to this length needs no filter. */
const shortRowsMax = 10;

function useView(isInUrl: boolean): Viewed {
  const inUrl = { search: useParameter("search"), sort: useParameter("sort"), page: useParameter("page") };
  const [own, setOwn] = useState({ search: "", sort: "", page: "" });
  return isInUrl ? { view: inUrl, update: setParameters } : { view: own, update: (change) => setOwn({ ...own, ...change }) };
}

/** A list that sorts, filters and pages. */
export function Table<T>(props: Props<T>) {
  const { label, rows, empty, search, actions, remote, hasOwnSearch } = props;
  const columns = props.columns.map(withCells);
  const { view, update } = useView(!!(search ?? remote));
  const shown = remote ? rows : sorted(filtered(rows, columns, view.search), columns, view.sort);
  const hasFilter = !remote && !hasOwnSearch && (search || view.search || rows.length > shortRowsMax);
  const prompt = search ?? `Filter ${label.toLowerCase()}`;
  return (
    <>
      {hasFilter && (
        <div className="toolbar">
          <input
            type="search"
            aria-label={prompt}
            placeholder={prompt}
            value={view.search}
            onChange={(event) => update({ search: event.target.value, page: "" })}
            // In a preview, Enter would apply the change.
            onKeyDown={(event) => event.key === "Enter" && event.preventDefault()}
          />
          {actions && <div className="actions">{actions}</div>}
        </div>
      )}
      {shown.length > 0 ? (
        <Rows {...props} rows={shown} columns={columns} view={view} update={update} />
      ) : (
        <p className="empty">{rows.length > 0 ? "Nothing matches this search." : empty}</p>
      )}
    </>
  );
}

function Rows<T>({
  label,
  rows,
  columns,
  remote,
  pageRows = 50,
  keyOf,
  view,
  update,
}: Omit<Props<T>, "columns"> & Viewed & { columns: CellColumn<T>[] }) {
  const count = remote?.count ?? rows.length;
  const last = Math.ceil(count / pageRows) - 1;
  const page = Math.max(0, Math.min(parseInt(view.page) || 0, last));
  const first = page * pageRows;
  const turn = (to: number) => update({ page: `${to}` });
  const sorts = ([, , kind, by]: CellColumn<T>) => count > 1 && (remote ? typeof by === "string" : kind !== "action");
  return (
    <>
      <div className="scroll" role="group" aria-label={label} tabIndex={0}>
        <table aria-label={label}>
          <thead>
            <tr>
              {columns.map((column) => (
                <Head key={column[0]} column={column} sort={remote?.sort ?? view.sort} update={sorts(column) ? update : undefined} />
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

function Head<T>({ column, sort, update }: { column: CellColumn<T>; sort: string; update?: Viewed["update"] }) {
  const [title, , kind] = column;
  const key = sortKeyOf(column);
  if (!update)
    return (
      <th className={kind}>
        <span>{title}</span>
      </th>
    );
  const order = sort === key ? "ascending" : sort === `-${key}` ? "descending" : undefined;
  const descends = order ? order === "ascending" : kind === "number";
  return (
    <th className={kind} aria-sort={order}>
      <button type="button" aria-label={`Sort by ${title}`} onClick={() => update({ sort: descends ? `-${key}` : key, page: "" })}>
        {title}
        {order === "ascending" && <ArrowUpIcon size={13} />}
        {order === "descending" && <ArrowDownIcon size={13} />}
      </button>
    </th>
  );
}
