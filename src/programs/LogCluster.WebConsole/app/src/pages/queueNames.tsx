import { Link } from "wouter";
import { queuePath, topicPath } from "../address";
import { api, slowRefreshMs, useLive } from "../api";
import { visible } from "../bytes";

/** Finds the AMQP queue behind a topic or a group, so that each page can call it by its own name. */
export function useQueueNames() {
  const all = useLive(["queue names"], () => api.GET("/api/queue-names"), slowRefreshMs).data?.data ?? [];
  const withTopic = (topic: string) => all.filter((queue) => queue.topic === topic);
  // A queue that only reads a topic has a group of another name.
  const ownerOf = (topic: string) => withTopic(topic).find((queue) => queue.group === topic);
  return {
    all,
    withTopic,
    ownerOf,
    ofGroup: (group: string) => all.find((queue) => queue.group === group),
    titleOf: (topic: string) => visible(ownerOf(topic)?.name ?? topic),
  };
}

/** Leads to the queue that has this topic, or else to the topic. */
export function TopicLink({ topic }: { topic: string }) {
  const { ownerOf, titleOf } = useQueueNames();
  const queue = ownerOf(topic);
  return <Link href={queue ? queuePath(queue) : topicPath(topic)}>{titleOf(topic)}</Link>;
}
