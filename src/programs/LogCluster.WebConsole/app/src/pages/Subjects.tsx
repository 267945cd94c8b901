import { Link } from "wouter";
import { setParameters, subjectPath, topicPath, useParameter } from "../address";
import { api, slowRefreshMs, useLive, useOnce } from "../api";
import { visible } from "../bytes";
import { RegisterSchema } from "./RegisterSchema";
import { Json } from "../parts/Json";
import { Table } from "../parts/Table";
import { Filter } from "../parts/inputs";
import { Badge, Card, Figures, Live, Loaded, Page } from "../parts/layout";

export function Subjects() {
  const view = { search: useParameter("search"), sort: useParameter("sort", "name"), page: Number(useParameter("page")) };
  const query = useLive(["schemas", view], () => api.GET("/api/schemas", { params: { query: view } }), slowRefreshMs);
  return (
    <Page title="Schemas" actions={query.data?.data?.hasRegistry && <RegisterSchema />}>
      <div className="card">
        <div className="toolbar">
          <Filter label="Search subjects" />
        </div>
        <Live query={query}>
          {({ hasRegistry, subjects, count }) => (
            <Table
              label="Subjects"
              empty={hasRegistry ? "No subjects." : "This cluster has no schema registry. To enable it, set schema.registry.listener."}
              keyOf={(row) => row.name}
              rows={subjects}
              remote={{ ...view, count }}
              columns={[
                ["Subject", (row) => <Link href={subjectPath(row.name)}>{visible(row.name)}</Link>, "prose", "name"],
                ["Type", (row) => <Badge>{row.type}</Badge>],
                ["Latest version", (row) => row.version, "number"],
                ["Id", (row) => row.id, "number"],
              ]}
            />
          )}
        </Live>
      </div>
    </Page>
  );
}

export function Subject({ name }: { name: string }) {
  const version = useParameter("version", "latest");
  const query = useOnce(["schema", name, version], (signal) => api.GET("/api/schema", { params: { query: { name, version } }, signal }));
  return (
    <Page title={name} parent="Schemas" actions={query.data && <RegisterSchema base={query.data} />}>
      <Loaded query={query}>
        {({ shown, level, versions, text, difference, references, topics }) => (
          <>
            <Figures of={{ Type: shown.type, Id: shown.id, Compatibility: level, Versions: versions.length }} />
            <Card
              title="Schema"
              actions={
                <select aria-label="Version" value={shown.version} onChange={(event) => setParameters({ version: event.target.value })}>
                  {versions.map((number) => (
                    <option key={number} value={number}>
                      Version {number}
                    </option>
                  ))}
                </select>
              }
            >
              <pre className="schema" tabIndex={0}>
                {shown.type === "PROTOBUF" ? visible(text) : <Json text={visible(text)} />}
              </pre>
            </Card>
            {difference.length > 0 && (
              <Card title="Changes since the previous version">
                <pre className="schema" tabIndex={0}>
                  {difference.map((line, index) => {
                    const Line = line[0] === "+" ? "ins" : line[0] === "-" ? "del" : "span";
                    return <Line key={index}>{`${visible(line)}\n`}</Line>;
                  })}
                </pre>
              </Card>
            )}
            {references.length > 0 && (
              <Card title="References">
                <Table
                  label="References"
                  rows={references}
                  columns={[
                    ["Name", (row) => visible(row.name), "prose"],
                    [
                      "Subject",
                      (row) => <Link href={`${subjectPath(row.subject)}&version=${row.version}`}>{visible(row.subject)}</Link>,
                      "prose",
                    ],
                    ["Version", (row) => row.version, "number"],
                  ]}
                />
              </Card>
            )}
            <Card title="Topics">
              <Table
                label="Topics"
                empty="No topic has this subject in its name or its settings."
                rows={topics}
                columns={[["Topic", (topic) => <Link href={topicPath(topic)}>{topic}</Link>]]}
              />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}
