// Copies a topic with kafkajs, until SIGTERM. Each transaction has the copies of some records of one partition, and the offset after them.
// The source topic must have no gaps in its offsets.
//   node kafkajs-copier.cjs BOOTSTRAP FROM TO NAME
const { Kafka, logLevel } = require('kafkajs')

const recordsMax = 50

async function main([bootstrap, from, to, name]) {
  const kafka = new Kafka({ clientId: name, brokers: bootstrap.split(','), logLevel: logLevel.NOTHING, retry: { retries: 50, maxRetryTime: 500 } })
  const admin = kafka.admin()
  const consumer = kafka.consumer({ groupId: name, sessionTimeout: 10000, heartbeatInterval: 1000 })
  process.on('SIGTERM', () => process.exit(0))

  // Ends what the last producer left open, so that the committed offsets are final.
  const newProducer = async () => {
    const producer = kafka.producer({ transactionalId: name, idempotent: true, maxInFlightRequests: 1, transactionTimeout: 10000 })
    await producer.connect()
    await (await producer.transaction()).abort()
    return producer
  }

  const committedOffsets = async () => {
    const [{ partitions }] = await admin.fetchOffsets({ groupId: name, topics: [from] })
    return new Map(partitions.map(({ partition, offset }) => [partition, offset === '-1' ? '0' : offset]))
  }

  // The offsets are in doubt after an error, because the transaction may have committed. They are also in doubt after a join: kafkajs
  // cannot request stable offsets (KIP-447), so it may resume before a transaction whose markers are not written yet.
  let isInDoubt = true
  let producer, offsets
  consumer.on(consumer.events.GROUP_JOIN, () => (isInDoubt = true))

  const recover = async () => {
    producer?.disconnect().catch(() => {})
    producer = await newProducer()
    offsets = await committedOffsets()
    isInDoubt = false
    console.error(`resuming from ${[...offsets].join(' ')}`)
  }

  const copy = async (partition, records) => {
    const transaction = await producer.transaction()
    await transaction.send({ topic: to, messages: records.map(({ value }) => ({ partition, value })) })
    const offset = String(BigInt(records.at(-1).offset) + 1n)
    await transaction.sendOffsets({ consumerGroupId: name, topics: [{ topic: from, partitions: [{ partition, offset }] }] })
    await transaction.commit()
    offsets.set(partition, offset)
  }

  await admin.connect()
  await consumer.connect()
  await consumer.subscribe({ topic: from, fromBeginning: true })
  await consumer.run({
    autoCommit: false,
    eachBatchAutoResolve: false,
    eachBatch: async ({ batch: { partition, messages }, resolveOffset, heartbeat }) => {
      const seek = () => consumer.seek({ topic: from, partition, offset: offsets.get(partition) })
      for (let first = 0; first < messages.length; first += recordsMax) {
        const records = messages.slice(first, first + recordsMax)
        if (isInDoubt) await recover()
        if (records[0].offset !== offsets.get(partition)) return seek()
        try {
          await copy(partition, records)
        } catch (error) {
          console.error(error.message)
          isInDoubt = true
          await recover()
          return seek()
        }

        resolveOffset(records.at(-1).offset)
        await heartbeat()
      }
    },
  })
}

main(process.argv.slice(2)).catch(error => {
  console.error(error)
  process.exit(1)
})
