// A member of a consumer group in kafkajs, until SIGTERM. Prints what it reads and what it has committed, with the time in ms:
//   TIME R PARTITION OFFSET VALUE      TIME C PARTITION COMMITTED      TIME U PARTITION OFFSET: a commit whose outcome is unknown
//   node kafkajs-member.cjs BOOTSTRAP TOPIC GROUP [RECORDS_PER_COMMIT [REBALANCE_TIMEOUT_MS]]
const { Kafka, AssignerProtocol, PartitionAssigners, logLevel } = require('kafkajs')

// The other clients call it by this name, and a group needs one that all of its members have.
const roundrobin = config => ({
  ...PartitionAssigners.roundRobin(config),
  name: 'roundrobin',
  protocol: ({ topics }) => ({
    name: 'roundrobin',
    metadata: AssignerProtocol.MemberMetadata.encode({ version: 0, topics, userData: Buffer.alloc(0) }),
  }),
})

async function main(args) {
  const [bootstrap, topic, groupId, recordsPerCommit = 1, rebalanceTimeout = 60000] = args
  const kafka = new Kafka({ ...require('./kafkajs-security.cjs'), clientId: 'kafkajs', brokers: bootstrap.split(','), logLevel: logLevel.WARN, retry: { retries: 50, maxRetryTime: 1000 } })
  // When all nodes come back at once, it may read nothing before it refreshes its metadata, by default after five minutes.
  const consumer = kafka.consumer({ groupId, sessionTimeout: 10000, rebalanceTimeout: Number(rebalanceTimeout), heartbeatInterval: 1000, metadataMaxAge: 5000, partitionAssigners: [roundrobin] })
  process.on('SIGTERM', () => consumer.disconnect().then(() => process.exit(0)))
  // Some errors end a consumer for good, such as a node that is killed at the wrong moment. An application begins again.
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (!payload.restart) consumer.disconnect().finally(() => run(args))
  })
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => console.error(`${new Date().toISOString()} joined as ${payload.memberId} after ${payload.duration} ms`))
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  let read = 0
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ partition, message }) => {
      console.log(`${Date.now()} R ${partition} ${message.offset} ${message.value}`)
      if (++read % recordsPerCommit !== 0) return
      const next = BigInt(message.offset) + 1n
      try {
        await consumer.commitOffsets([{ topic, partition, offset: String(next) }])
        console.log(`${Date.now()} C ${partition} ${next}`)
      } catch (error) {
        console.log(`${Date.now()} U ${partition} ${next}`)
        throw error
      }
    },
  })
}

function run(args) {
  main(args).catch(error => {
    console.error(error)
    // kafkajs does not retry when a node stops while the consumer starts.
    if (error.retriable) setTimeout(() => run(args), 100)
    else process.exit(1)
  })
}

run(process.argv.slice(2))
