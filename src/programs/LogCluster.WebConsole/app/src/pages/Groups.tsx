import { Link } from "wouter";
import { groupPath, queuePath } from "../address";
import { type Schemas, api, useLive } from "../api";
import { visible } from "../bytes";
import { asCount, asDuration, asStatus } from "../format";
import { toneOf } from "./Queues";
import { useQueueNames } from "./queueNames";
import { Table } from "../parts/Table";
import { Badge, Live, Page } from "../parts/layout";

export const kindOf = (group: Schemas["GroupRow"]) => (group.type === "share" ? "queue" : group.type);

export function Groups() {
  return (
    <Page title="Groups" actions={<Link href="/queues">See Queues for share groups</Link>}>
      <div className="card">
        <GroupList />
      </div>
    </Page>
  );
}

/** The page of a topic also lists the queues that read it. */
export function GroupList({ topic }: { topic?: string }) {
  const query = useLive(["groups"], () => api.GET("/api/groups"));
  const { ofGroup } = useQueueNames();
  const linkTo = ({ name, type }: Schemas["GroupRow"]) => {
    const queue = ofGroup(name) ?? { name, vhost: "" };
    return <Link href={type === "share" ? queuePath(queue) : groupPath(name)}>{visible(queue.name)}</Link>;
  };
  return (
    <Live query={query}>
      {(groups) => (
        <Table
          label="Groups"
          search="Search groups"
          keyOf={(group) => group.name}
          empty={query.data?.missing ? "No groups on the brokers that respond." : "No groups. A group appears when a consumer joins it."}
          rows={groups.filter((group) => (topic ? group.topics.includes(topic) : group.type !== "share"))}
          columns={[
            ["Name", linkTo, "prose"],
            ["Status", (group) => <Badge tone={toneOf(group)}>{asStatus(group.condition)}</Badge>],
            ["Lag", (group) => group.lag, asCount],
            ["Behind by", (group) => group.lagSeconds, asDuration],
            ["Members", (group) => (ofGroup(group.name) ? "–" : group.members), "number"],
            ["Kind", (group) => kindOf(group)],
            ["Topics", (group) => group.topics.join(", "), "prose"],
          ]}
        />
      )}
    </Live>
  );
}
