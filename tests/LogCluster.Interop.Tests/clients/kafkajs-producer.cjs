// Writes numbered records with acks=all in kafkajs, one after the other to each partition in turn, until SIGTERM. Prints the outcome of each, with times in ms:
//   START END ok|unknown PARTITION OFFSET VALUE
//   node kafkajs-producer.cjs BOOTSTRAP TOPIC PARTITIONS NAME
const { Kafka, logLevel } = require('kafkajs')

const PAUSE_MS = 20
const STOP_PATIENCE_MS = 15000
let stopping = false
let giveUp = () => {}

async function main([bootstrap, topic, partitions, name]) {
  const kafka = new Kafka({ ...require('./kafkajs-security.cjs'), clientId: name, brokers: bootstrap.split(','), logLevel: logLevel.ERROR, requestTimeout: 10000, retry: { retries: 50, maxRetryTime: 1000 } })
  const producer = kafka.producer({ allowAutoTopicCreation: false })
  process.on('SIGTERM', () => {
    stopping = true
    setTimeout(() => { giveUp(); process.exit(0) }, STOP_PATIENCE_MS).unref()
  })
  await producer.connect()
  for (let number = 0; !stopping; number++) {
    const partition = number % Number(partitions)
    const value = `${name}.1/${number}`
    const start = Date.now()
    // The record may have been written, or may still be.
    const isUnknown = giveUp = () => console.log(`${start} ${Date.now()} unknown ${partition} - ${value}`)
    try {
      const [{ baseOffset }] = await producer.send({ topic, acks: -1, messages: [{ partition, value }] })
      console.log(`${start} ${Date.now()} ok ${partition} ${baseOffset} ${value}`)
    } catch (error) {
      isUnknown()
    }
    giveUp = () => {}
    await new Promise(resolve => setTimeout(resolve, PAUSE_MS))
  }
  await producer.disconnect()
}

main(process.argv.slice(2)).catch(error => {
  console.error(error)
  process.exit(1)
})
