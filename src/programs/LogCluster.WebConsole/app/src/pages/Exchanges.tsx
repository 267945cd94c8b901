import { Link } from "wouter";
import { queuePath, recordPath, topicPath, useParameter } from "../address";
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
            <p className="card empty">No exchanges. Declare one with a RabbitMQ client, or create a topic with exchange.type.</p>
          ) : (
            exchanges.filter((one) => matches(one.name)).map((one) => <Routes key={`${one.declared?.vhost},${one.name}`} exchange={one} />)
          )
        }
      </Live>
    </Page>
  );
}

/** The drawing is a list, so it reads well without eyes, too. */
function Routes({ exchange }: { exchange: Schemas["ExchangeRow"] }) {
  const { declared } = exchange;
  const routes = [
    ...exchange.bindings.map((binding) => {
      const [topic, ...pattern] = binding.split(":");
      return { target: topic!, href: topicPath(topic!), label: pattern.join(":") || "all", kind: "" };
    }),
    ...exchange.sideTopics.map((topic) => ({ target: topic, href: topicPath(topic), label: "side topic", kind: "side" })),
    ...(declared?.bindings ?? []).map(({ target, vhost, isToQueue, key, arguments: pairs }) => ({
      target,
      href: isToQueue ? queuePath({ name: target, vhost }) : `/exchanges?${new URLSearchParams({ search: target })}`,
      label: [key, ...pairs].join(" ").trim() || (exchange.type === "fanout" ? "all" : "no key"),
      kind: "",
    })),
  ];
  // An exchange of AMQP has a page only if it delays, and so has pending messages.
  const page = declared ? declared.topic : exchange.name;
  const title = (
    <>
      {visible(exchange.name)}
      <small>
        {exchange.type} exchange{declared && declared.vhost !== "/" && ` in ${visible(declared.vhost)}`}
      </small>
    </>
  );
  return (
    <div className="card routes" role="group" aria-label={`Exchange ${exchange.name}`} tabIndex={0}>
      {page ? (
        <Link className="box source" href={`/exchanges/${page}`}>
          {title}
        </Link>
      ) : (
        <div className="box source">{title}</div>
      )}
      {routes.length === 0 && <p className="muted">no bindings</p>}
      <ul aria-label={`Bindings of ${exchange.name}`}>
        {routes.map(({ target, href, label, kind }) => (
          <li key={href + label} className={kind}>
            <span className="wire">
              <code>{visible(label)}</code>
            </span>
            <Link className="box" href={href}>
              {visible(target)}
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
      title={query.data?.data?.exchange.name ?? name}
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
