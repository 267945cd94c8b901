import { useState } from "react";
import { type Schemas, api, useLive } from "../api";
import { visible } from "../bytes";
import { asAdministrator, onCluster } from "../permissions";
import { AmqpDeletion, AmqpForm, useAmqpKinds, useResources } from "./AmqpResources";
import { Table } from "../parts/Table";
import { type Column } from "../parts/columns";
import { Opener } from "../parts/dialogs";
import { Field, Toggles } from "../parts/inputs";
import { Failure, Live } from "../parts/layout";
import { Planned, PlannedForm } from "../parts/plans";

type User = { name: string; mechanisms?: string[]; amqp?: Record<string, string> };

const amqpColumns: Column<User>[] = [
  ["Tags", (user) => visible(user.amqp?.tags || "–")],
  ["Max connections", (user) => user.amqp?.["max-connections"] || "–", "number"],
  ["Max channels", (user) => user.amqp?.["max-channels"] || "–", "number"],
];

/** Lists SCRAM users and RabbitMQ users together. Most users are both, but the viewer may have permission for only one list. */
export function Users() {
  const kind = useAmqpKinds().data?.data?.find(({ id }) => id === "users");
  const scram = useLive(["users"], () => api.GET("/api/users"));
  const amqp = useResources("users", !!kind);
  const byName = new Map<string, User>(scram.data?.data?.map((user) => [user.name, user]));
  for (const values of amqp.data?.data ?? []) byName.set(values.name!, { ...byName.get(values.name!), name: values.name!, amqp: values });
  const users = [...byName.values()].toSorted((a, b) => a.name.localeCompare(b.name));
  // A cluster can serve AMQP without supporting RabbitMQ users. Tags prove that it supports them.
  const usesTags = users.some((user) => user.amqp?.tags);
  const actionsOf = ({ name, mechanisms, amqp: values }: User) => (
    <>
      {mechanisms && (
        <Opener label="Set password" requires={[onCluster("Alter")]}>
          <SetPassword user={name} />
        </Opener>
      )}
      {kind && values && (
        <Opener label="Edit" title={`Edit ${name}`} requires={[asAdministrator("Alter")]}>
          <AmqpForm kind={kind} former={values} />
        </Opener>
      )}
      <Opener label="Delete" title={`Delete ${name}`} kind="danger" requires={[asAdministrator("Alter")]}>
        {kind && values && (usesTags || !mechanisms) ? <AmqpDeletion kind={kind} values={values} /> : <ScramDeletion name={name} />}
      </Opener>
    </>
  );
  const addition = (
    <Opener label="Add user" kind="primary" requires={[asAdministrator("Alter")]}>
      {kind ? <AddUser kind={kind} initial={usesTags ? "amqp" : "scram"} /> : <SetPassword />}
    </Opener>
  );
  return (
    <Live<unknown> query={amqp.data && !scram.data ? amqp : scram}>
      {() => (
        <>
          {scram.data && <Failure error={amqp.error} />}
          <Table
            label="Users"
            search="Search users"
            actions={addition}
            rows={users}
            keyOf={(user) => user.name}
            empty="No users."
            columns={[
              ["Name", (user) => <b>{visible(user.name)}</b>],
              ...(kind ? amqpColumns : []),
              ["Mechanisms", (user) => user.mechanisms?.join(", ") ?? "–"],
              ["Change", actionsOf, "action"],
            ]}
          />
        </>
      )}
    </Live>
  );
}

function AddUser({ kind, initial }: { kind: Schemas["AmqpKind"]; initial: string }) {
  const [type, setType] = useState(initial);
  return (
    <div className="stack">
      <Toggles label="User type" options={{ scram: "Kafka user", amqp: "RabbitMQ user" }} value={type} onChange={setType} />
      {type === "amqp" ? <AmqpForm kind={kind} /> : <SetPassword />}
    </div>
  );
}

function ScramDeletion({ name }: { name: string }) {
  return (
    <Planned
      verb="Delete user"
      confirm={name}
      inputs={[name]}
      plan={(signal) => api.GET("/api/users/deletion", { params: { query: { name } }, signal })}
      apply={() => api.DELETE("/api/users", { params: { query: { name } } })}
    />
  );
}

function SetPassword({ user }: { user?: string }) {
  const isNew = user === undefined;
  return (
    <PlannedForm
      verb="Save"
      plan={(field, signal) => api.GET("/api/users/change", { params: { query: { name: field("user"), isNew } }, signal })}
      apply={(field) =>
        api.POST("/api/users", { params: { query: { isNew } }, body: { user: field("user"), password: field("password") } })
      }
    >
      <Field label="Name" name="user" defaultValue={user} readOnly={user !== undefined} required />
      <Field label="Password" name="password" type="password" autoComplete="new-password" required />
    </PlannedForm>
  );
}
