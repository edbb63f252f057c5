// ACLs, SCRAM users and quotas, and the dialogs that change them.

import { call, liveTable, v3 } from "./api.js";
import { change } from "./change.js";
import { command } from "./command.js";
import { badge, button, field, h, heading, input, notice, replace, select, tabs } from "./dom.js";
import { visible } from "./format.js";
import { numbers, table } from "./table.js";

/** @typedef {Record<string, string>} Fields An ACL as in version 3 of the REST API, a credential, or the values of a dialog. */
/** @typedef {{entity: [string, string | null][], key: string, value: number | null}} Quota A name of null is the default of its type. */
/** @typedef {(parameters: Fields, signal: AbortSignal) => unknown} Page */

const REFRESH_MS = 10_000;
const ACL_FIELDS = ["resource_type", "resource_name", "pattern_type", "principal", "host", "operation", "permission"];
/** @type {Fields} */
const RESOURCE_FLAGS = {
  TOPIC: "--topic",
  GROUP: "--group",
  CLUSTER: "--cluster",
  TRANSACTIONAL_ID: "--transactional-id",
  DELEGATION_TOKEN: "--delegation-token",
  USER: "--user-principal",
};
const OPERATIONS = "READ WRITE CREATE DELETE ALTER DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS CLUSTER_ACTION IDEMPOTENT_WRITE CREATE_TOKENS DESCRIBE_TOKENS ALL";
const QUOTA_KEYS = ["producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate"];
const DEFAULT_ENTITY = "<default>";
/** @type {Fields} */
const ENTITY_TYPES = { user: "users", "client-id": "clients", ip: "ips" };

/** @type {(name: string, label: string, values: string[]) => HTMLElement} */
const choice = (name, label, values) => field(label, select(name, label, values.map((value) => [value, value])));

/** @type {(title: string, name: string) => object} */
const column = (title, name) => ({ title, class: "data", value: (/** @type {Fields} */ row) => visible(row[name]) });

/** @type {Page} */
export const security = (parameters, signal) => {
  const [tab, links] = tabs("security", parameters, { acls: "ACLs", users: "Users", quotas: "Quotas" });
  /** @type {Record<string, [Page, string, () => void]>} */
  const views = { acls: [acls, "Add ACL", addAcl], users: [users, "Set password", setPassword], quotas: [quotas, "Set quota", setQuota] };
  const [view, verb, add] = views[/** @type {string} */ (tab)];
  return [heading(null, "Security", button(verb, add, "primary")), identity(signal), links, view(parameters, signal)];
};

/** The user's principal and groups, as ACLs must spell them. @type {(signal: AbortSignal) => HTMLElement} */
const identity = (signal) => {
  const line = h("p", { class: "muted" });
  /** @type {(me: {principal: string, groups: string[], is_super_user: boolean} | null) => void} */
  const show = (me) => {
    if (me) line.textContent = visible(`You are ${me.principal}${me.is_super_user ? ", a super user" : ""}. Groups: ${me.groups.join(", ") || "none"}.`);
  };
  call("api/identity", { signal }).then(show, () => {});
  return line;
};

/** @type {Page} */
const acls = (parameters, signal) => {
  const words = (/** @type {Fields} */ acl) => ACL_FIELDS.map((name) => acl[name]).join(" ");
  const permission = (/** @type {Fields} */ acl) => badge(acl.permission, acl.permission === "DENY" ? "bad" : "good");
  const list = table({
    label: "ACLs",
    empty: "There are no ACLs.",
    filter: { label: "Filter ACLs", text: words, typed: parameters.filter },
    columns: [
      column("Principal", "principal"),
      { ...column("Permission", "permission"), cell: permission },
      column("Operation", "operation"),
      column("Resource", "resource_type"),
      column("Pattern", "pattern_type"),
      column("Name", "resource_name"),
      column("Host", "host"),
      { title: "Actions", class: "tight", cell: (/** @type {Fields} */ acl) => button("Remove", () => removeAcl(acl), "small", `Remove ${visible(words(acl))}`) },
    ],
  });
  const problems = h("div");
  /** @param {string[]} found */
  const flag = (found) => replace(problems, found.map((text) => notice("warn", visible(text))));
  const load = async () => {
    const { data } = await call(v3("acls"), { signal });
    call("api/acl-findings", { signal }).then(flag, () => {});
    return data;
  };
  return [problems, liveTable(signal, REFRESH_MS, list, load)];
};

/** @type {(acl: Fields, ...action: string[]) => string} */
const aclCommand = (acl, ...action) => {
  const side = acl.permission.toLowerCase();
  const resource = acl.resource_type === "CLUSTER" ? "--cluster" : [RESOURCE_FLAGS[acl.resource_type], acl.resource_name];
  const who = [[`--${side}-principal`, acl.principal], [`--${side}-host`, acl.host]];
  return command("acls", ...action, ...who, ["--operation", acl.operation], resource, ["--resource-pattern-type", acl.pattern_type.toLowerCase()]);
};

/** @type {(kind: string, acl: Fields) => Fields} */
const aclRequest = (kind, acl) => ({ kind, ...Object.fromEntries(ACL_FIELDS.map((name) => [name, acl[name]])) });

function addAcl() {
  /** @type {(given: Fields) => Fields} */
  const acl = (given) => (given.resource_type === "CLUSTER" ? { ...given, resource_name: "kafka-cluster", pattern_type: "LITERAL" } : given);
  const pair = (/** @type {unknown[]} */ ...fields) => h("div", { class: "pair" }, fields);
  const principal = input("principal", { required: true, pattern: ".+:.+", placeholder: "User:alice or Group:shop" });
  change({
    title: "Add an ACL",
    verb: "Add",
    fields: [
      pair(field("Principal", principal), field("Host", input("host", { required: true, value: "*" }))),
      pair(choice("permission", "Permission", ["ALLOW", "DENY"]), choice("operation", "Operation", OPERATIONS.split(" "))),
      pair(choice("resource_type", "Resource", Object.keys(RESOURCE_FLAGS)), choice("pattern_type", "Pattern", ["LITERAL", "PREFIXED"])),
      field("Name", input("resource_name"), "The literal name * matches every resource. The cluster needs no name."),
    ],
    command: (/** @type {Fields} */ given) => aclCommand(acl(given), "--add"),
    request: (/** @type {Fields} */ given) => aclRequest("add_acl", acl(given)),
  });
}

/** @param {Fields} acl */
function removeAcl(acl) {
  change({
    title: "Remove an ACL",
    verb: "Remove",
    command: () => aclCommand(acl, "--remove", "--force"),
    request: () => aclRequest("remove_acl", acl),
  });
}

/** @type {Page} */
const users = (parameters, signal) => {
  const remove = (/** @type {Fields} */ row) => button("Delete", () => deleteCredential(row), "small", `Delete ${row.mechanism} of ${visible(row.user)}`);
  const list = table({
    label: "Users",
    empty: "There are no SCRAM users. Those of PLAIN, OAuth and certificates are not stored in the cluster.",
    filter: { label: "Filter users", text: (/** @type {Fields} */ row) => row.user, typed: parameters.filter },
    columns: [
      column("User", "user"),
      column("Mechanism", "mechanism"),
      numbers("Iterations", (/** @type {Fields} */ row) => row.iterations),
      { title: "Actions", class: "tight", cell: remove },
    ],
  });
  return liveTable(signal, REFRESH_MS, list, () => call("api/users", { signal }));
};

/** @type {(user: string, flag: string[]) => string} */
const userCommand = (user, flag) => command("configs", "--alter", ["--entity-type", "users"], ["--entity-name", user], flag);

function setPassword() {
  const password = input("password", { type: "password", required: true, autocomplete: "new-password" });
  change({
    title: "Create a user, or change a password",
    verb: "Set",
    fields: [
      field("User", input("user", { required: true })),
      field("Password", password, "The command below has PASSWORD in its place."),
      choice("mechanism", "Mechanism", ["SCRAM-SHA-512", "SCRAM-SHA-256"]),
    ],
    command: (/** @type {Fields} */ { user, mechanism }, /** @type {{mechanisms: string[]} | undefined} */ planned) =>
      (planned?.mechanisms ?? [mechanism]).map((name) => userCommand(user, ["--add-config", `${name}=[password=PASSWORD]`])).join(" && "),
    previewRequest: (/** @type {Fields} */ { user, mechanism }) => ({ kind: "set_password", user, mechanism }),
    request: (/** @type {Fields} */ given) => ({ kind: "set_password", ...given }),
  });
}

/** @param {Fields} credential */
function deleteCredential({ user, mechanism }) {
  change({
    title: `Delete the password of ${visible(user)}`,
    verb: "Delete",
    command: () => userCommand(user, ["--delete-config", mechanism]),
    request: () => ({ kind: "delete_password", user, mechanism }),
  });
}

/** @param {Quota} quota */
const entityName = (quota) => quota.entity.map(([type, name]) => (name === null ? `default ${type}` : `${type}=${visible(name)}`)).join(", ");

/** @type {Page} */
const quotas = (parameters, signal) => {
  const remove = (/** @type {Quota} */ quota) => button("Remove", () => removeQuota(quota), "small", `Remove ${quota.key} of ${entityName(quota)}`);
  const list = table({
    label: "Quotas",
    empty: "There are no quotas.",
    filter: { label: "Filter quotas", text: (/** @type {Quota} */ quota) => `${entityName(quota)} ${quota.key}`, typed: parameters.filter },
    columns: [
      { title: "Applies to", class: "data", value: entityName },
      column("Quota", "key"),
      numbers("Per second and broker", (/** @type {Quota} */ quota) => quota.value, String),
      { title: "Actions", class: "tight", cell: remove },
    ],
  });
  return liveTable(signal, REFRESH_MS, list, () => call("api/quotas", { signal }));
};

/** @param {Quota} quota */
function quotaCommand({ entity, key, value }) {
  const flags = entity.flatMap(([type, name]) => [["--entity-type", ENTITY_TYPES[type]], name === null ? "--entity-default" : ["--entity-name", name]]);
  return command("configs", "--alter", ...flags, value === null ? ["--delete-config", key] : ["--add-config", `${key}=${value}`]);
}

function setQuota() {
  /** @type {(given: Fields) => Quota} */
  const quota = (given) => ({
    entity: Object.keys(ENTITY_TYPES).flatMap((type) => (given[type] ? [[type, given[type] === DEFAULT_ENTITY ? null : given[type]]] : [])),
    key: given.key,
    value: Number(given.value),
  });
  change({
    title: "Set a quota",
    verb: "Set",
    fields: [
      h("div", { class: "pair" }, field("User", input("user")), field("Client id", input("client-id"))),
      field("Or an IP address", input("ip"), `${DEFAULT_ENTITY} stands for every name without a quota of its own.`),
      h("div", { class: "pair" }, choice("key", "Quota", QUOTA_KEYS), field("Value", input("value", { type: "number", min: 0, step: "any", required: true }))),
    ],
    command: (/** @type {Fields} */ given) => quotaCommand(quota(given)),
    request: (/** @type {Fields} */ given) => ({ kind: "set_quota", ...quota(given) }),
  });
}

/** @param {Quota} quota */
function removeQuota(quota) {
  const removed = { ...quota, value: null };
  change({
    title: `Remove ${quota.key} of ${entityName(quota)}`,
    verb: "Remove",
    command: () => quotaCommand(removed),
    request: () => ({ kind: "set_quota", ...removed }),
  });
}
