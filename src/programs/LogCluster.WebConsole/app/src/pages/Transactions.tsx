import { type Schemas, api, useLive, useOnce } from "../api";
import { visible } from "../bytes";
import { asDuration, asWords } from "../format";
import { onTransaction } from "../permissions";
import { Table } from "../parts/Table";
import { Opener } from "../parts/dialogs";
import { Badge, Live, Page } from "../parts/layout";
import { Planned } from "../parts/plans";

export function Transactions() {
  const query = useLive(["transactions"], () => api.GET("/api/transactions"));
  return (
    <Page title="Transactions">
      <div className="card">
        <Live query={query}>
          {(rows) => (
            <Table
              label="Transactions"
              search="Search transactions"
              empty="No transactional producers."
              keyOf={(row) => `${row.id} ${row.startedMs}`}
              rows={rows.toSorted((a, b) => (b.openSeconds ?? -1) - (a.openSeconds ?? -1))}
              columns={[
                ["Transactional id", (row) => <b>{visible(row.id)}</b>, "prose"],
                ["State", (row) => <Badge tone={row.openSeconds === null ? "plain" : "warn"}>{asWords(row.state)}</Badge>],
                ["Open for", (row) => row.openSeconds, asDuration],
                ["Timeout", (row) => row.timeoutMs / 1000, asDuration],
                ["Partitions", (row) => row.partitions.join(", "), "prose"],
                [
                  "Abort",
                  (row) =>
                    row.state === "Ongoing" && (
                      <Opener label="Abort" title={`Abort ${row.id}`} kind="danger" requires={[onTransaction("Write", row.id)]}>
                        <Abort {...row} />
                      </Opener>
                    ),
                  "action",
                ],
              ]}
            />
          )}
        </Live>
      </div>
    </Page>
  );
}

function Abort({ id, startedMs }: Schemas["TransactionRow"]) {
  const params = { query: { id, startedMs } };
  return (
    <Planned
      verb="Abort"
      confirm={id}
      inputs={[params]}
      plan={(signal) => api.GET("/api/transactions/abort", { params, signal })}
      apply={() => api.DELETE("/api/transactions", { params })}
    />
  );
}

/** Aborts the transaction that is open when the dialog appears. */
export function AbortOpen({ id }: { id: string }) {
  return (
    <Live query={useOnce(["open transaction", id], (signal) => api.GET("/api/transactions", { signal }))}>
      {(rows) => {
        const open = rows.find((row) => row.id === id && row.state === "Ongoing");
        return open ? <Abort {...open} /> : <p>This transaction has already completed.</p>;
      }}
    </Live>
  );
}
