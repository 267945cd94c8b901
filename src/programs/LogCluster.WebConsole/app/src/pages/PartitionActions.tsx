import { useState } from "react";
import { api, useLive } from "../api";
import { Field } from "../parts/inputs";
import { Planned } from "../parts/plans";

/** Without a partition it moves the whole topic. */
export function Move({ topic, partition, initial }: { topic: string; partition?: number; initial: string }) {
  const [brokers, setBrokers] = useState(initial);
  const nodes = useLive(["nodes"], () => api.GET("/api/nodes")).data?.data;
  const inService = nodes?.brokers
    .filter((broker) => broker.responds && !broker.isFenced)
    .map(({ id, rack }) => (rack ? `${id} (${rack})` : id));
  const params = { path: { topic }, query: { partition, brokers } };
  return (
    <Planned
      verb="Move"
      inputs={[params]}
      plan={(signal) => api.GET("/api/topics/{topic}/move", { params, signal })}
      apply={() => api.POST("/api/topics/{topic}/move", { params })}
    >
      <Field
        label="To brokers"
        value={brokers}
        onChange={(event) => setBrokers(event.target.value)}
        hint={`List one broker per replica, with the preferred leader first. In service: ${inService?.join(", ") ?? "…"}`}
      />
    </Planned>
  );
}

export function CancelMove({ topic }: { topic: string }) {
  const params = { path: { topic } };
  return (
    <Planned
      verb="Cancel reassignments"
      inputs={[topic]}
      plan={(signal) => api.GET("/api/topics/{topic}/move/cancellation", { params, signal })}
      apply={() => api.DELETE("/api/topics/{topic}/move", { params })}
    />
  );
}

export function ElectUnclean() {
  return (
    <Planned
      verb="Elect"
      confirm="lose records"
      inputs={[]}
      plan={(signal) => api.GET("/api/unclean-election", { signal })}
      apply={({ changes }) => api.POST("/api/unclean-election", { body: { subjects: changes!.map((change) => change.subject) } })}
    />
  );
}
