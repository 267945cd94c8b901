// What applications do with kafkajs at its defaults: produce and member as in Habits.java, and
//   reset BOOTSTRAP TOPIC OFFSET   moves the group TOPIC to this offset of partition 0
const { Kafka, logLevel } = require('kafkajs')

const [habit, bootstrap, topic, offset] = process.argv.slice(2)
const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING })

async function produce() {
  const lines = require('fs').readFileSync(0, 'utf8').trim().split('\n').map(line => line.split(' '))
  const messages = lines.map(([key, value, ...pairs]) => ({ key, value, headers: Object.fromEntries(pairs.map(pair => pair.split('='))) }))
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, messages })
  await producer.disconnect()
}

async function member() {
  const consumer = kafka.consumer({ groupId: topic })
  const offsets = new Map()
  await consumer.subscribe({ topic })
  await consumer.run({
    eachMessage: async ({ partition, message }) => {
      console.log(`${message.value}`)
      if (`${message.value}`.startsWith('sleep')) await new Promise(resolve => setTimeout(resolve, Number(`${message.value}`.slice(5))))
      offsets.set(partition, { topic, partition, offset: `${Number(message.offset) + 1}` })
    },
  })
  for (;;) {
    await new Promise(resolve => setTimeout(resolve, 100))
    await consumer.commitOffsets([...offsets.values()]).then(() => console.log('committed'), error => console.error(error.message))
  }
}

async function reset() {
  const admin = kafka.admin()
  await admin.connect()
  await admin.setOffsets({ groupId: topic, topic, partitions: [{ partition: 0, offset }] })
  await admin.disconnect()
}

;({ produce, member, reset })[habit]()
