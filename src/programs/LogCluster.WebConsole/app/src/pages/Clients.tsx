import { type Schemas, api, useLive } from "../api";
import { visible } from "../bytes";
import { type Amount, asCount, asRate, asSize, plural } from "../format";
import { onCluster } from "../permissions";
import { SetQuota } from "./Access";
import { Table } from "../parts/Table";
import { nameList } from "../parts/columns";
import { Opener } from "../parts/dialogs";
import { Live, Notice, Page } from "../parts/layout";
import { Planned } from "../parts/plans";

const asPercent = (share: Amount) => `${Math.ceil(100 * (share ?? 0))} %`;

/** Shows the report of logctl clients list. */
export function Clients() {
  const query = useLive(["clients"], () => api.GET("/api/clients"));
  return (
    <Page title="Clients">
      <Live query={query}>
        {({ clients, omittedCount, isOwn }) => (
          <>
            {isOwn && <Notice tone="plain">You see only your own connections. To see all, you need DESCRIBE on the cluster.</Notice>}
            {omittedCount > 0 && (
              <Notice tone="plain">The brokers have omitted their {plural(omittedCount, "quietest connection")}.</Notice>
            )}
            <div className="card">
              <Table
                label="Clients"
                search="Search clients"
                empty="No clients."
                rows={clients}
                keyOf={(row) => JSON.stringify([row.protocol, row.user, row.client, row.address])}
                columns={[
                  ["Client", (row) => <b>{visible(row.client)}</b>, "prose"],
                  ["User", (row) => visible(row.user)],
                  ["Protocol", (row) => row.protocol],
                  ["Software", (row) => visible(row.software), "prose"],
                  ["Address", (row) => row.address],
                  ["Open", (row) => row.connectionCount, asCount],
                  ["In/s", (row) => Math.round(row.bytesIn), asSize],
                  ["Out/s", (row) => Math.round(row.bytesOut), asSize],
                  ["Requests/s", (row) => row.requests, asRate],
                  ["Errors/s", (row) => row.errors, asRate],
                  ["Throttled", (row) => row.throttledShare, asPercent],
                  nameList("Topics", (row: Schemas["ClientLoad"]) => row.topics),
                  ["Quota", (row) => <SetQuota user={row.user} client={row.quotaClientId} />, "action"],
                  ["Close", (row) => <Close {...row} />, "action"],
                ]}
              />
            </div>
          </>
        )}
      </Live>
    </Page>
  );
}

function Close({ user, client, address, protocol }: Schemas["ClientLoad"]) {
  const params = { query: { user, client, address, protocol } };
  return (
    <Opener label="Close" title={`Close the connections of ${visible(client)}`} kind="danger" requires={[onCluster("Alter")]}>
      <Planned
        verb="Close connections"
        inputs={[params]}
        plan={(signal) => api.GET("/api/clients/closing", { params, signal })}
        apply={() => api.DELETE("/api/clients", { params })}
      />
    </Opener>
  );
}
