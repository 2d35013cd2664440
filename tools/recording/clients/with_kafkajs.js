// Clients that use KafkaJS (npm install kafkajs). Arguments: keyless|freeze|member SERVER TOPIC [CLIENT_ID].
const { fork } = require("node:child_process");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, Partitioners } = require("kafkajs");

const [what, server, topic, clientId = "shop"] = process.argv.slice(2);
const kafka = new Kafka({ clientId, brokers: [server] });

// Writes three records, of which the second has no key.
async function keyless() {
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  for (const key of ["tea", null, "coffee"]) {
    await producer.send({ topic, messages: [{ key, value: '{"price":3.2}' }] }).catch((error) => console.log(`${error}`));
  }
  await producer.disconnect();
}

// Reads in a group until the parent process lets go of it.
async function member() {
  const consumer = kafka.consumer({ groupId: "billing", sessionTimeout: 6000, heartbeatInterval: 1500, maxWaitTimeInMs: 1000 });
  process.on("disconnect", () => consumer.disconnect());
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ eachMessage: async () => {} });
}

// Starts two members, and stops the process of the second for twice its session timeout.
async function freeze() {
  const members = ["worker-1", "worker-2"].map((name) => fork(__filename, ["member", server, topic, name]));
  await sleep(14000);
  members[1].kill("SIGSTOP");
  await sleep(12000);
  members[1].kill("SIGCONT");
  await sleep(10000);
  members.forEach((one) => one.disconnect());
}

({ keyless, member, freeze })[what]();
