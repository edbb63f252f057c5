// broker.js IMAGE kraft|zookeeper [KEY_STORE]: starts a broker, prints its address, and stops it when standard input ends.
// With a key store, that is the address of a SASL_SSL listener.
const { readFileSync } = require("node:fs");
const { text } = require("node:stream/consumers");
const { KafkaContainer } = require("@testcontainers/kafka");

async function main(image, mode, keyStore) {
  // The library waits until every exposed port is published, and Podman 4.3 also lists the image's own.
  const container = new KafkaContainer(image).withExposedPorts(9092);
  if (mode === "kraft") container.withKraft();
  if (keyStore) {
    container.withSaslSslListener({
      port: 9096,
      sasl: { mechanism: "SCRAM-SHA-512", user: { name: "app", password: "secret" } },
      keystore: { content: readFileSync(keyStore), passphrase: "secret" },
    });
  }
  const started = await container.start();
  console.log(`${started.getHost()}:${started.getMappedPort(keyStore ? 9096 : 9093)}`);
  await text(process.stdin);
  await started.stop();
}

main(...process.argv.slice(2));
