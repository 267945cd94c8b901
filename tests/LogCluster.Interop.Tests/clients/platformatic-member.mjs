// A member of a consumer group in @platformatic/kafka, until SIGTERM; prints as kafkajs-member.cjs does.
//   node platformatic-member.mjs BOOTSTRAP TOPIC GROUP [classic|consumer]
import { Consumer, kGetApi, stringDeserializers } from '@platformatic/kafka'

const [bootstrap, topic, groupId, groupProtocol = 'classic'] = process.argv.slice(2)
const PAUSE_MS = 500
let stopping = false
let assignedGeneration
const next = new Map()
// Its version 1 of the assignor lacks the owned partitions, and members on librdkafka 2.0 then give it nothing.
const classic = { sessionTimeout: 10000, rebalanceTimeout: 20000, heartbeatInterval: 1000, protocols: [{ name: 'roundrobin', version: 0 }] }
// The client hides its member epoch, but replaces the array with each assignment.
const generationOf = consumer => groupProtocol === 'classic' ? consumer.generationId : consumer.assignments

// After the client has rejoined, its stream first returns records that it fetched earlier. So an application must follow the committed offsets.
async function nextOf(consumer, partition) {
  const generation = generationOf(consumer)
  if (next.get(partition)?.generation !== generation) {
    const committed = await consumer.listCommittedOffsets({ topics: [{ topic, partitions: [partition] }] })
    const offset = committed.get(topic)[partition]
    next.set(partition, { generation, offset: offset < 0n ? 0n : offset })
  }
  const isOwned = consumer.assignments?.some(assignment => assignment.topic === topic && assignment.partitions.includes(partition))
  // Between JoinGroup and SyncGroup, the client would commit its former partitions with the new generation, which brokers accept.
  const isAssigned = generation === generationOf(consumer) && (groupProtocol !== 'classic' || generation === assignedGeneration)
  return isOwned && isAssigned ? next.get(partition).offset : undefined
}

// The client looks up its generation only when it sends a commit, which can be after a rejoin. Brokers would accept that commit for a
// lost partition. So each commit carries the generation in which the member read its record, as in the Java client.
function pinCommitGeneration(consumer) {
  const getApi = consumer[kGetApi].bind(consumer)
  const pinned = api => (connection, group, _, memberId, instanceId, topics, callback) =>
    api(connection, group, next.get(topics[0].partitions[0].partitionIndex).generation, memberId, instanceId, topics, callback)
  consumer[kGetApi] = (name, callback) => getApi(name, (error, api) => callback(error, name === 'OffsetCommit' ? pinned(api) : api))
}

async function isCommitted(message) {
  try {
    await message.commit()
    return true
  } catch (error) {
    // Refused: the group is rebalancing, and who gets the partition reads the record again.
    if (error.findBy?.('needsRejoin', true)) return false
    throw error
  }
}

async function run() {
  const consumer = new Consumer({
    clientId: 'platformatic',
    groupId,
    bootstrapBrokers: bootstrap.split(','),
    ...(groupProtocol === 'classic' ? classic : { groupProtocol }),
    // With retries it would commit a refused record again after it has rejoined, when another member may already be further.
    retries: 0,
    deserializers: stringDeserializers,
  })
  if (groupProtocol === 'classic') pinCommitGeneration(consumer)
  const stop = () => {
    stopping = true
    consumer.close(true).then(() => process.exit(0), () => process.exit(0))
  }
  process.once('SIGTERM', stop)
  consumer.on('consumer:group:join', ({ generationId }) => { assignedGeneration = generationId })
  try {
    const stream = await consumer.consume({ topics: [topic], autocommit: false, mode: 'committed', fallbackMode: 'earliest', maxWaitTime: 500 })
    // Without retries, the client sends all further heartbeats to the coordinator that has failed.
    if (groupProtocol !== 'classic') consumer.once('consumer:heartbeat:error', ({ error }) => stream.destroy(error))
    for await (const message of stream) {
      const { partition, offset, value } = message
      if (offset !== await nextOf(consumer, partition)) continue
      console.log(`${Date.now()} R ${partition} ${offset} ${value}`)
      if (!await isCommitted(message)) continue
      next.get(partition).offset = offset + 1n
      console.log(`${Date.now()} C ${partition} ${offset + 1n}`)
    }
  } finally {
    process.off('SIGTERM', stop)
    if (!stopping) await consumer.close(true).catch(() => {})
  }
}

// It gives up when the broker goes away; an application begins again.
while (!stopping) {
  await run().catch(error => console.error(error.message))
  await new Promise(resolve => setTimeout(resolve, PAUSE_MS))
}
