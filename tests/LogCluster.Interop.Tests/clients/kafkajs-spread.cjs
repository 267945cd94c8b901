// Sends one record to every partition in each call, from several concurrent loops, until SIGTERM. Prints each value that kafkajs reports
// as sent, and nothing for a call that fails.
//   node kafkajs-spread.cjs BOOTSTRAP TOPIC PARTITIONS
const { Kafka, Partitioners, logLevel } = require('kafkajs')

const LOOPS = 4
let stopping = false

async function main([bootstrap, topic, partitionCount]) {
  const kafka = new Kafka({ clientId: 'shop', brokers: bootstrap.split(','), logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  const partitions = [...Array(Number(partitionCount)).keys()]
  process.on('SIGTERM', () => (stopping = true))
  await producer.connect()

  async function loop(name) {
    for (let number = 0; !stopping; number++) {
      const value = `${name}/${number}`
      await producer.send({ topic, messages: partitions.map(partition => ({ partition, value })) }).then(
        () => console.log(value),
        error => console.error(error.message)
      )
    }
  }

  await Promise.all([...Array(LOOPS).keys()].map(loop))
  await producer.disconnect()
}

main(process.argv.slice(2)).catch(error => {
  console.error(error)
  process.exit(1)
})
