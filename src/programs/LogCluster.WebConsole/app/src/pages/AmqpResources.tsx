import { setParameters, useParameter } from "../address";
import { type Schemas, api, slowRefreshMs, useLive } from "../api";
import { visible } from "../bytes";
import { asAdministrator, asPolicymaker, inVirtualHost, onExchange, onQueue } from "../permissions";
import { Table } from "../parts/Table";
import { type Column } from "../parts/columns";
import { Opener } from "../parts/dialogs";
import { Field, type Fields, Select } from "../parts/inputs";
import { Live } from "../parts/layout";
import { Planned, PlannedForm } from "../parts/plans";

type Kind = Schemas["AmqpKind"];
type Values = Record<string, string>;

export const useAmqpKinds = () => useLive(["amqp"], () => api.GET("/api/amqp"), slowRefreshMs);

export const useResources = (kind: string, enabled = true) =>
  useLive(["amqp", kind], () => api.GET("/api/amqp/{kind}", { params: { path: { kind } } }), slowRefreshMs, enabled);

const useHostNames = () => useResources("vhosts").data?.data?.map((host) => host.name!) ?? [];

/** Every virtual host has these exchanges, and no user can change them. */
const isBuiltIn = (kind: Kind, values: Values) => kind.id === "exchanges" && values.name!.startsWith("amq.");

const titleOf = (kind: Kind) => kind.plural[0]!.toUpperCase() + kind.plural.slice(1);
export const tabsOf = (kinds: Kind[]) => Object.fromEntries(kinds.map((kind) => [kind.id, titleOf(kind)]));

/** These kinds are on the Access page, and the others on the Virtual hosts page. */
export const isAboutUsers = (kind: Kind) => ["users", "permissions", "topic-permissions"].includes(kind.id);

/** Returns the permissions to change a resource, or to add one if there are no values. */
function permissionsFor(kind: Kind, vhost: string, values?: Values) {
  switch (kind.id) {
    case "exchanges":
      return [values ? onExchange("Delete", { name: values.name!, vhost }) : inVirtualHost("Create", vhost)];
    case "bindings":
      return values
        ? [
            onExchange("Read", { name: values.source!, vhost }),
            (values.destination_type === "queue" ? onQueue : onExchange)("Alter", { name: values.destination!, vhost }),
          ]
        : [inVirtualHost("Read", vhost), inVirtualHost("Write", vhost)];
    case "policies":
      return [asPolicymaker(vhost)];
    default:
      return [asAdministrator(isAboutUsers(kind) ? "Alter" : "AlterConfigs")];
  }
}

function HostFilter() {
  const hosts = useHostNames();
  return (
    <select
      aria-label="Show virtual host"
      value={useParameter("vhost")}
      onChange={(event) => setParameters({ vhost: event.target.value, page: "" })}
    >
      <option value="">All virtual hosts</option>
      {hosts.map((host) => (
        <option key={host} value={host}>
          {visible(host)}
        </option>
      ))}
    </select>
  );
}

export function AmqpResources({ kind }: { kind: Kind }) {
  const host = useParameter("vhost");
  const keyOf = (values: Values) => JSON.stringify(kind.fields.filter((field) => field.isKey).map((field) => values[field.name]));
  const isShown = (values: Values) => !isBuiltIn(kind, values) && (!host || (values.vhost ?? host) === host);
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
        <Opener label="Edit" title={`Edit ${kind.singular}`} requires={permissionsFor(kind, values.vhost ?? "", values)}>
          <AmqpForm kind={kind} former={values} />
        </Opener>
      )}
      <Opener label="Delete" title={`Delete ${kind.singular}`} kind="danger" requires={permissionsFor(kind, values.vhost ?? "", values)}>
        <AmqpDeletion kind={kind} values={values} />
      </Opener>
    </>
  );
  const actions = (
    <>
      {kind.id !== "vhosts" && <HostFilter />}
      <Opener label={`Add ${kind.singular}`} kind="primary" requires={permissionsFor(kind, host)}>
        <AmqpForm kind={kind} />
      </Opener>
    </>
  );
  return (
    <Live query={useResources(kind.id)}>
      {(rows) => (
        <Table
          label={titleOf(kind)}
          search={`Search ${kind.plural}`}
          actions={actions}
          rows={rows.filter(isShown)}
          keyOf={keyOf}
          empty={`No ${kind.plural}.`}
          columns={[...columns, ["Change", actionsOf, "action"]]}
        />
      )}
    </Live>
  );
}

export function AmqpForm({ kind, former }: { kind: Kind; former?: Values }) {
  const hosts = useHostNames();
  const vhost = useParameter("vhost") || "/";
  const initial: Values = former ?? { vhost };
  const params = { path: { kind: kind.id } };
  const bodyOf = (field: Fields) => ({ values: Object.fromEntries(kind.fields.map(({ name }) => [name, field(name)])), former });
  const withoutPassword = (field: Fields) => bodyOf((name) => (name === "password" ? "" : field(name)));
  return (
    // The preview must include the virtual host, whose options may arrive later.
    <PlannedForm
      key={Number(kind.fields[0]!.name === "vhost" && hosts.length > 0)}
      verb="Save"
      confirmIfWarned={(field) => field("name") || field("destination")}
      plan={(field, signal) => api.POST("/api/amqp/{kind}/preview", { params, body: withoutPassword(field), signal })}
      apply={(field, preview) =>
        api.POST("/api/amqp/{kind}", { params: { ...params, query: { count: preview?.removal?.count ?? 0 } }, body: bodyOf(field) })
      }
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
    </PlannedForm>
  );
}

export function AmqpDeletion({ kind, values }: { kind: Kind; values: Values }) {
  const request = { params: { path: { kind: kind.id } }, body: { values } };
  return (
    <Planned
      verb={`Delete ${kind.singular}`}
      confirm={values.name ?? values.user ?? values.destination}
      inputs={[request]}
      plan={(signal) => api.POST("/api/amqp/{kind}/deletion-preview", { ...request, signal })}
      apply={({ removal }) =>
        api.POST("/api/amqp/{kind}/deletions", { ...request, params: { ...request.params, query: { count: removal?.count } } })
      }
    />
  );
}
