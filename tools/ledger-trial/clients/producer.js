// A producer that uses KafkaJS. ../README.md describes its arguments, input and output.
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { CompressionTypes, Kafka, Partitioners } = require("kafkajs");

const [servers, topic, json] = process.argv.slice(2);
const settings = JSON.parse(json);

async function main() {
  const kafka = new Kafka({ brokers: servers.split(","), requestTimeout: settings.request_timeout_ms });
  const producer = kafka.producer({
    createPartitioner: Partitioners.DefaultPartitioner,
    idempotent: settings.idempotence,
    maxInFlightRequests: settings.idempotence ? 1 : null,
    retry: { retries: settings.retries, maxRetryTime: 2000 },
  });
  await producer.connect();
  console.log("ready");

  const waiting = [];
  let hasEnded = false;
  const lines = createInterface({ input: process.stdin });
  lines.on("line", (line) => {
    const [key, value] = line.split("\t");
    waiting.push({ key: key || null, value });
  });
  lines.on("close", () => (hasEnded = true));

  // KafkaJS neither batches nor lingers, so the application does.
  while (!hasEnded || waiting.length > 0) {
    await sleep(Math.max(settings.linger_ms, 5));
    if (waiting.length > 0) await send(producer, waiting.splice(0));
  }
  await producer.disconnect();
}

async function send(producer, messages) {
  const compression = settings.compression === "gzip" ? CompressionTypes.GZIP : CompressionTypes.None;
  try {
    await producer.send({ topic, messages, compression, acks: settings.acks, timeout: settings.request_timeout_ms });
  } catch (error) {
    for (const { value } of messages) console.error(`failed ${value}: ${error}`);
  }
}

// A connection that was opened during a retry can outlive disconnect().
main().then(() => process.exit());
