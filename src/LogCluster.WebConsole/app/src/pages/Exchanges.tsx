import { Link } from "wouter";
import { recordPath, topicPath, useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { visible } from "../bytes";
import { asCount, asTime } from "../format";
import { Produce } from "./Produce";
import { Remedies } from "./Remedies";
import { Table } from "../parts/Table";
import { Opener } from "../parts/dialogs";
import { Filter, useMatcher } from "../parts/inputs";
import { Badge, Card, Figures, Live, Notice, Page } from "../parts/layout";
import { Planned } from "../parts/plans";

export function Exchanges() {
  const matches = useMatcher();
  return (
    <Page title="Exchanges" actions={<Filter label="Search exchanges" />}>
      <Live query={useLive(["exchanges"], () => api.GET("/api/exchanges"))}>
        {(exchanges) =>
          exchanges.length === 0 ? (
            <p className="card empty">
              No exchanges. An exchange is a topic with exchange.type, whose records LogCluster delays and routes.
            </p>
          ) : (
            exchanges.filter((one) => matches(one.name)).map((one) => <Routes key={one.name} exchange={one} />)
          )
        }
      </Live>
    </Page>
  );
}

/** The drawing is a list, so it reads well without eyes, too. */
function Routes({ exchange }: { exchange: Schemas["ExchangeRow"] }) {
  const routes = [
    ...exchange.bindings.map((binding) => {
      const [topic, ...pattern] = binding.split(":");
      return { topic: topic!, label: pattern.join(":") || "all", kind: "" };
    }),
    ...exchange.sideTopics.map((topic) => ({ topic, label: "side topic", kind: "side" })),
  ];
  return (
    <div className="card routes">
      <Link className="box source" href={`/exchanges/${exchange.name}`}>
        {exchange.name}
        <small>{exchange.type} exchange</small>
      </Link>
      <ul aria-label={`Bindings of ${exchange.name}`}>
        {routes.map(({ topic, label, kind }) => (
          <li key={topic + label} className={kind}>
            <span className="wire">
              <code>{label}</code>
            </span>
            <Link className="box" href={topicPath(topic)}>
              {topic}
            </Link>
          </li>
        ))}
      </ul>
    </div>
  );
}

export function Exchange({ name }: { name: string }) {
  const id = useParameter("search");
  const query = useLive(["exchange", name, id], () => api.GET("/api/exchanges/{name}", { params: { path: { name }, query: { id } } }));
  return (
    <Page
      title={name}
      parent="Exchanges"
      actions={
        <>
          <Link href={`${topicPath(name)}?tab=settings&search=exchange`}>Settings</Link>
          <Opener label="Produce" kind="primary">
            <Produce topic={name} />
          </Opener>
        </>
      }
    >
      <Live query={query}>
        {({ exchange, status, waits }) => (
          <>
            {waits.map(({ text, remedies }) => (
              <Notice key={text} tone="bad">
                <p>Messages are waiting: {text}.</p>
                <Remedies of={remedies} />
              </Notice>
            ))}
            <Figures
              of={{
                Delayed: asCount(status.delayed),
                Prepared: asCount(status.prepared),
                "In doubt": asCount(status.inDoubt),
                "Due, not delivered": asCount(status.undelivered),
              }}
            />
            <Routes exchange={exchange} />
            <Card title="Next pending messages" actions={<Filter label="Find an exact id" />}>
              <Table
                label="Pending messages"
                rows={status.pending}
                empty="No pending messages."
                keyOf={(row) => `${row.partition}:${row.offset}`}
                columns={[
                  ["Id", (row) => visible(row.id ?? ""), "code"],
                  ["Due", (row) => asTime(row.dueMs)],
                  ["State", (row) => <Badge>{row.state}</Badge>],
                  ["Key", (row) => visible(row.key ?? ""), "code"],
                  ["Record", (row) => <Link href={recordPath(name, row)}>{`${row.partition}:${row.offset}`}</Link>],
                  ["Cancel", (row) => row.id && <Cancel name={name} id={row.id} />, "action"],
                ]}
              />
            </Card>
          </>
        )}
      </Live>
    </Page>
  );
}

function Cancel({ name, id }: { name: string; id: string }) {
  const params = { path: { name }, query: { id } };
  return (
    <Opener label="Cancel" title={`Cancel ${id}`} kind="danger">
      <Planned
        verb="Cancel message"
        confirm={name}
        inputs={[params]}
        plan={(signal) => api.GET("/api/exchanges/{name}/cancellation", { params, signal })}
        apply={() => api.DELETE("/api/exchanges/{name}/pending", { params })}
      />
    </Opener>
  );
}
