// Renders keys, values and headers as JSON, as text, or as hex if they are binary.

import { h, muted } from "./dom.js";
import { size, visible } from "./format.js";

/** More tokens than these get no colours: each is an element. */
const COLOURED_MAX = 20_000;
const INDENT_MAX = 32;

/** A part is null, or its first `bytes` and its whole `size`. It may have been `decoded` from a `format` into JSON, or have a `problem`. */
export const decode = (part) => part && { ...part, bytes: Uint8Array.from(atob(part.base64), (byte) => byte.charCodeAt(0)), decoded: decode(part.decoded) };

/** Null unless it is UTF-8 without the control characters of binary formats. A character that is cut at the end is left out. */
export function textOf({ bytes, size }) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: bytes.length < size });
    return /[\0-\x08\x0e-\x1a\x1c-\x1f]/.test(text) ? null : text;
  } catch {
    return null;
  }
}

/** JSON with the characters in place of their escapes, other than those of ASCII. */
function unescaped(text) {
  const resolve = (run) => {
    const characters = JSON.parse(`"${run}"`);
    return characters.isWellFormed() ? characters : run;
  };
  return text.replace(/\\\\|(?:\\u(?!00[0-7])[0-9a-fA-F]{4})+/g, (run) => (run === "\\\\" ? run : resolve(run)));
}

const hex = (bytes, between) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(between);

/** For a cell of a table. */
export function line(part, length = 200) {
  if (part?.decoded) return line(part.decoded, length);
  if (!part || !part.size) return muted(part ? "empty" : "null");
  const text = textOf(part);
  const whole = text === null ? `0x${hex(part.bytes, "")}` : visible(/^\s*[{["]/.test(text) ? unescaped(text) : text);
  const isCut = whole.length > length || part.bytes.length < part.size;
  return h("bdi", { class: text === null && "binary" }, whole.slice(0, length), isCut && muted(`… ${size(part.size)}`));
}

export function dump(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const row = bytes.subarray(at, at + 16);
    const letters = String.fromCharCode(...row.map((byte) => (byte >= 32 && byte < 127 ? byte : 46)));
    lines.push(`${at.toString(16).padStart(8, "0")}  ${hex(row, " ").padEnd(47)}  ${letters}`);
  }
  return lines.join("\n");
}

/** Indented and coloured, or null if it is no object or array. The tokens stay as they are, so long numbers keep their digits. */
export function json(text, show = visible) {
  try {
    if (typeof JSON.parse(text) !== "object") return null;
  } catch {
    return null;
  }
  const tokens = unescaped(text).match(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g);
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  const shown = tokens.map((token, index) => {
    depth += (token === "{" || token === "[") - (token === "}" || token === "]");
    if (token === "{" || token === "[" || token === ",") return token + newLine();
    if (token === "}" || token === "]") return newLine() + token;
    if (token === ":") return ": ";
    const kind = tokens[index + 1] === ":" ? "name" : token.startsWith('"') ? "string" : "literal";
    return tokens.length > COLOURED_MAX ? show(token) : h("span", { class: kind }, show(token));
  });
  return tokens.length > COLOURED_MAX ? shown.join("") : shown;
}
