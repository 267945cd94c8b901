import { setParameters, useParameter } from "../address";
import { type Schemas, api, slowRefreshMs, useLive } from "../api";
import { visible } from "../bytes";
import { type Column, Table } from "../parts/Table";
import { Change, Opener } from "../parts/dialogs";
import { Field, type Fields, Filter, Select, useMatcher } from "../parts/inputs";
import { Card, Live, Page } from "../parts/layout";
import { Planned } from "../parts/plans";

type Kind = Schemas["AmqpKind"];
type Values = Record<string, string>;

export const useAmqpKinds = () => useLive(["amqp"], () => api.GET("/api/amqp"), slowRefreshMs);

const useResources = (kind: string) =>
  useLive(["amqp", kind], () => api.GET("/api/amqp/{kind}", { params: { path: { kind } } }), slowRefreshMs);

const useHostNames = () => useResources("vhosts").data?.data?.map((host) => host.name!) ?? [];

/** Every virtual host has these exchanges, and no user can change them. */
const isBuiltIn = (kind: Kind, values: Values) => kind.id === "exchanges" && values.name!.startsWith("amq.");

export function VirtualHosts() {
  const hosts = useHostNames();
  const actions = (
    <>
      <select
        aria-label="Show virtual host"
        value={useParameter("vhost")}
        onChange={(event) => setParameters({ vhost: event.target.value })}
      >
        <option value="">All virtual hosts</option>
        {hosts.map((host) => (
          <option key={host} value={host}>
            {visible(host)}
          </option>
        ))}
      </select>
      <Filter label="Search names" />
    </>
  );
  return (
    <Page title="Virtual hosts" actions={actions}>
      <Live query={useAmqpKinds()}>
        {(kinds) =>
          kinds.length === 0 ? (
            <p className="card empty">AMQP is not enabled. To enable it, set amqp.listeners.</p>
          ) : (
            kinds.map((kind) => <Resources key={kind.id} kind={kind} />)
          )
        }
      </Live>
    </Page>
  );
}

function Resources({ kind }: { kind: Kind }) {
  const matches = useMatcher();
  const host = useParameter("vhost");
  const title = kind.plural[0]!.toUpperCase() + kind.plural.slice(1);
  const keyOf = (values: Values) => JSON.stringify(kind.fields.filter((field) => field.isKey).map((field) => values[field.name]));
  const isShown = (values: Values) => !isBuiltIn(kind, values) && matches(keyOf(values)) && (!host || (values.vhost ?? host) === host);
  const columns = kind.fields
    .filter((field) => field.type !== "Password")
    .map(({ name, label, type }): Column<Values> => [
      label,
      (values) => visible(values[name]!) || "–",
      type === "Pattern" || type === "Table" ? "code" : undefined,
    ]);
  const actionsOf = (values: Values) => (
    <>
      {kind.id !== "exchanges" && (
        <Opener label="Edit" title={`Edit ${kind.singular}`}>
          <Form kind={kind} former={values} />
        </Opener>
      )}
      <Opener label="Delete" title={`Delete ${kind.singular}`} kind="danger">
        <Deletion kind={kind} values={values} />
      </Opener>
    </>
  );
  return (
    <Card
      title={title}
      actions={
        <Opener label={`Add ${kind.singular}`}>
          <Form kind={kind} />
        </Opener>
      }
    >
      <Live query={useResources(kind.id)}>
        {(rows) => (
          <Table
            label={title}
            rows={rows.filter(isShown)}
            keyOf={keyOf}
            empty={`No ${kind.plural}.`}
            columns={[...columns, ["Change", actionsOf, "action"]]}
          />
        )}
      </Live>
    </Card>
  );
}

function Form({ kind, former }: { kind: Kind; former?: Values }) {
  const hosts = useHostNames();
  const vhost = useParameter("vhost") || "/";
  const initial: Values = former ?? { vhost };
  const valuesOf = (field: Fields) => Object.fromEntries(kind.fields.map(({ name }) => [name, field(name)]));
  return (
    <Change
      verb="Save"
      send={(field) => api.POST("/api/amqp/{kind}", { params: { path: { kind: kind.id } }, body: { values: valuesOf(field), former } })}
    >
      {kind.fields.map(({ name, label, help, type, default: usual, isKey, choices }) => {
        const input = { name, label, defaultValue: initial[name] ?? usual ?? "" };
        const options = name === "vhost" ? hosts : choices;
        if (former && isKey && kind.id !== "bindings") return <Field key={name} {...input} readOnly />;
        if (options) return <Select key={name} {...input} options={options} />;
        if (type === "Password")
          return <Field key={name} {...input} type="password" autoComplete="new-password" required={!former} hint={former && help} />;
        return <Field key={name} {...input} required={usual === null} hint={isKey && usual === null ? undefined : help} />;
      })}
    </Change>
  );
}

function Deletion({ kind, values }: { kind: Kind; values: Values }) {
  const request = { params: { path: { kind: kind.id } }, body: { values } };
  return (
    <Planned
      verb={`Delete ${kind.singular}`}
      confirm={values.name ?? values.user ?? values.destination}
      inputs={[request]}
      plan={(signal) => api.POST("/api/amqp/{kind}/deletion-preview", { ...request, signal })}
      apply={() => api.POST("/api/amqp/{kind}/deletions", request)}
    />
  );
}
