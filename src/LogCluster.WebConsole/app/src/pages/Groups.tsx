import { Link } from "wouter";
import { groupPath } from "../address";
import { type Schemas, api, useLive } from "../api";
import { visible } from "../bytes";
import { asCount, asDuration, asWords } from "../format";
import { Table } from "../parts/Table";
import { Filter, useMatcher } from "../parts/inputs";
import { Badge, Live, Page, type Tone } from "../parts/layout";

export const toneOf = ({ isProblem, condition }: Schemas["GroupRow"]): Tone =>
  condition === "Held" ? "warn" : isProblem ? "bad" : condition === "Healthy" ? "good" : "plain";
export const kindOf = (group: Schemas["GroupRow"]) => (group.type === "share" ? "queue" : group.type);

export function Groups() {
  return (
    <Page title="Groups and queues">
      <div className="card">
        <GroupList />
      </div>
    </Page>
  );
}

export function GroupList({ topic }: { topic?: string }) {
  const matches = useMatcher();
  const query = useLive(["groups"], () => api.GET("/api/groups"));
  return (
    <>
      <div className="toolbar">
        <Filter label="Search groups" />
      </div>
      <Live query={query}>
        {(groups) => (
          <Table
            label="Groups"
            keyOf={(group) => group.name}
            empty={query.data?.missing ? "No groups on the brokers that respond." : "No groups. A group appears when a consumer joins it."}
            rows={groups.filter((group) => matches(group.name) && (!topic || group.topics.includes(topic)))}
            columns={[
              ["Name", (group) => <Link href={groupPath(group.name)}>{visible(group.name)}</Link>, "prose"],
              ["Verdict", (group) => <Badge tone={toneOf(group)}>{asWords(group.condition)}</Badge>],
              ["Lag", (group) => asCount(group.lag), "number"],
              ["Behind by", (group) => asDuration(group.lagSeconds), "number"],
              ["Members", (group) => group.members, "number"],
              ["Kind", (group) => kindOf(group)],
              ["Topics", (group) => group.topics.join(", "), "prose"],
            ]}
          />
        )}
      </Live>
    </>
  );
}
