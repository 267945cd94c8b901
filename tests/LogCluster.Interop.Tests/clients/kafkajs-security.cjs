// The options of kafkajs for the login that CLIENT_SETTINGS has, as JSON with the keys of librdkafka. None without a login.
const settings = JSON.parse(process.env.CLIENT_SETTINGS ?? '{}')
if (settings['sasl.username']) {
  exports.ssl = { ca: require('fs').readFileSync(settings['ssl.ca.location']) }
  exports.sasl = { mechanism: settings['sasl.mechanism'], username: settings['sasl.username'], password: settings['sasl.password'] }
}
