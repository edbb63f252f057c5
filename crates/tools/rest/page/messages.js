// The messages of a topic: search, live tail, and one message in full.

import { call, pause, request } from "./api.js";
import { decode, dump, json, line, textOf } from "./bytes.js";
import { badge, button, copyButton, dialog, field, h, input, muted, notice, remember, replace, section, select } from "./dom.js";
import { downloadMatches, saveFile } from "./download.js";
import { count, counted, size, sum, time, visible } from "./format.js";
import { copyMessage } from "./records.js";
import { schemaOf } from "./schemas.js";
import { numbers, table } from "./table.js";

const PAGE = 50;
const ROWS_MAX = 1000;
const TAIL_ROWS_MAX = 200;
const TAIL_PAUSE_MS = 500;
/** Of an opened key or value; the download has all. */
const SHOWN_BYTES_MAX = 256 * 1024;

const FORMATS = Object.entries({ auto: "Automatic", raw: "Text or hex", integer: "Integer", message_pack: "MessagePack" });

const offsetsIn = (stretches) => sum(stretches, ([, from, to]) => to - from);

export function messages(topic, parameters, signal) {
  const [status, downloads, more] = [h("div", { class: "progress" }), h("div"), h("div", { class: "pager" })];
  const list = table({ label: "Messages", pageRows: ROWS_MAX, columns: columns(topic) });
  const tail = button("Live tail", () => (tail.ariaPressed === "true" ? stopTail() : start(true)));
  const form = searchForm(parameters, tail, () => start(false));
  let running = new AbortController();
  signal.addEventListener("abort", () => running.abort());
  addEventListener("produced", () => tail.ariaPressed === "true" || start(false), { signal });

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
    remember({ offset: "", time: "", committed: "", ...values });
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
      search.rows = [...search.rows, ...found].slice(-ROWS_MAX);
      list.set(search.rows);
      tell(search, stop);
    } while (search.left.length && search.found < wanted);
    tell(search, false);
  }

  function tell(search, stop) {
    const searched = search.total - offsetsIn(search.left);
    const isFiltered = ["key", "text", "fields"].some((name) => search.query[name] !== undefined);
    const scope = isFiltered ? ` in ${count(searched)} of ${counted(search.total, "offset")}` : search.left.length ? ", and more" : "";
    const text = search.found || stop || isFiltered ? `${counted(search.found, "message")}${scope}` : "There are no messages here.";
    const saver = ([format, name]) => button(`Download ${name}`, () => run((own) => save(search, format, own)), "small");
    const savers = !stop && search.found > 0 && Object.entries({ jsonl: "JSON lines", csv: "CSV" }).map(saver);
    replace(status, h("span", { class: stop ? "loading" : "muted" }, text), stop, offline(search), undecoded(search));
    replace(downloads, savers);
    replace(more, !stop && search.left.length > 0 && button("Load more", () => run((own) => nextPage(search, own))));
  }

  async function save(shown, format, own) {
    const stop = button("Stop", () => run(() => tell(shown, false)), "small");
    const progress = h("span", { class: "loading" }, "Collecting…");
    replace(status, progress, stop);
    const { saved, warnings } = await downloadMatches(shown.query, format, own, (bytes) => replace(progress, `Collected ${size(bytes)}…`));
    tell(shown, false);
    replace(status, muted(`Saved ${counted(saved, "message")}`), warnings.map((text) => notice("warn", visible(text))));
  }

  /** Asks for the newest of what has come since the last time. A reader cannot follow more than a page each time. */
  async function follow({ offset, time_ms, ...query }, own) {
    const ends = new Map();
    let [rows, passed] = [[], 0];
    while (!own.aborted) {
      // At first each partition is read from its end. One that is added later is read whole.
      const from = ends.size ? { offsets: [...ends] } : { offset: Number.MAX_SAFE_INTEGER };
      const search = { query: { ...query, newest_first: true, ...from }, found: 0 };
      try {
        const fresh = [];
        do fresh.push(...(await step(search, PAGE - search.found, own)));
        while (search.left.length && search.found < PAGE);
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

  start(false);
  return h("div", { class: "messages" }, form, h("div", { class: "outcome" }, status, downloads), list.node, more);
}

/** One request of a search, which notes where the next goes on. */
export async function step(search, wanted, signal) {
  const answer = await call("api/messages", { signal, body: { ...search.query, count: wanted, left: search.left, span: search.span } });
  const isStuck = search.span === 1 && !answer.messages.length && answer.left.length && offsetsIn(answer.left) === offsetsIn(search.left);
  if (isStuck) throw new Error("The brokers send no messages. Try again later.");
  search.searched ??= answer.searched;
  search.total ??= offsetsIn(answer.searched);
  search.offline = [...new Set([...(search.offline ?? []), ...answer.offline])];
  Object.assign(search, { left: answer.left, span: answer.span, found: search.found + answer.messages.length });
  search.undecoded ??= answer.undecoded;
  const formats = { key: search.query.key_format, value: search.query.value_format };
  return answer.messages.map((message) => ({ ...message, formats, key: decode(message.key), value: decode(message.value) }));
}

const offline = (search) => search.offline.length > 0 && notice("warn", `Skipped because there is no leader: partition ${search.offline.join(", ")}.`);

const undecoded = (search) => search.undecoded && notice("warn", `Some messages are searched and shown undecoded or unchecked. ${visible(search.undecoded)}`);

function queryOf(topic, values) {
  const number = (text) => (text ? Number(text) : undefined);
  return {
    topic,
    newest_first: values.from === "newest",
    committed_only: Boolean(values.committed),
    partition: number(values.partition),
    offset: number(values.offset),
    time_ms: values.time ? new Date(values.time).getTime() : undefined,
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
    field("Time", input("time", { type: "datetime-local", step: 1, required: true, value: given.time })),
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
    field("Partition", input("partition", { type: "number", min: 0, max: 2 ** 31 - 1, placeholder: "All", value: given.partition })),
    field("Key is", input("key", { placeholder: "Text or 0x…", value: given.key })),
    field("Contains", input("text", { type: "search", placeholder: "In key, value or header", value: given.text })),
    field("Value's fields", input("fields", { placeholder: "customer.id = 42 && total > 10", value: given.fields })),
    format("Key as", "key_format"),
    format("Value as", "value_format"),
    h("label", { class: "check" }, input("committed", { type: "checkbox", checked: Boolean(given.committed) }), "Committed only"),
    h("button", { class: "primary" }, "Search"),
    tail,
  );
}

function columns(topic) {
  const label = (message) => `Open offset ${message.offset} of partition ${message.partition}`;
  return [
    { title: "Time", class: "tight", cell: (message) => button(time(message.time_ms, true), () => openMessage(topic, message), "link", label(message)) },
    numbers("Partition", (message) => message.partition),
    numbers("Offset", (message) => message.offset, String),
    { title: "Key", class: "data key", cell: (message) => line(message.key, 60) },
    { title: "Value", class: "data value", cell: (message) => line(message.value) },
    { title: "Format", class: "tight", cell: ({ key, value }) => [key?.problem && formatBadge(key, "Key: "), value && formatBadge(value)] },
  ];
}

function formatBadge(part, prefix = "") {
  if (part.problem) {
    const text = part.is_invalid ? (part.decoded ? "Violates its schema" : "Cannot be decoded") : "Not decoded";
    return Object.assign(badge(prefix + text, part.is_invalid ? "bad" : "warn"), { title: visible(part.problem) });
  }
  return badge(part.decoded?.format ?? (textOf(part) === null ? "Binary" : "Text"));
}

/** `action` is a further button. Returns the dialog. */
export function openMessage(topic, message, action) {
  const headers = table({
    label: "Headers",
    pageRows: ROWS_MAX,
    columns: ["Name", "Value"].map((title, side) => ({ title, class: "data", cell: (header) => line(decode(header[side]), 2048) })),
  });
  headers.set(message.headers);
  const unshown = message.header_count - message.headers.length;
  const copy = (text, target) => button(text, () => copyMessage(topic, message, target));
  return dialog(
    `Partition ${message.partition}, offset ${message.offset}`,
    "drawer",
    h("p", { class: "muted" }, time(message.time_ms, true)),
    h("div", { class: "tools" }, action, copy("Copy to another topic", ""), copy("Produce again", topic)),
    ["Key", "Value"].map((title) => part(topic, message, title)),
    message.header_count > 0 && section("Headers", headers.node, unshown > 0 && muted(`and ${count(unshown)} more`)),
  );
}

function part(topic, message, title) {
  const name = title.toLowerCase();
  const { partition, offset, [name]: first } = message;
  if (!first?.size && !first?.decoded) return section(title, line(first), first?.problem && notice("warn", visible(first.problem)));
  const [content, forms, note] = [h("pre", { tabindex: 0, "aria-label": title }), h("span", { class: "forms" }), h("div")];
  const failed = (error) => replace(note, notice("bad", error.message));
  const read = (more) => request("api/bytes", { query: { topic, partition, offset, part: name, ...more } });

  let { bytes, decoded } = first;

  function show(chosen) {
    const text = textOf({ bytes, size: first.size });
    const indented = text !== null && json(text);
    const asDecoded = decoded && { [decoded.format]: () => json(textOf(decoded)) ?? visible(textOf(decoded) ?? "") };
    const all = { ...asDecoded, ...(indented && { JSON: () => indented }), ...(text !== null && { Text: () => visible(text) }), Hex: () => dump(bytes) };
    chosen ??= Object.keys(all)[0];
    const choice = (form) => h("button", { class: "small", "aria-pressed": String(form === chosen), onclick: () => show(form) }, form);
    replace(forms, Object.keys(all).map(choice));
    replace(content, all[chosen]());
    const shown = chosen === decoded?.format ? decoded : { bytes, size: first.size };
    const isCut = shown.bytes.length < shown.size;
    const problem = first.problem && notice("warn", visible(first.problem));
    replace(note, isCut && muted(`The first ${size(shown.bytes.length)} are shown. Download it to see everything.`), problem);
  }

  async function download() {
    saveFile(await (await read()).blob(), `${topic}-${partition}-${offset}-${name}.bin`);
  }

  show();
  const readMore = async (more) => new Uint8Array(await (await read({ bytes_max: SHOWN_BYTES_MAX, ...more })).arrayBuffer());
  const showMore = async () => {
    if (decoded && decoded.bytes.length < decoded.size) decoded = { ...decoded, bytes: await readMore({ format: message.formats[name] }) };
    if (bytes.length < first.size) bytes = await readMore();
    if (bytes !== first.bytes || decoded !== first.decoded) show();
  };
  showMore().catch(failed);
  const save = button("Download", () => download().catch(failed), "small", `Download the ${name}`);
  const tools = h("div", { class: "tools" }, forms, muted(size(first.size)), copyButton(content, `Copy the ${name}`), save);
  return section(title, tools, content, note, schemaOf(topic, name, first));
}
