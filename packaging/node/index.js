// The cluster and its faults. index.d.ts documents them.

const { Supervisor } = require("./supervisor.js");

/** @import * as api from "./index.d.ts" */

/** @type {typeof api.startCluster} */
async function startCluster({ nodes = 1, apply, settings = {}, ...unknown } = {}) {
  const [name] = Object.keys(unknown);
  if (name) throw new Error(`unknown option ${name}; there are nodes, apply and settings`);
  const flags = [`--nodes=${nodes}`, ...Object.entries(settings).map(([key, value]) => `--set=${key}=${value}`)];
  const supervisor = new Supervisor(apply === undefined ? flags : [...flags, `--apply=${apply}`]);
  const ready = await supervisor.ready;
  const call = supervisor.call.bind(supervisor);
  /** @type {Promise<void> | undefined} */
  let stopped;
  const stop = () => {
    stopped ??= call("check").finally(() => supervisor.stop());
    return stopped;
  };
  return {
    bootstrapServers: ready.bootstrap_servers,
    brokers: ready.bootstrap_servers.split(","),
    schemaRegistryUrl: ready.schema_registry_url,
    schemaRegistryUrls: ready.schema_registry_urls,
    delay: (api, delayMs, filter) => addFault(supervisor, { action: "delay", api, delayMs, ...filter }),
    disconnect: (api, filter) => addFault(supervisor, { action: "disconnect", api, ...filter }),
    loseResponse: (api, filter) => addFault(supervisor, { action: "lose_response", api, ...filter }),
    error: (api, error, filter) => addFault(supervisor, { action: "error", api, error, ...filter }),
    createTopic: (topic, options) => call("create_topic", { topic, partitions: 1, ...options, config: asText(options?.config) }),
    records: async (topic, options) => (await call("records", { topic, ...options })).map(decodeRecord),
    waitForGroup: (group, options) => call("wait_for_group", { group, members: 1, ...options }),
    waitForCommit: (group, topic, options) => call("wait_for_commit", { group, topic, ...options }),
    compact: (topic, options) => call("compact", { topic, ...options }),
    leader: (topic, options) => call("leader", { topic, ...options }),
    moveLeader: (topic, options) => call("move_leader", { topic, ...options }),
    kill: (node, options) => call("kill", { node, ...options }),
    restart: (node, options) => call("restart", { node, ...options }),
    log: () => call("log"),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

/**
 * @param {Supervisor} supervisor
 * @param {object} rule JSON turns a count of Infinity into null, which stands for every request.
 * @returns {Promise<api.Fault>}
 */
async function addFault(supervisor, rule) {
  const fault = await supervisor.call("add_fault", rule);
  return {
    hits: () => supervisor.call("fault_hits", { fault }),
    wait: (options) => supervisor.call("wait_for_fault", { fault, ...options }),
    remove: () => supervisor.call("remove_fault", { fault }),
  };
}

/** @param {api.Settings} settings */
function asText(settings = {}) {
  return Object.fromEntries(Object.entries(settings).map(([key, value]) => [key, String(value)]));
}

/** @param {{key: string | null, value: string | null, headers: {key: string, value: string | null}[]}} record */
function decodeRecord(record) {
  const decode = (/** @type {string | null} */ text) => (text === null ? null : Buffer.from(text, "base64"));
  const headers = record.headers.map(({ key, value }) => ({ key, value: decode(value) }));
  return { ...record, key: decode(record.key), value: decode(record.value), headers };
}

exports.startCluster = startCluster;
