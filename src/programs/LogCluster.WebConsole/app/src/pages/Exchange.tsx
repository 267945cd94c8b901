import { Link } from "wouter";
import { recordPath, topicPath, useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { visible } from "../bytes";
import { asCount, asRate, asTime } from "../format";
import { onExchange, onTopic } from "../permissions";
import { routesOf, useExchanges } from "./Exchanges";
import { Produce } from "./Produce";
import { messageOf } from "./QueueActions";
import { Remedies } from "./Remedies";
import { Chart, useSamples } from "../parts/Chart";
import { Table } from "../parts/Table";
import { Change, GuardedLink, Opener } from "../parts/dialogs";
import { Field, Filter, Lines } from "../parts/inputs";
import { Badge, Card, Figures, Live, Notice, Page } from "../parts/layout";
import { Planned } from "../parts/plans";

type Props = { exchange: Schemas["ExchangeRow"] };

export function AmqpExchange() {
  const [name, vhost] = [useParameter("name"), useParameter("vhost", "/")];
  return <ExchangePage name={name} matches={(one) => one.name === name && one.declared?.vhost === vhost} />;
}

/** Shows an exchange topic, or the delayed AMQP exchange that stores its messages in that topic. */
export function TopicExchange({ name }: { name: string }) {
  return <ExchangePage name={name} matches={(one) => topicOf(one) === name} />;
}

const topicOf = ({ name, declared }: Props["exchange"]) => (declared ? declared.topic : name);

function ExchangePage({ name, matches }: { name: string; matches: (exchange: Props["exchange"]) => boolean }) {
  const query = useExchanges();
  const exchange = query.data?.data?.find(matches);
  const topic = exchange && topicOf(exchange);
  const points = useSamples(exchange && { atMs: query.data!.atMs, in: exchange.inRate, out: exchange.outRate });
  const actions = exchange && (
    <>
      {topic && (
        <GuardedLink href={`${topicPath(topic)}?tab=settings&search=exchange`} requires={[onTopic("DescribeConfigs", topic)]}>
          Settings
        </GuardedLink>
      )}
      <Publish exchange={exchange} />
    </>
  );
  return (
    <Page title={exchange?.name ?? name} parent="Exchanges" actions={actions}>
      <Live query={query}>
        {() =>
          exchange ? (
            <>
              <Chart title="Messages/s" points={points} format={asRate} lines={{ in: (point) => point.in, out: (point) => point.out }} />
              <Routes exchange={exchange} />
              {topic && <Pending name={topic} />}
            </>
          ) : (
            <p className="card empty">There is no such exchange, or you lack permission to see it.</p>
          )
        }
      </Live>
    </Page>
  );
}

function Publish({ exchange: { name, declared } }: Props) {
  return (
    <Opener
      label="Publish"
      title={`Publish a test message to ${name}`}
      kind="primary"
      requires={[declared ? onExchange("Write", declared) : onTopic("Write", name)]}
    >
      {declared ? (
        <Change
          verb="Publish"
          send={(field) =>
            api.POST("/api/exchange/messages", {
              params: { query: { name, vhost: declared.vhost, routingKey: field("key") } },
              body: messageOf(field),
            })
          }
        >
          <p className="muted">The consumers of the matching queues receive this message like any other.</p>
          <Field label="Routing key" name="key" />
          <Lines label="Body" name="body" rows={6} />
          <Lines label="Headers" name="headers" placeholder="name=value" hint="One per line. Values are sent as strings." />
        </Change>
      ) : (
        <Produce topic={name} />
      )}
    </Opener>
  );
}

const drawnRoutesMax = 8;

/** Draws a few bindings, or lists many. The drawing is also a list for screen readers. */
function Routes({ exchange }: Props) {
  const routes = routesOf(exchange);
  const vhost = exchange.declared?.vhost ?? "/";
  const description = `${exchange.type} exchange${vhost === "/" ? "" : ` in ${visible(vhost)}`}`;
  if (routes.length > drawnRoutesMax)
    return (
      <Card title="Bindings" actions={<Badge>{description}</Badge>}>
        <Table
          label="Bindings"
          rows={routes}
          pageRows={10}
          columns={[
            ["Destination", (route) => <Link href={route.href}>{visible(route.target)}</Link>, "prose"],
            ["Routing key and arguments", (route) => visible(route.label), "code"],
          ]}
        />
      </Card>
    );
  return (
    <div className="card routes" role="group" aria-label={`Exchange ${exchange.name}`} tabIndex={0}>
      <div className="box source">
        {visible(exchange.name)}
        <small>{description}</small>
      </div>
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

function Pending({ name }: { name: string }) {
  const id = useParameter("search");
  const query = useLive(["exchange", name, id], () => api.GET("/api/exchanges/{name}", { params: { path: { name }, query: { id } } }));
  return (
    <Live query={query}>
      {({ status, waits }) => (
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
          <Card title="Next pending messages" actions={<Filter label="Find an exact id" />}>
            <Table
              label="Pending messages"
              rows={status.pending}
              hasOwnSearch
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
  );
}

function Cancel({ name, id }: { name: string; id: string }) {
  const params = { path: { name }, query: { id } };
  return (
    <Opener label="Cancel" title={`Cancel ${id}`} kind="danger" requires={[onTopic("Write", name)]}>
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
