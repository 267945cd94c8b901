// Creates the clients of the RocketMQ gRPC scripts. ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY sign the calls, and
// ROCKETMQ_TLS enables TLS.
import rocketmq from "rocketmq-client-nodejs";

export const { ConsumeResult, FilterExpression } = rocketmq;
const { ROCKETMQ_ACCESS_KEY: accessKey, ROCKETMQ_SECRET_KEY: accessSecret, ROCKETMQ_TLS: tls } = process.env;
// gRPC would send even loopback connections to the machine's HTTP proxy.
process.env.no_grpc_proxy = "localhost,127.0.0.1";

export function connect(endpoints) {
  const common = {
    endpoints,
    // The default logger writes to the home directory.
    logger: { debug() {}, info() {}, warn() {}, error() {} },
    requestTimeout: 15_000,
    sslEnabled: tls !== undefined,
    sessionCredentials: accessKey && { accessKey, accessSecret },
  };
  const start = async (client) => (await client.startup(), client);
  const subscribe = (consumerGroup, topic, filter) => ({ ...common, consumerGroup, subscriptions: new Map([[topic, filter]]) });
  return {
    producer: (topic, checker) => start(new rocketmq.Producer({ ...common, topics: [topic], checker })),
    simple: (group, topic, filter = "*") =>
      start(new rocketmq.SimpleConsumer({ ...subscribe(group, topic, filter), awaitDuration: 1_000 })),
    push: (group, topic, consume, filter = "*") =>
      start(new rocketmq.PushConsumer({ ...subscribe(group, topic, filter), messageListener: { consume } })),
  };
}

// Repeats a call while the cluster is unavailable, as an application would. Other errors are final.
export async function retry(call) {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      // 50002 is HA_NOT_AVAILABLE; the others are the gRPC codes CANCELLED, DEADLINE_EXCEEDED, INTERNAL and UNAVAILABLE.
      if (![50002, 1, 4, 13, 14].includes(error.code)) throw error;
      console.error(`Retrying after: ${error.message}`);
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}
