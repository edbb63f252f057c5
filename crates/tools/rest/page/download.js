// Saves the results of a search, which the node writes as JSON lines or CSV.

import { pause, request } from "./api.js";
import { h } from "./dom.js";

/** The response ends in a line about the file, which is no part of it. */
const SUMMARY_BYTES_MAX = 64 * 1024;
const SUMMARY_START = '{"saved":';
const ATTEMPTS_MAX = 3;
const RETRY_PAUSE_MS = 1000;

/** @type {(blob: Blob, name: string) => void} */
export const saveFile = (blob, name) => {
  const url = URL.createObjectURL(blob);
  h("a", { href: url, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
};

/**
 * Saves all matches of a search. Returns their number, and sentences about what the file lacks. A download that fails begins again.
 * @param {{topic: string}} query
 * @param {"jsonl" | "csv"} format
 * @param {AbortSignal} signal
 * @param {(bytes: number) => void} onProgress
 * @returns {Promise<{saved: number, warnings: string[]}>}
 */
export async function downloadMatches(query, format, signal, onProgress) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await download(query, format, signal, onProgress);
    } catch (error) {
      const { status = 500 } = /** @type {{status?: number}} */ (error);
      if (signal.aborted || attempt === ATTEMPTS_MAX || (status < 500 && status !== 429)) throw error;
    }
    await pause(RETRY_PAUSE_MS, signal);
  }
}

/** @type {typeof downloadMatches} */
async function download(query, format, signal, onProgress) {
  const response = await request("api/download", { signal, body: { query, format } });
  let bytes = 0;
  const counter = new TransformStream({
    transform(chunk, controller) {
      bytes += chunk.length;
      onProgress(bytes);
      controller.enqueue(chunk);
    },
  });
  const whole = await new Response(response.body?.pipeThrough(counter)).blob().catch(() => new Blob());
  const tail = new Uint8Array(await whole.slice(-SUMMARY_BYTES_MAX).arrayBuffer());
  const lastLine = tail.subarray(tail.lastIndexOf("\n".charCodeAt(0)) + 1);
  const summary = new TextDecoder().decode(lastLine);
  if (!summary.startsWith(SUMMARY_START)) throw new Error("The download was cut off. Nothing was saved.");
  saveFile(whole.slice(0, whole.size - lastLine.length - 1), `${query.topic}.${format}`);
  return JSON.parse(summary);
}
