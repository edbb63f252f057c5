// The dialogs that register a schema and set a compatibility level.

import { change } from "./change.js";
import { command, quote } from "./command.js";
import { button, field, h, input, select } from "./dom.js";
import { visible } from "./format.js";

/** @typedef {Record<string, string>} Given */

/** @type {Record<string, string>} */
export const TYPES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };
const LEVELS = ["BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE"];

/** @param {string} text */
const lines = (text) => text.split(/\r?\n/).filter((line) => line.trim());

/** @param {Given} given */
function bodyOf({ subject, type, schema, references }) {
  const parsed = lines(references).map((line) => {
    const [, name, subject, version] = /^(.+?)=(.+):(\d+)$/.exec(line.trim()) ?? [];
    if (!name) throw new Error(`Write the reference ${visible(line)} as NAME=SUBJECT:VERSION.`);
    return { name, subject, version: Number(version) };
  });
  return { subject, source: { schemaType: type, schema, references: parsed } };
}

/** @param {Given} given */
function registerCommand({ subject, type, schema, references }) {
  const flags = [["--subject", subject], ["--type", type.toLowerCase()], ["--file", "/dev/stdin"], ...lines(references).map((line) => ["--reference", line.trim()])];
  const text = type === "PROTOBUF" ? lines(schema).map(quote).join(" ") : quote(schema.replace(/\r?\n\s*/g, " "));
  return `printf '%s\\n' ${text} | ${command("schemas register", ...flags)}`;
}

/** `start` fills the fields for a new version of a subject, from its version `basedOn`. @param {Partial<Given>} start @param {number} [basedOn] @param {() => void} [done] */
export function register(start = {}, basedOn = undefined, done = undefined) {
  const schema = h("textarea", { name: "schema", rows: 10, spellcheck: "false", required: true }, start.schema);
  const references = h("textarea", { name: "references", rows: 1, spellcheck: "false", placeholder: "shop.Address=address:1" }, start.references);
  const subject = input("subject", { required: true, placeholder: "orders-value", value: start.subject });
  const dialog = change({
    title: "Register a schema",
    verb: "Register",
    fields: [
      h("div", { class: "pair" }, field("Subject", subject), field("Type", select("type", "Type", Object.entries(TYPES), start.type))),
      field("Schema", schema),
      field("References", references, "One NAME=SUBJECT:VERSION per line."),
      h("div", null, button("Check compatibility", () => dialog.showPreview())),
    ],
    command: registerCommand,
    hasPreview: false,
    request: (/** @type {Given} */ given) => ({ kind: "register_schema", ...bodyOf(given), based_on: given.subject === start.subject ? basedOn : null }),
    done,
  });
}

/** Without a subject it sets the registry's default. @type {(subject: string | undefined, current: string | undefined) => void} */
export const setLevel = (subject, current) =>
  change({
    title: subject ? `Compatibility of ${visible(subject)}` : "Default compatibility",
    verb: "Set",
    fields: field("Level", select("level", "Level", LEVELS.map((level) => [level, level]), current), "It applies to new versions."),
    command: (/** @type {Given} */ { level }) => command("schemas compatibility", ["--subject", subject], ["--set", level]),
    request: (/** @type {Given} */ { level }) => ({ kind: "set_compatibility", subject, level }),
  });
