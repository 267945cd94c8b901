import { type UseQueryResult } from "@tanstack/react-query";
import { CircleAlertIcon, CircleCheckIcon, InfoIcon, TriangleAlertIcon } from "lucide-react";
import { type ReactNode, useEffect, useState } from "react";
import { Link } from "wouter";
import { Denial } from "../api";
import { visible } from "../bytes";
import { asTime, withTimes } from "../format";

export type Tone = "good" | "warn" | "bad" | "plain";
type Titled = { title: string; actions?: ReactNode; children: ReactNode };

export function Page({ title, parent, actions, children }: Titled & { parent?: string }) {
  useEffect(() => {
    document.title = `${title} · LogCluster`;
  }, [title]);
  return (
    <>
      <div className="heading">
        <div>
          {parent && (
            <Link href={parent === "Overview" ? "/" : `/${parent.toLowerCase()}`} className="parent">
              {parent}
            </Link>
          )}
          <h1>{visible(title)}</h1>
        </div>
        <div className="actions">{actions}</div>
      </div>
      {children}
    </>
  );
}

export function Card({ title, actions, children }: Titled) {
  return (
    <section className="card">
      <div className="heading">
        <h2>{title}</h2>
        <div className="actions">{actions}</div>
      </div>
      {children}
    </section>
  );
}

export function Badge({ tone = "plain", children }: { tone?: Tone; children: ReactNode }) {
  return <span className={`badge ${tone}`}>{children}</span>;
}

export function Notice({ tone, children }: { tone: Tone; children: ReactNode }) {
  const Sign = { good: CircleCheckIcon, warn: TriangleAlertIcon, bad: CircleAlertIcon, plain: InfoIcon }[tone];
  return (
    <div className={`notice ${tone}`} role={tone === "bad" ? "alert" : undefined}>
      <Sign size={20} />
      <div>{children}</div>
    </div>
  );
}

export function Failure({ error }: { error: Error | null }) {
  return error && <Notice tone="bad">{error.message}</Notice>;
}

/** A sentence of the server, which may end with a suggested command. */
export function WithCommand({ text }: { text: string }) {
  const [sentence, command] = visible(withTimes(text)).split(/(?<=: )(logctl .*)/);
  return (
    <>
      {sentence}
      {command && <code>{command}</code>}
    </>
  );
}

export function Figures({ of }: { of: Record<string, ReactNode> }) {
  return (
    <dl className="figures">
      {Object.entries(of).map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

export function Share({ percent, isBad }: { percent: number; isBad: boolean }) {
  return (
    <span className="share">
      <span className="track">
        <span className={isBad ? "high" : ""} style={{ width: `${percent}%` }} />
      </span>
      {Math.round(percent)} %
    </span>
  );
}

const slowMs = 5000;

function useIsSlow(isFetching: boolean) {
  const [isSlow, setSlow] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setSlow(isFetching), isFetching ? slowMs : 0);
    return () => clearTimeout(timer);
  }, [isFetching]);
  return isSlow;
}

/** Shows a result, or why there is none. After a failure the last result stays, with its time. */
export function Loaded<T>({ query, children }: { query: UseQueryResult<T>; children: (data: T) => ReactNode }) {
  const { data, error } = query;
  const isSlow = useIsSlow(query.isFetching);
  return (
    <>
      {isSlow && data !== undefined && <Notice tone="warn">A node responds slowly or not at all, so this may be outdated.</Notice>}
      {error && (
        <Notice tone="bad">
          {error.message} {data !== undefined && `Showing data from ${asTime(query.dataUpdatedAt)}.`}
        </Notice>
      )}
      {data !== undefined
        ? children(data)
        : !error && (
            <p className="empty" aria-busy>
              Loading…
            </p>
          )}
    </>
  );
}

/** The same for a view, which says what it lacks while nodes are down. A card whose view the user may not see is hidden. */
export function Live<T>({
  query,
  children,
}: {
  query: UseQueryResult<{ data: T | null; missing: string | null }>;
  children: (data: T) => ReactNode;
}) {
  // A query without data forgets its error during each refresh.
  const [wasDenied, setDenied] = useState(false);
  const isDenied = query.error instanceof Denial || (wasDenied && query.isPending);
  if (isDenied !== wasDenied) setDenied(isDenied);
  if (isDenied) return <p className="empty denied">You do not have permission to see this.</p>;
  return (
    <Loaded query={query}>
      {(view) => (
        <>
          {view.missing && <Notice tone="warn">{view.missing}</Notice>}
          {children(view.data!)}
        </>
      )}
    </Loaded>
  );
}
