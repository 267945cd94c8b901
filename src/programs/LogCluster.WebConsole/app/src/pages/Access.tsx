import { useState } from "react";
import { useParameter } from "../address";
import { type Schemas, api, useLive } from "../api";
import { asCount, asWords } from "../format";
import { onCluster } from "../permissions";
import { AmqpResources, isAboutUsers, tabsOf, useAmqpKinds } from "./AmqpResources";
import { Users } from "./Users";
import { Table } from "../parts/Table";
import { Opener } from "../parts/dialogs";
import { Field, type Fields, Select, Tabs } from "../parts/inputs";
import { Badge, Live, Notice, Page } from "../parts/layout";
import { Planned, PlannedForm } from "../parts/plans";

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

const matchOf = ({ pattern, name }: Acl) => (pattern === "Prefixed" ? "Prefix" : name === "*" ? "All" : "Exact");

export function Access() {
  const tab = useParameter("tab", "users");
  const kinds = useAmqpKinds().data?.data?.filter((kind) => isAboutUsers(kind) && kind.id !== "users") ?? [];
  const shown = kinds.find((kind) => kind.id === tab);
  return (
    <Page title="Access">
      <Tabs label="Access views" options={{ users: "Users", ...tabsOf(kinds), acls: "ACLs", quotas: "Quotas" }} value={tab} />
      <div className="card">
        {tab === "users" && <Users />}
        {shown && <AmqpResources key={tab} kind={shown} />}
        {tab === "acls" && <Acls />}
        {tab === "quotas" && <Quotas />}
      </div>
    </Page>
  );
}

function Acls() {
  const query = useLive(["acls"], () => api.GET("/api/acls"));
  // A query without data forgets its error during each refresh, so the page remembers this one.
  const [isOff, setOff] = useState(false);
  if (!isOff && query.error?.message.includes("SECURITY_DISABLED")) setOff(true);
  if (isOff && !query.data)
    return <p className="empty">Authorization is disabled. To enable ACLs, set authorizer.class.name on the nodes.</p>;
  const deletion = (acl: Acl) => (
    <Opener label="Delete" title="Delete an ACL" kind="danger" requires={[onCluster("Alter")]}>
      <Planned
        verb="Delete ACL"
        confirm={acl.principal}
        inputs={[acl]}
        plan={(signal) => api.POST("/api/acls/deletion-preview", { body: acl, signal })}
        apply={() => api.POST("/api/acls/deletions", { body: acl })}
      >
        <Notice tone="warn">This takes effect immediately, including for open connections.</Notice>
      </Planned>
    </Opener>
  );
  return (
    <Live query={query}>
      {(acls) => (
        <Table
          label="ACLs"
          search="Search ACLs"
          actions={
            <Opener label="Add ACL" kind="primary" requires={[onCluster("Alter")]}>
              <AddAcl />
            </Opener>
          }
          rows={acls}
          keyOf={(acl) => JSON.stringify(acl)}
          empty="No ACLs."
          columns={[
            ["Principal", (acl) => <b>{acl.principal}</b>],
            ["Permission", (acl) => <Badge tone={acl.permission === "Allow" ? "good" : "bad"}>{acl.permission}</Badge>],
            ["Operation", (acl) => asWords(acl.operation)],
            ["Resource", (acl) => acl.resources, "code"],
            ["Match", matchOf],
            ["Host", (acl) => acl.host],
            ["Change", deletion, "action"],
          ]}
        />
      )}
    </Live>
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
    <PlannedForm
      verb="Add"
      plan={(field, signal) => api.POST("/api/acls/preview", { body: aclOf(field), signal })}
      apply={(field) => api.POST("/api/acls", { body: aclOf(field) })}
    >
      <Field label="User" name="user" required hint="The name, without User:. * matches all users." />
      <div className="pair">
        <Select label="Permission" name="permission" options={["Allow", "Deny"]} />
        <Select label="Operation" name="operation" options={operations} />
        <Select label="Resource" name="type" options={["Topic", "Group", "TransactionalId", "Cluster"]} />
        <Select label="Match" name="pattern" options={{ Literal: "Exact", Prefixed: "Prefix" }} />
        <Field label="Name" name="name" />
        <Field label="Host" name="host" defaultValue="*" required />
      </div>
    </PlannedForm>
  );
}

function Quotas() {
  const query = useLive(["quotas"], () => api.GET("/api/quotas"));
  const shown = (name: string | null) => (name === "" ? "*" : name);
  const removal = (quota: Schemas["QuotaRow"]) => (
    <Opener label="Remove" title="Remove a quota" requires={[onCluster("AlterConfigs")]}>
      <Planned
        verb="Remove"
        inputs={[quota]}
        plan={(signal) => api.POST("/api/quotas/preview", { body: { ...quota, rate: null }, signal })}
        apply={() => api.POST("/api/quotas", { body: { ...quota, rate: null } })}
      >
        <p>The default quota then applies, if there is one.</p>
      </Planned>
    </Opener>
  );
  return (
    <Live query={query}>
      {(quotas) => (
        <Table
          label="Quotas"
          search="Search quotas"
          actions={<SetQuota />}
          rows={quotas}
          keyOf={(quota) => JSON.stringify(quota)}
          empty="No quotas."
          columns={[
            ["User", (quota) => <b>{shown(quota.user)}</b>],
            ["Client id", (quota) => shown(quota.clientId)],
            ["Address", (quota) => shown(quota.ip)],
            ["Quota", (quota) => quotaKeys[quota.key] ?? quota.key],
            ["Limit", (quota) => quota.rate, asCount],
            ["Change", removal, "action"],
          ]}
        />
      )}
    </Live>
  );
}

export function SetQuota({ user, client }: { user?: string; client?: string }) {
  const nameOf = (text: string) => (text === "*" ? "" : text || null);
  const quotaOf = (field: Fields) => ({
    user: nameOf(field("user")),
    clientId: nameOf(field("client")),
    ip: nameOf(field("ip")),
    key: field("key"),
    rate: Number(field("rate")),
  });
  return (
    <Opener label="Set quota" kind={user ? undefined : "primary"} requires={[onCluster("AlterConfigs")]}>
      <PlannedForm
        verb="Save"
        plan={(field, signal) => api.POST("/api/quotas/preview", { body: quotaOf(field), signal })}
        apply={(field) => api.POST("/api/quotas", { body: quotaOf(field) })}
      >
        <p className="muted">
          Specify a user, a client id or both. For a connection quota, specify an IP address. * sets the default quota.
        </p>
        <div className="pair">
          <Field label="User" name="user" defaultValue={user} />
          <Field label="Client id" name="client" defaultValue={client} />
          <Select label="Quota" name="key" options={quotaKeys} />
          <Field label="Limit per broker" name="rate" type="number" min={0} step="any" required />
          <Field label="Address" name="ip" />
        </div>
      </PlannedForm>
    </Opener>
  );
}
