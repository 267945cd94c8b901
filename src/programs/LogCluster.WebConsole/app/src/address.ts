import { navigate, useSearch } from "wouter/use-browser-location";

/** The state of a view lives in its address, so that a link shows the same. An empty value removes a parameter. */
export function setParameters(values: Record<string, string>) {
  const url = new URL(location.href);
  for (const [name, value] of Object.entries(values)) {
    if (value) url.searchParams.set(name, value);
    else url.searchParams.delete(name);
  }
  navigate(url, { replace: true });
}

export function useParameter(name: string, fallback = "") {
  return new URLSearchParams(useSearch()).get(name) ?? fallback;
}

export const topicPath = (topic: string) => `/topics/${encodeURIComponent(topic)}`;
export const brokerPath = (id: number | string) => `/brokers/${id}`;
export const groupPath = (name: string) => `/group?${new URLSearchParams({ name })}`;
export const subjectPath = (name: string) => `/schema?${new URLSearchParams({ name })}`;
export const recordPath = (topic: string, at: { partition: number; offset: number }) =>
  `${topicPath(topic)}?record=${at.partition}:${at.offset}`;

/** A share group has the empty virtual host. */
export const queuePath = ({ name, vhost }: { name: string; vhost: string }) =>
  `/queue?${new URLSearchParams({ name, ...(vhost && { vhost }) })}`;
export const amqpExchangePath = ({ name, vhost }: { name: string; vhost: string }) => `/exchange?${new URLSearchParams({ name, vhost })}`;
