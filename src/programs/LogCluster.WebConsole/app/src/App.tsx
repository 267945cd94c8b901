import { useQuery } from "@tanstack/react-query";
import {
  ArrowLeftRightIcon,
  BoxesIcon,
  BracesIcon,
  CopyIcon,
  FileDiffIcon,
  GaugeIcon,
  InboxIcon,
  KeyRoundIcon,
  LayersIcon,
  MailWarningIcon,
  PlugIcon,
  SplitIcon,
  UsersIcon,
  ZapOffIcon,
} from "lucide-react";
import { useEffect, useRef, useState } from "react";
import { Link, Route, Switch, useLocation } from "wouter";
import { useParameter } from "./address";
import { type Schemas, api } from "./api";
import { readZone, storeZone } from "./format";
import { Access } from "./pages/Access";
import { useAmqpKinds } from "./pages/AmqpResources";
import { Broker } from "./pages/Broker";
import { Clients } from "./pages/Clients";
import { ClusterFile } from "./pages/ClusterFile";
import { DeadLetters } from "./pages/DeadLetters";
import { AmqpExchange, TopicExchange } from "./pages/Exchange";
import { Exchanges } from "./pages/Exchanges";
import { Group } from "./pages/Group";
import { Groups } from "./pages/Groups";
import { Login, readSession } from "./pages/Login";
import { Outages } from "./pages/Outages";
import { Overview } from "./pages/Overview";
import { Queue } from "./pages/Queue";
import { Queues } from "./pages/Queues";
import { RemedyDialog } from "./pages/Remedies";
import { Standby } from "./pages/Standby";
import { Subject, Subjects } from "./pages/Subjects";
import { Topic } from "./pages/Topic";
import { Topics } from "./pages/Topics";
import { Transactions } from "./pages/Transactions";
import { VirtualHosts } from "./pages/VirtualHosts";
import { Toast } from "./parts/dialogs";
import { Badge, Failure, Page } from "./parts/layout";
import { Toggles } from "./parts/inputs";

const sections = [
  ["/", "Overview", GaugeIcon],
  ["/topics", "Topics", LayersIcon],
  ["/groups", "Groups", UsersIcon],
  ["/queues", "Queues", InboxIcon],
  ["/dead-letters", "Dead letters", MailWarningIcon],
  ["/exchanges", "Exchanges", SplitIcon],
  ["/vhosts", "Virtual hosts", BoxesIcon],
  ["/schemas", "Schemas", BracesIcon],
  ["/transactions", "Transactions", ArrowLeftRightIcon],
  ["/clients", "Clients", PlugIcon],
  ["/outages", "Outages", ZapOffIcon],
  ["/standby", "Standby", CopyIcon],
  ["/access", "Access", KeyRoundIcon],
  ["/cluster-file", "Cluster file", FileDiffIcon],
] as const;

export function App() {
  const session = useQuery({ queryKey: ["session"], queryFn: readSession });
  if (!session.data) return <Failure error={session.error} />;
  return session.data.user === null ? <Login session={session.data} /> : <Shell session={session.data} />;
}

function Shell({ session }: { session: Schemas["LoginState"] }) {
  const [path] = useLocation();
  const group = useParameter("name");
  const hasAmqp = !!useAmqpKinds().data?.data?.length;
  const main = useRef<HTMLElement>(null);
  const [zone, setZone] = useState<string>(readZone);
  const section = ["/group", "/queue", "/exchange", "/schema"].includes(path)
    ? `${path}s`
    : path.startsWith("/brokers/")
      ? "/"
      : `/${path.split("/")[1]}`;
  useEffect(() => {
    scrollTo(0, 0);
  }, [path]);
  return (
    <div className="shell">
      <header>
        <button className="skip" onClick={() => main.current?.focus()}>
          Skip to the content
        </button>
        <div className="brand">
          <img src="/icon.svg" alt="" />
          <div>
            {session.cluster}
            <small>{session.version}</small>
            {session.isReadOnly && <Badge tone="warn">Read-only</Badge>}
          </div>
        </div>
        <nav aria-label="Sections">
          {sections
            .filter(([href]) => href !== "/vhosts" || hasAmqp)
            .map(([href, name, Sign]) => (
              <Link key={href} href={href} aria-current={href === section && "page"}>
                <Sign size={17} />
                {name}
              </Link>
            ))}
        </nav>
        <div className="account">
          <Toggles
            label="Time zone"
            options={{ utc: "UTC", local: "Local time" }}
            value={zone}
            onChange={(chosen) => {
              storeZone(chosen);
              setZone(chosen);
            }}
          />
          {(session.kind === "Password" || session.hasOpenId) && (
            <>
              <span>{session.user}</span>
              <button onClick={() => api.DELETE("/api/session").then(() => location.reload())}>Log out</button>
            </>
          )}

          <a href="/openapi.json">API</a>
        </div>
      </header>
      <main ref={main} tabIndex={-1}>
        <Switch key={path + group + zone}>
          <Route path="/" component={Overview} />
          <Route path="/brokers/:id">{({ id }) => <Broker broker={Number(id)} />}</Route>
          <Route path="/topics" component={Topics} />
          <Route path="/topics/:topic">{({ topic }) => <Topic topic={topic} />}</Route>
          <Route path="/groups" component={Groups} />
          <Route path="/group">
            <Group name={group} />
          </Route>
          <Route path="/queues" component={Queues} />
          <Route path="/queue" component={Queue} />
          <Route path="/dead-letters" component={DeadLetters} />
          <Route path="/exchanges" component={Exchanges} />
          <Route path="/exchanges/:name">{({ name }) => <TopicExchange name={name} />}</Route>
          <Route path="/exchange" component={AmqpExchange} />
          <Route path="/clients" component={Clients} />
          <Route path="/outages" component={Outages} />
          <Route path="/vhosts" component={VirtualHosts} />
          <Route path="/schemas" component={Subjects} />
          <Route path="/schema">
            <Subject name={group} />
          </Route>
          <Route path="/transactions" component={Transactions} />
          <Route path="/standby" component={Standby} />
          <Route path="/access" component={Access} />
          <Route path="/cluster-file" component={ClusterFile} />
          <Route>
            <Page title="Not found">
              <p>The console has no such page.</p>
            </Page>
          </Route>
        </Switch>
        <RemedyDialog key={path + group} />
        <Toast />
      </main>
    </div>
  );
}
