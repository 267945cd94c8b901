// Produces one record as alice with each SASL mechanism, and prints its offset.
// usage: kafkajs-login.cjs BOOTSTRAP CA-FILE PASSWORD TOKEN
const { readFileSync } = require('node:fs')
const { Kafka, logLevel } = require('kafkajs')

async function main(bootstrap, authority, password, token) {
  for (const mechanism of ['plain', 'scram-sha-256', 'scram-sha-512', 'oauthbearer']) {
    const sasl = { mechanism, username: 'alice', password, oauthBearerProvider: async () => ({ value: token }) }
    const producer = new Kafka({ brokers: [bootstrap], ssl: { ca: readFileSync(authority) }, sasl, logLevel: logLevel.NOTHING }).producer()
    await producer.connect()
    const [written] = await producer.send({ topic: 'kafkajs', messages: [{ value: 'hello' }] })
    console.log(written.baseOffset)
    await producer.disconnect()
  }
}

main(...process.argv.slice(2))
