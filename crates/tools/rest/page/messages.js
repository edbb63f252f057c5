// The messages of a topic: search and live tail.

import { call, pause } from "./api.js";
import { decode } from "./bytes.js";
import { button, field, h, input, muted, notice, remember, replace, select, toast } from "./dom.js";
import { downloadMatches } from "./download.js";
import { count, counted, size, sum, visible } from "./format.js";
import { messageColumns, openMessage } from "./message.js";
import { table } from "./table.js";
import { timeField } from "./timefield.js";

const PAGE = 50;
const TAIL_ROWS_MAX = 200;
const TAIL_PAUSE_MS = 500;

const FORMATS = Object.entries({ auto: "Automatic", raw: "Text or hex", integer: "Integer", message_pack: "MessagePack" });

const offsetsIn = (stretches) => sum(stretches, ([, from, to]) => to - from);

export function messages(topic, parameters, signal) {
  const [status, downloads, more] = [h("div", { class: "progress" }), h("div"), h("div", { class: "pager" })];
  const list = table({ label: "Messages", pageRows: Number.MAX_SAFE_INTEGER, columns: messageColumns(open) });
  const tail = button("Live tail", () => (tail.ariaPressed === "true" ? stopTail() : start(true)));
  const form = searchForm(parameters, tail, () => start(false));
  let running = new AbortController();
  signal.addEventListener("abort", () => running.abort());
  addEventListener("produced", () => tail.ariaPressed === "true" || start(false), { signal });

  /** The address names the message while it is open. */
  function open(message) {
    remember({ open: `${message.partition}:${message.offset}` });
    openMessage(topic, message).addEventListener("close", () => signal.aborted || document.querySelector(".drawer[open]") || remember({ open: "" }));
  }

  async function openLinked(place) {
    const [partition, offset] = place.split(":").map(Number);
    const { key_format, value_format } = Object.fromEntries(new FormData(form));
    const [message] = await readMore({ query: { topic, partition, uncommitted: true, key_format, value_format }, left: [[partition, offset, offset + 1]], found: 0 }, 1, signal);
    if (message) open(message);
    else toast(`Partition ${partition} has no message at offset ${offset}.`);
  }

  /** Ends what runs, and gives the next task its own signal. */
  async function run(task) {
    running.abort();
    const own = (running = new AbortController()).signal;
    replace(more);
    replace(downloads);
    try {
      await task(own);
    } catch (error) {
      if (!own.aborted) replace(status, notice("bad", error.message));
    }
  }

  function stopTail() {
    tail.ariaPressed = "false";
    run(() => replace(status, muted("The tail is stopped.")));
  }

  function start(isTail) {
    tail.ariaPressed = String(isTail);
    const values = Object.fromEntries(new FormData(form));
    remember({ offset: "", time: "", uncommitted: "", ...values });
    list.set([]);
    replace(status, h("span", { class: "loading" }, "Reading…"));
    const query = queryOf(topic, values);
    return run((own) => (isTail ? follow(query, own) : nextPage({ query, rows: [], found: 0 }, own)));
  }

  async function nextPage(search, own) {
    const stop = button("Stop", () => run(() => tell(search, false)), "small");
    const wanted = search.found + PAGE;
    do {
      const found = await step(search, wanted - search.found, own);
      if (found.length) list.set((search.rows = [...search.rows, ...found]));
      tell(search, stop);
    } while (search.left.length && search.found < wanted);
    tell(search, false);
  }

  function tell(search, stop) {
    const searched = search.total - offsetsIn(search.left);
    const isFiltered = ["key", "text", "fields", "until_ms"].some((name) => search.query[name] !== undefined);
    const scope = isFiltered ? ` in ${count(searched)} of ${counted(search.total, "offset")}` : search.left.length ? ", and more" : "";
    const text = search.found || stop || isFiltered ? `${counted(search.found, "message")}${scope}` : "There are no messages here.";
    const saver = ([format, name]) => button(`Download ${name}`, () => run((own) => save(search, format, own)), "small");
    const savers = !stop && search.found > 0 && Object.entries({ jsonl: "JSON lines", csv: "CSV" }).map(saver);
    const hints = !stop && !search.found && search.hints?.map((hint) => notice("warn", visible(hint)));
    replace(status, h("span", { class: stop ? "loading" : "muted" }, text), stop, hints, offline(search), heldBack(search), undecoded(search));
    replace(downloads, savers);
    replace(more, !stop && search.left.length > 0 && button("Load more", () => run((own) => nextPage(search, own))));
  }

  async function save(shown, format, own) {
    const stop = button("Stop", () => run(() => tell(shown, false)), "small");
    const progress = h("span", { class: "loading" }, "Collecting…");
    replace(status, progress, stop);
    const collecting = downloadMatches(shown.query, format, own, (bytes) => replace(progress, `Collected ${size(bytes)}…`));
    const { saved, warnings } = await collecting.finally(() => own.aborted || tell(shown, false));
    replace(status, muted(`Saved ${counted(saved, "message")}`), warnings.map((text) => notice("warn", visible(text))));
  }

  /** Asks for the newest of what has come since the last time. A reader cannot follow more than a page each time. */
  async function follow({ offset, time_ms, until_ms, ...query }, own) {
    const ends = new Map();
    let [rows, passed] = [[], 0];
    while (!own.aborted) {
      // At first each partition is read from its end. One that is added later is read whole.
      const from = ends.size ? { offsets: [...ends] } : { offset: Number.MAX_SAFE_INTEGER };
      const search = { query: { ...query, newest_first: true, ...from }, found: 0 };
      try {
        const fresh = await readMore(search, PAGE, own);
        for (const partition of search.offline) if (!ends.has(partition)) ends.set(partition, Number.MAX_SAFE_INTEGER);
        for (const [partition, , end] of search.searched) ends.set(partition, end);
        passed += offsetsIn(search.left);
        if (fresh.length) list.set((rows = [...fresh, ...rows].slice(0, TAIL_ROWS_MAX)));
        const skipped = passed > 0 && muted(`${counted(passed, "offset")} came too fast to be shown.`);
        replace(status, h("span", { class: "following" }, "Waiting for new messages."), skipped, offline(search), undecoded(search));
      } catch (error) {
        if (own.aborted || error.status < 500) throw error;
        replace(status, notice("bad", `${error.message} Retrying.`));
      }
      await pause(TAIL_PAUSE_MS, own);
    }
  }

  // A time leaves the form with its zone only once the form is in the page.
  queueMicrotask(() => start(false));
  if (/^\d+:\d+$/.test(parameters.open)) openLinked(parameters.open).catch((error) => signal.aborted || toast(error.message));
  return h("div", { class: "messages" }, form, h("div", { class: "outcome" }, status, downloads), list.node, more);
}

/** The next messages of a search; fewer than wanted only at its end. */
export async function readMore(search, wanted, signal) {
  const found = [];
  do found.push(...(await step(search, wanted - found.length, signal)));
  while (search.left.length && found.length < wanted);
  return found;
}

/** One request of a search, which notes where the next goes on. */
async function step(search, wanted, signal) {
  const answer = await call("api/messages", { signal, body: { ...search.query, count: wanted, left: search.left, span: search.span } });
  const isStuck = search.span === 1 && !answer.messages.length && answer.left.length && offsetsIn(answer.left) === offsetsIn(search.left);
  if (isStuck) throw new Error("The brokers send no messages. Try again later.");
  search.searched ??= answer.searched;
  search.total ??= offsetsIn(answer.searched);
  search.offline = [...new Set([...(search.offline ?? []), ...answer.offline])];
  Object.assign(search, { left: answer.left, span: answer.span, found: search.found + answer.messages.length });
  search.undecoded ??= answer.undecoded;
  search.held_back ??= answer.held_back;
  // A hint holds only if every step gives it.
  if (answer.hints) search.hints = answer.hints.filter((hint) => search.hints?.includes(hint) ?? true);
  const formats = { key: search.query.key_format, value: search.query.value_format };
  return answer.messages.map((message) => ({ ...message, formats, key: decode(message.key), value: decode(message.value) }));
}

const offline = (search) => search.offline.length > 0 && notice("warn", `Skipped because there is no leader: partition ${search.offline.join(", ")}.`);

const heldBack = ({ held_back }) =>
  held_back?.length > 0 && notice("", `An open transaction holds back the newest messages of partition ${held_back.join(", ")}. Tick "Include uncommitted" to see them.`);

const undecoded = (search) => search.undecoded && notice("warn", `Some messages are searched and shown undecoded or unchecked. ${visible(search.undecoded)}`);

function queryOf(topic, values) {
  const number = (text) => (text ? Number(text) : undefined);
  return {
    topic,
    newest_first: values.from === "newest",
    uncommitted: Boolean(values.uncommitted),
    partition: number(values.partition),
    offset: number(values.offset),
    time_ms: values.time ? Date.parse(values.time) : undefined,
    until_ms: values.until ? Date.parse(values.until) : undefined,
    key: values.key || undefined,
    text: values.text || undefined,
    fields: values.fields.trim() || undefined,
    key_format: values.key_format,
    value_format: values.value_format,
  };
}

function searchForm(given, tail, search) {
  const starts = Object.entries({ newest: "Newest", oldest: "Oldest", offset: "Offset", time: "Time" });
  const from = select("from", "Start at", starts, given.from);
  const places = [
    field("Offset", input("offset", { type: "number", min: 0, max: Number.MAX_SAFE_INTEGER, required: true, value: given.offset })),
    timeField("Time", "time", { required: true, value: given.time }).node,
  ];
  const showPlace = () => {
    for (const place of places) {
      const control = place.querySelector("input");
      place.hidden = control.disabled = control.name !== from.value;
    }
  };
  from.addEventListener("change", () => {
    showPlace();
    if (places.every((place) => place.hidden)) search();
  });
  showPlace();
  const format = (label, name) => field(label, Object.assign(select(name, label, FORMATS, given[name]), { onchange: search }));
  const onsubmit = (event) => {
    event.preventDefault();
    search();
  };
  return h(
    "form",
    { class: "search", role: "search", onsubmit },
    field("Start at", from),
    places,
    timeField("Before", "until", { value: given.until }).node,
    field("Partition", input("partition", { type: "number", min: 0, max: 2 ** 31 - 1, placeholder: "All", value: given.partition })),
    field("Key is", input("key", { placeholder: "Text or 0x…", value: given.key })),
    field("Contains", input("text", { type: "search", placeholder: "In key, value or header", value: given.text })),
    field("Value's fields", input("fields", { placeholder: "customer.id = 42 && total > 10", value: given.fields })),
    format("Key as", "key_format"),
    format("Value as", "value_format"),
    h("label", { class: "check" }, input("uncommitted", { type: "checkbox", checked: Boolean(given.uncommitted) }), "Include uncommitted"),
    h("button", { class: "primary" }, "Search"),
    tail,
  );
}
