import { QueryClient, keepPreviousData, useQuery } from "@tanstack/react-query";
import createClient from "openapi-fetch";
import type { components, paths } from "./schema";

export type Schemas = components["schemas"];
export type Reply<T> = Promise<{ data?: T; error?: unknown; response: Response }>;

export const api = createClient<paths>({ headers: { "X-Requested-With": "console" } });

// Loopback works without a network, so the browser's opinion on being offline does not count.
export const queries = new QueryClient({
  defaultOptions: { queries: { retry: false, networkMode: "always" }, mutations: { networkMode: "always" } },
});

export const refreshMs = 3000;

/** For views that cost the cluster more. */
export const slowRefreshMs = 20_000;

export const cachedSession = () => queries.getQueryData<Schemas["LoginState"]>(["session"]);

/** The server enforces it. The pages only leave out the buttons. */
export const isReadOnly = () => cachedSession()?.isReadOnly;

/** The user lacks a permission. */
export class Denial extends Error {}

/** Returns the body of a reply, or throws the server's sentence. */
export async function bodyOf<T>(reply: Reply<T>): Promise<T> {
  const { data, error, response } = await reply.catch(() => {
    throw new Error("The console does not respond. If its node is down, open the console on another node.");
  });
  if (response.status === 401) void queries.invalidateQueries({ queryKey: ["session"] });
  if (!response.ok)
    throw new (response.status === 403 ? Denial : Error)(
      (error as Schemas["Outcome"] | undefined)?.text ?? `The console responded with ${response.status}.`,
    );
  return data as T;
}

/** Reads again every few seconds while the tab is visible, and shows the former result meanwhile. */
export function useLive<T>(queryKey: unknown[], read: () => Reply<T>, intervalMs = refreshMs, enabled = true) {
  return useQuery({ queryKey, enabled, queryFn: () => bodyOf(read()), refetchInterval: intervalMs, placeholderData: keepPreviousData });
}

/** Reads once, and again after each change: for previews, and for calls that scan a topic. Only an interval makes it poll. */
export function useOnce<T>(queryKey: unknown[], read: (signal: AbortSignal) => Reply<T>, intervalMs?: number) {
  return useQuery({
    queryKey,
    queryFn: ({ signal }) => bodyOf(read(signal)),
    refetchInterval: intervalMs,
    refetchOnWindowFocus: false,
    gcTime: 0,
  });
}
