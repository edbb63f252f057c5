// One attempt to apply a change. Only the node knows whether its write has started, so only the node can say that it is cancelled.

import { call, errorOf } from "./api.js";

/** @typedef {import("./plan.js").Preview} Preview */
/**
 * `lost` means that no response has come. The other outcomes are those of the node.
 * @typedef {{outcome: string, message?: string, details?: any, preview?: Preview, error?: {error_code: number, message: string}}} Result
 */

/** Short enough to catch the moment between two runs of a consumer that restarts. */
const POLL_MS = 250;

/** A page that is neither local nor encrypted has no `crypto.randomUUID`. */
const newId = () => crypto.getRandomValues(new Uint32Array(4)).join("-");

/** @type {(action: string, body: object) => Promise<Result>} */
const post = async (action, body) => {
  try {
    const result = await call(`api/change/${action}`, { body });
    return result.error ? { ...result, message: errorOf(result.error) } : result;
  } catch (error) {
    // A gateway may respond with 5xx although the node has the request.
    const { status = 500, message } = /** @type {Error & {status?: number}} */ (error);
    return { outcome: status < 500 && action === "apply" ? "unsent" : "lost", message };
  }
};

export function newAttempt() {
  let id = "";
  const attempt = {
    isCancelled: false,
    /** @type {(change: object, accepted: object, onWait: (reason: string) => void) => Promise<Result>} */
    apply: async (change, accepted, onWait) => {
      while (!attempt.isCancelled) {
        id = newId();
        const result = await post("apply", { id, change, accepted });
        if (result.outcome !== "waiting") return result;
        onWait(result.message ?? "");
        await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      }
      return { outcome: "cancelled" };
    },
    /** Cancels the attempt unless its write has started, and returns what the node knows of it. @type {() => Promise<Result>} */
    settle: async () => (id ? post("cancel", { id }) : { outcome: "cancelled" }),
  };
  return attempt;
}
