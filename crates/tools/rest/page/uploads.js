// Tiered storage: what each topic has in the store, how far its uploads lag, and the errors.

import { call, live } from "./api.js";
import { badge, h, notice, replace, section, topicLink } from "./dom.js";
import { duration, size, visible } from "./format.js";
import { numbers, table } from "./table.js";

/** @typedef {{name: string, remote_bytes: number, lag_bytes: number, lag_ms: number, error: string | null}} Topic */
/** @typedef {{topics: Topic[], errors: {broker: number, error: string}[], missing: number[]}} Uploads */

/** Uploads lag if they have made no progress for so long, as in `dohle status`. */
const LAG_MS = 15 * 60_000;

/** @param {Uploads["errors"][number]} failure */
const ofBroker = ({ broker, error }) => `Node ${broker} cannot use tiered storage: ${visible(error)}`;

/** @param {Topic} topic */
function state({ error, lag_ms }) {
  if (error) return [badge("Error", "bad"), " ", visible(error)];
  return lag_ms > LAG_MS ? badge(`Stalled for ${duration(lag_ms)}`, "warn") : badge("OK", "good");
}

/** A section that stays hidden in a cluster without tiered storage. @param {AbortSignal} signal */
export function uploadView(signal) {
  /** @param {Topic} topic */
  const name = (topic) => topic.name;
  const list = table({
    label: "Tiered topics",
    empty: "No broker leads a tiered partition.",
    columns: [
      { title: "Topic", class: "name", value: name, cell: (/** @type {Topic} */ topic) => topicLink(topic.name) },
      numbers("In the store", (/** @type {Topic} */ topic) => topic.remote_bytes, size),
      numbers("Waiting for upload", (/** @type {Topic} */ topic) => topic.lag_bytes, size),
      { title: "State", cell: state },
    ],
  });
  const [view, problems] = [h("div", { hidden: true }), h("div")];
  const update = async () => {
    /** @type {Uploads} */
    const { topics, errors, missing } = await call("api/uploads", { signal });
    const silent = missing.map((broker) => notice("", `Node ${broker} has not reported: its partitions are not counted.`));
    replace(problems, [...errors.map((failure) => notice("bad", ofBroker(failure))), ...silent]);
    list.set(topics);
    view.hidden = topics.length + errors.length === 0;
  };
  replace(view, section("Tiered storage", live(signal, 10_000, [problems, list.node], update)));
  return view;
}
