import { api, useLive } from "../api";
import { asCount, asDuration, asSize, asWords, sumOf } from "../format";
import { Table } from "../parts/Table";
import { Badge, Card, Figures, Live, Notice, Page, WithCommand } from "../parts/layout";

/** Shows the report of logctl standby status. */
export function Standby() {
  const query = useLive(["standby"], () => api.GET("/api/standby"));
  return (
    <Page title="Standby">
      <Live query={query}>
        {({ role, isReady, pointAgeSeconds, sentences, topics }) => (
          <>
            <Notice tone={role === "None" ? "plain" : isReady ? "good" : "warn"}>
              <h2>{role === "Following" ? `${isReady ? "Ready" : "Not ready"} for a failover` : role === "None" ? "Primary" : role}</h2>
              {sentences.map((text, index) => (
                <p key={index}>
                  <WithCommand text={text} />
                </p>
              ))}
            </Notice>
            {topics.length > 0 && (
              <>
                <Figures
                  of={{
                    "Sync point age": asDuration(pointAgeSeconds),
                    "Lag (offsets)": asCount(sumOf(topics, (topic) => topic.lag)),
                    Size: asSize(sumOf(topics, (topic) => topic.bytes)),
                  }}
                />
                <Card title="Copies">
                  <Table
                    label="Copies"
                    search="Search copies"
                    rows={topics.toSorted((a, b) => Number(!a.problem) - Number(!b.problem))}
                    keyOf={(topic) => topic.name}
                    columns={[
                      ["Topic", (topic) => topic.name, "prose"],
                      ["State", (topic) => <Badge tone={topic.problem ? "bad" : "good"}>{asWords(topic.state)}</Badge>],
                      ["Lag", (topic) => topic.lag, asCount],
                      ["Size", (topic) => topic.bytes, asSize],
                      ["Problem", (topic) => <WithCommand text={topic.problem} />, "prose", (topic) => topic.problem],
                    ]}
                  />
                </Card>
              </>
            )}
          </>
        )}
      </Live>
    </Page>
  );
}
