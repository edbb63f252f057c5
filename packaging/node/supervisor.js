// Runs `dohle test-cluster`, and exchanges JSON lines with it.

const { spawn } = require("node:child_process");
const { existsSync } = require("node:fs");
const { join } = require("node:path");

const ERROR_OUTPUT_MAX = 4000;

function findBinary() {
  if (process.env.DOHLE_BINARY) return process.env.DOHLE_BINARY;
  const platform = `${process.platform}-${process.arch}`;
  const bundled = join(__dirname, "bin", platform, "dohle");
  if (existsSync(bundled)) return bundled;
  throw new Error(`this package has no dohle binary for ${platform}: install the package for that platform, or set DOHLE_BINARY`);
}

/**
 * Unlike `node:readline`, this never splits at U+2028, which JSON strings may hold.
 * @param {import("node:stream").Readable} stream
 * @param {(line: string) => void} onLine
 */
function readLines(stream, onLine) {
  let partial = "";
  stream.setEncoding("utf8").on("data", (text) => {
    const lines = String(text).split("\n");
    lines[0] = partial + lines[0];
    partial = lines.pop() ?? "";
    lines.forEach(onLine);
  });
}

class Supervisor {
  /** @type {Map<number, (response: {result?: any, error?: string}) => void>} */
  #pending = new Map();
  #nextId = 1;
  #exitReason = "";
  #child;
  #closed;

  /** @param {string[]} flags */
  constructor(flags) {
    const binary = findBinary();
    const child = spawn(binary, ["test-cluster", ...flags]);
    this.#child = child;
    let errors = "";
    child.on("error", (error) => {
      errors = `cannot run ${binary} (DOHLE_BINARY selects another one): ${error.message}`;
    });
    child.stderr.on("data", (data) => {
      errors = `${errors}${data}`.slice(-ERROR_OUTPUT_MAX);
    });
    // The event "close" reports why the process has exited.
    child.stdin.on("error", () => {});
    readLines(child.stdout, (line) => {
      if (this.#deliver(line)) return;
      errors = `unexpected output: ${line.slice(0, ERROR_OUTPUT_MAX)}`;
      child.kill();
    });
    this.#closed = new Promise((resolve) => child.on("close", (code, signal) => resolve(signal ?? code))).then((status) => {
      this.#exitReason = `the cluster has stopped (status ${status}) ${errors}`.trim();
      for (const settle of this.#pending.values()) settle({ error: this.#exitReason });
    });
    this.ready = this.#response(0);
  }

  /**
   * @param {string} command
   * @param {object} fields Their names are changed to snake case. The supervisor refuses unknown ones.
   */
  async call(command, fields = {}) {
    if (this.#exitReason) throw new Error(this.#exitReason);
    const id = this.#nextId++;
    const renamed = Object.entries(fields).map(([name, value]) => [name.replace(/[A-Z]/g, "_$&").toLowerCase(), value]);
    this.#child.stdin.write(`${JSON.stringify({ ...Object.fromEntries(renamed), id, command })}\n`);
    return await this.#response(id);
  }

  async stop() {
    this.#child.kill();
    this.#updateRefs();
    await this.#closed;
  }

  /** @param {string} line */
  #deliver(line) {
    try {
      const response = JSON.parse(line);
      this.#pending.get(response.id)?.(response);
      return this.#pending.delete(response.id);
    } catch {
      return false;
    }
  }

  /** @param {number} id */
  async #response(id) {
    const response = new Promise((resolve) => this.#pending.set(id, resolve));
    this.#updateRefs();
    const { result, error } = await response;
    this.#updateRefs();
    if (error !== undefined) throw new Error(error);
    return result ?? undefined;
  }

  /** The child and its pipes keep the event loop alive only while something waits for them. */
  #updateRefs() {
    const pipes = /** @type {import("node:net").Socket[]} */ (this.#child.stdio.slice(0, 3));
    for (const handle of [this.#child, ...pipes.filter((pipe) => !pipe.destroyed)]) {
      if (this.#pending.size > 0 || this.#child.killed) handle.ref();
      else handle.unref();
    }
  }
}

exports.Supervisor = Supervisor;
