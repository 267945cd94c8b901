import { useState } from "react";
import { type Schemas, api, useLive } from "../api";
import { asCount, asWords } from "../format";
import { Table } from "../parts/Table";
import { Change, Opener } from "../parts/dialogs";
import { Field, type Fields, Filter, Select, useMatcher } from "../parts/inputs";
import { Badge, Card, Live, Notice, Page } from "../parts/layout";
import { Planned } from "../parts/plans";

type Acl = Schemas["Acl"];

const operations: Acl["operation"][] = [
  "Read",
  "Write",
  "Describe",
  "Create",
  "Delete",
  "Alter",
  "DescribeConfigs",
  "AlterConfigs",
  "ClusterAction",
  "All",
];
const quotaKeys: Record<string, string> = {
  producer_byte_rate: "Produced bytes/s",
  consumer_byte_rate: "Consumed bytes/s",
  request_percentage: "Request time (% of a thread)",
  controller_mutation_rate: "Partition changes/s",
  connection_creation_rate: "Connections/s",
  partition_limit: "Tenant partitions (cluster-wide)",
  group_limit: "Tenant groups",
  offset_limit: "Tenant committed offsets",
  producer_limit: "Tenant producers",
  transactional_id_limit: "Tenant transactional ids",
};

const ruleOf = ({ permission, operation, type, name, pattern, host }: Acl) =>
  `${permission} ${operation} on ${type} ${name}${pattern === "Prefixed" ? "*" : ""} from ${host === "*" ? "any host" : host}`;

export function Access() {
  return (
    <Page title="Access" actions={<Filter label="Search for a user" />}>
      <Users />
      <Acls />
      <Quotas />
    </Page>
  );
}

function Users() {
  const matches = useMatcher();
  const query = useLive(["users"], () => api.GET("/api/users"));
  const actionsOf = ({ name }: Schemas["UserRow"]) => (
    <>
      <SetPassword label="Set password" user={name} />
      <Opener label="Delete" title={`Delete ${name}`} kind="danger">
        <Planned
          verb="Delete user"
          confirm={name}
          inputs={[name]}
          plan={(signal) => api.GET("/api/users/deletion", { params: { query: { name } }, signal })}
          apply={() => api.DELETE("/api/users", { params: { query: { name } } })}
        />
      </Opener>
    </>
  );
  return (
    <Card title="Users" actions={<SetPassword label="Add user" />}>
      <Live query={query}>
        {(users) => (
          <Table
            label="Users"
            rows={users.filter((user) => matches(user.name))}
            keyOf={(user) => user.name}
            empty="No SCRAM users."
            columns={[
              ["Name", (user) => <b>{user.name}</b>],
              ["Mechanisms", (user) => user.mechanisms.join(", ")],
              ["Change", actionsOf, "action"],
            ]}
          />
        )}
      </Live>
    </Card>
  );
}

function SetPassword({ label, user }: { label: string; user?: string }) {
  const params = { query: { isNew: user === undefined } };
  return (
    <Opener label={label}>
      <Change
        verb="Save"
        preview={(field) => ({ subject: `User ${field("user")}`, now: user ? "the old password" : null, after: "this password" })}
        send={(field) => api.POST("/api/users", { params, body: { user: field("user"), password: field("password") } })}
      >
        <Field label="Name" name="user" defaultValue={user} readOnly={user !== undefined} required />
        <Field label="Password" name="password" type="password" autoComplete="new-password" required />
      </Change>
    </Opener>
  );
}

function Acls() {
  const matches = useMatcher();
  const query = useLive(["acls"], () => api.GET("/api/acls"));
  // A query without data forgets its error during each refresh, so the page remembers this one.
  const [isOff, setOff] = useState(false);
  if (!isOff && query.error?.message.includes("SECURITY_DISABLED")) setOff(true);
  if (isOff && !query.data)
    return (
      <Card title="ACLs">
        <p className="empty">Authorization is disabled. To enable ACLs, set authorizer.class.name on the nodes.</p>
      </Card>
    );
  const deletion = (acl: Acl) => (
    <Opener label="Delete" title="Delete an ACL" kind="danger">
      <Change
        verb="Delete ACL"
        preview={() => ({ subject: `ACL of ${acl.principal}`, now: ruleOf(acl), after: null })}
        confirm={acl.principal}
        send={() => api.POST("/api/acls/deletions", { body: acl })}
      >
        <Notice tone="warn">This takes effect immediately, including for open connections.</Notice>
      </Change>
    </Opener>
  );
  return (
    <Card
      title="ACLs"
      actions={
        <Opener label="Add ACL">
          <AddAcl />
        </Opener>
      }
    >
      <Live query={query}>
        {(acls) => (
          <Table
            label="ACLs"
            rows={acls.filter((acl) => matches(acl.principal))}
            keyOf={(acl) => JSON.stringify(acl)}
            empty="No ACLs."
            columns={[
              ["Principal", (acl) => <b>{acl.principal}</b>],
              ["Permission", (acl) => <Badge tone={acl.permission === "Allow" ? "good" : "bad"}>{acl.permission}</Badge>],
              ["Operation", (acl) => asWords(acl.operation)],
              ["Resource", (acl) => acl.resources, "code"],
              ["Host", (acl) => acl.host],
              ["Change", deletion, "action"],
            ]}
          />
        )}
      </Live>
    </Card>
  );
}

export function AddAcl() {
  const aclOf = (field: Fields) =>
    ({
      principal: `User:${field("user")}`,
      permission: field("permission"),
      operation: field("operation"),
      type: field("type"),
      name: field("type") === "Cluster" ? "kafka-cluster" : field("name"),
      pattern: field("pattern"),
      host: field("host"),
    }) as Acl;
  return (
    <Change
      verb="Add"
      preview={(field) => ({ subject: `ACL of ${aclOf(field).principal}`, now: null, after: ruleOf(aclOf(field)) })}
      send={(field) => api.POST("/api/acls", { body: aclOf(field) })}
    >
      <Field label="User" name="user" required hint="* matches all users." />
      <div className="pair">
        <Select label="Permission" name="permission" options={["Allow", "Deny"]} />
        <Select label="Operation" name="operation" options={operations} />
        <Select label="Resource" name="type" options={["Topic", "Group", "TransactionalId", "Cluster"]} />
        <Select label="Match" name="pattern" options={{ Literal: "Exact", Prefixed: "Prefix" }} />
        <Field label="Name" name="name" />
        <Field label="Host" name="host" defaultValue="*" required />
      </div>
    </Change>
  );
}

function Quotas() {
  const matches = useMatcher();
  const query = useLive(["quotas"], () => api.GET("/api/quotas"));
  const shown = (name: string | null) => (name === "" ? "*" : name);
  const removal = (quota: Schemas["QuotaRow"]) => (
    <Opener label="Remove" title="Remove a quota">
      <Change
        verb="Remove"
        preview={() => ({ subject: quotaKeys[quota.key] ?? quota.key, now: asCount(quota.rate), after: null })}
        send={() => api.POST("/api/quotas", { body: { ...quota, rate: null } })}
      >
        <p>The default quota then applies, if there is one.</p>
      </Change>
    </Opener>
  );
  return (
    <Card title="Quotas" actions={<SetQuota quotas={query.data?.data ?? []} />}>
      <Live query={query}>
        {(quotas) => (
          <Table
            label="Quotas"
            rows={quotas.filter((quota) => matches(quota.user ?? ""))}
            keyOf={(quota) => JSON.stringify(quota)}
            empty="No quotas."
            columns={[
              ["User", (quota) => <b>{shown(quota.user)}</b>],
              ["Client id", (quota) => shown(quota.clientId)],
              ["Address", (quota) => shown(quota.ip)],
              ["Quota", (quota) => quotaKeys[quota.key] ?? quota.key],
              ["Limit", (quota) => asCount(quota.rate), "number"],
              ["Change", removal, "action"],
            ]}
          />
        )}
      </Live>
    </Card>
  );
}

function SetQuota({ quotas }: { quotas: Schemas["QuotaRow"][] }) {
  const nameOf = (text: string) => (text === "*" ? "" : text || null);
  const quotaOf = (field: Fields) => ({
    user: nameOf(field("user")),
    clientId: nameOf(field("client")),
    ip: nameOf(field("ip")),
    key: field("key"),
    rate: Number(field("rate")),
  });
  const differenceOf = ({ user, clientId, ip, key, rate }: Schemas["QuotaRow"]) => ({
    subject: quotaKeys[key]!,
    now: asCount(quotas.find((old) => old.user === user && old.clientId === clientId && old.ip === ip && old.key === key)?.rate),
    after: asCount(rate),
  });
  return (
    <Opener label="Set quota">
      <Change
        verb="Save"
        preview={(field) => differenceOf(quotaOf(field))}
        send={(field) => api.POST("/api/quotas", { body: quotaOf(field) })}
      >
        <p className="muted">
          Specify a user, a client id or both. For a connection quota, specify an IP address. * sets the default quota.
        </p>
        <div className="pair">
          <Field label="User" name="user" />
          <Field label="Client id" name="client" />
          <Select label="Quota" name="key" options={quotaKeys} />
          <Field label="Limit per broker" name="rate" type="number" min={0} step="any" required />
          <Field label="Address" name="ip" />
        </div>
      </Change>
    </Opener>
  );
}
