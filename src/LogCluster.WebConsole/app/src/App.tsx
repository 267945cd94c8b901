import { useQuery } from "@tanstack/react-query";
import { ArrowLeftRightIcon, GaugeIcon, InboxIcon, KeyRoundIcon, LayersIcon, MailWarningIcon, SplitIcon, UsersIcon } from "lucide-react";
import { useEffect, useRef } from "react";
import { Link, Route, Switch, useLocation } from "wouter";
import { useParameter } from "./address";
import { type Schemas, api } from "./api";
import { Access } from "./pages/Access";
import { Amqp, AmqpQueue } from "./pages/Amqp";
import { DeadLetters } from "./pages/DeadLetters";
import { Exchange, Exchanges } from "./pages/Exchanges";
import { Group } from "./pages/Group";
import { Groups } from "./pages/Groups";
import { Login, readSession } from "./pages/Login";
import { Overview } from "./pages/Overview";
import { Topic } from "./pages/Topic";
import { Topics } from "./pages/Topics";
import { Transactions } from "./pages/Transactions";
import { Toast } from "./parts/dialogs";
import { Failure, Page } from "./parts/layout";

const sections = [
  ["/", "Overview", GaugeIcon],
  ["/topics", "Topics", LayersIcon],
  ["/groups", "Groups", UsersIcon],
  ["/dead-letters", "Dead letters", MailWarningIcon],
  ["/exchanges", "Exchanges", SplitIcon],
  ["/amqp", "AMQP", InboxIcon],
  ["/transactions", "Transactions", ArrowLeftRightIcon],
  ["/access", "Access", KeyRoundIcon],
] as const;

export function App() {
  const session = useQuery({ queryKey: ["session"], queryFn: readSession });
  if (!session.data) return <Failure error={session.error} />;
  return session.data.user === null ? <Login kind={session.data.kind} /> : <Shell session={session.data} />;
}

function Shell({ session }: { session: Schemas["LoginState"] }) {
  const [path] = useLocation();
  const group = useParameter("name");
  const main = useRef<HTMLElement>(null);
  const section = path === "/group" ? "/groups" : `/${path.split("/")[1]}`;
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
          LogCluster
        </div>
        <nav aria-label="Sections">
          {sections.map(([href, name, Sign]) => (
            <Link key={href} href={href} aria-current={href === section && "page"}>
              <Sign size={17} />
              {name}
            </Link>
          ))}
        </nav>
        <div className="account">
          {session.kind === "Password" && (
            <>
              <span>{session.user}</span>
              <button onClick={() => api.DELETE("/api/session").then(() => location.reload())}>Log out</button>
            </>
          )}

          <a href="/openapi.json">API</a>
        </div>
      </header>
      <main ref={main} tabIndex={-1}>
        <Switch key={path + group}>
          <Route path="/" component={Overview} />
          <Route path="/topics" component={Topics} />
          <Route path="/topics/:topic">{({ topic }) => <Topic topic={topic} />}</Route>
          <Route path="/groups" component={Groups} />
          <Route path="/group">
            <Group name={group} />
          </Route>
          <Route path="/dead-letters" component={DeadLetters} />
          <Route path="/exchanges" component={Exchanges} />
          <Route path="/exchanges/:name">{({ name }) => <Exchange name={name} />}</Route>
          <Route path="/amqp" component={Amqp} />
          <Route path="/amqp/queue" component={AmqpQueue} />
          <Route path="/transactions" component={Transactions} />
          <Route path="/access" component={Access} />
          <Route>
            <Page title="Not found">
              <p>The console has no such page.</p>
            </Page>
          </Route>
        </Switch>
        <small>All times are in UTC.</small>
        <Toast />
      </main>
    </div>
  );
}
