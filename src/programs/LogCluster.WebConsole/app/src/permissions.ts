import { useQueries } from "@tanstack/react-query";
import { type Schemas, api, bodyOf, slowRefreshMs } from "./api";
import { asWords } from "./format";

type Operation = Schemas["AclOperation"];
type Check = { scope: Schemas["PermissionScope"]; operation: Operation; name?: string; vhost?: string };

/** A permission that an action requires. Any one of its checks suffices. */
export type Permission = { text: string; checks: Check[] };

const permission = (text: string, ...checks: Check[]): Permission => ({ text, checks });
const aclName = (operation: Operation) => asWords(operation).replace(" ", "_").toUpperCase();

/** Without a name, the user chooses the resource in the form, so a permission on any resource suffices. */
const acl = (scope: Check["scope"], noun: string) => (operation: Operation, name?: string) =>
  permission(`${aclName(operation)} permission on ${name ? `the ${noun} ${name}` : `a ${noun}`}`, { scope, operation, name });

const amqpNames = { Read: "read", Write: "write", Alter: "write", Create: "configure", Delete: "configure" };
const amqp =
  (scope: "Queue" | "Exchange") =>
  (operation: keyof typeof amqpNames, { name, vhost }: { name: string; vhost: string }) => {
    const subject = scope === "Queue" && operation === "Write" ? "the default exchange" : `this ${scope.toLowerCase()}`;
    return permission(`${amqpNames[operation]} permission on ${subject}`, { scope, operation, name, vhost });
  };

export const onTopic = acl("Topic", "topic");
export const onSubject = acl("Subject", "topic of the subject");
export const onGroup = acl("Group", "group");
export const onTransaction = acl("TransactionalId", "transactional id");
export const onCluster = (operation: Operation) =>
  permission(`${aclName(operation)} permission on the cluster`, { scope: "Cluster", operation });
export const onQueue = amqp("Queue");
export const onExchange = amqp("Exchange");
export const inVirtualHost = (operation: keyof typeof amqpNames, name?: string) =>
  permission(`${amqpNames[operation]} permission in ${name ? "this" : "a"} virtual host`, { scope: "VirtualHost", operation, name });
export const asPolicymaker = (name?: string) =>
  permission("the policymaker tag in the virtual host, or ALTER_CONFIGS permission on the cluster", {
    scope: "VirtualHost",
    operation: "AlterConfigs",
    name,
  });
export const asAdministrator = (operation: Operation) =>
  permission(`the administrator tag, or ${onCluster(operation).text}`, { scope: "Management", operation });
export const onConnectionsOf = (name: string) =>
  permission(asAdministrator("Alter").text, { scope: "Connections", operation: "Alter", name });
export const either = (first: Permission, second: Permission) =>
  permission(`${first.text}, or ${second.text}`, ...first.checks, ...second.checks);

/** Explains which of these permissions the user lacks. An unknown permission counts as granted, because the cluster enforces it. */
export function useDenial(required: Permission[]) {
  const checks = required.flatMap((one) => one.checks);
  const results = useQueries({
    queries: checks.map(({ scope, name, vhost }) => ({
      queryKey: ["permissions", scope, name, vhost],
      queryFn: () => bodyOf(api.GET("/api/permissions", { params: { query: { scope, name, vhost } } })),
      staleTime: slowRefreshMs,
    })),
  });
  const isDenied = (check: Check) => results[checks.indexOf(check)]?.data?.allowed?.includes(check.operation) === false;
  const missing = required.filter((one) => one.checks.every(isDenied));
  return missing.length > 0 ? `This action requires ${missing.map((one) => one.text).join(" and ")}.` : undefined;
}
