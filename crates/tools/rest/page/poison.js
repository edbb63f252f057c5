// From a group that stands still to the messages around its offset, among which the user looks for the cause.

import { call } from "./api.js";
import { badge, button, dialog, h, muted, notice, replace } from "./dom.js";
import { visible } from "./format.js";
import { messageColumns, openMessage } from "./message.js";
import { readMore } from "./messages.js";
import { skipMessage } from "./offsets.js";
import { table } from "./table.js";

/** @typedef {import("./message.js").Message} Message */
/** @typedef {{group: string, topic: string, partition: number, reason: string}} Stall */
/** @typedef {{topic: string, partition: number, committed: number | null, start: number | null, end: number | null}} Position */
/** @typedef {{type: string, why_only_near: string}} Group */

const BEFORE = 3;
const PAGE = 12;

/** What `dohle explain` says of all groups. Without it a page lacks only the marks. @type {(signal: AbortSignal) => Promise<Stall[]>} */
export const loadStalls = (signal) => call("api/stalls", { signal }).catch(() => []);

/** The first is the one that `explain` suspects. @type {(stalls: Stall[], show: (stall: Stall) => void) => HTMLElement | false} */
export const stallNotice = (stalls, show) => {
  /** @param {Stall} stall */
  const item = (stall) => h("li", null, `${visible(stall.reason)}. `, button("Show the messages", () => show(stall), "small"));
  const why = h("p", null, "The application may fail on one message, or wait for something else. Its log tells which.");
  return stalls.length > 0 && h("div", { class: "verdict bad" }, h("strong", null, "The group is stuck"), h("ul", null, stalls.map(item)), why);
};

/** @type {(name: string, group: Group, at: Position) => void} */
export const showAround = (name, group, { topic, partition, committed, start, end }) => {
  const offset = committed ?? start ?? 0;
  const status = h("div", null);
  /** @type {Message[]} */
  let rows = [];

  /** @param {Message} message */
  const open = (message) => {
    const closeBoth = () => {
      drawer.close();
      shown.close();
    };
    const skip = button("Skip this message", () => skipMessage(name, group.type, { topic, partition }, message.offset, closeBoth), "danger");
    const passed = notice("", "The group's offset is past this message. Its consumers do not get it again once they are restarted.");
    const drawer = openMessage(topic, message, message.offset < offset ? passed : skip);
  };
  /** @param {Message} message */
  const place = (message) => {
    if (message.offset < offset) return muted("passed");
    return message === rows.find((row) => row.offset >= offset) && badge("next", "accent");
  };
  const [time, , ...others] = messageColumns(open);
  const list = table({ label: "Messages", columns: [time, { title: "Group", class: "tight", cell: place }, ...others], pageRows: Number.MAX_SAFE_INTEGER });

  /** Brokers do not know a group's isolation level, so aborted messages are listed too. @type {(text: string, isBack: boolean, from: number, to: number) => {node: HTMLElement, load: (wanted: number) => Promise<void>}} */
  const pager = (text, isBack, from, to) => {
    const query = { topic, partition, newest_first: isBack, uncommitted: true, key_format: "auto", value_format: "auto" };
    const search = { query, left: [[partition, from, to]], found: 0 };
    /** @param {number} wanted */
    const load = async (wanted) => {
      node.disabled = true;
      try {
        const found = await readMore(search, wanted, undefined);
        rows = [...rows, ...found].sort((a, b) => a.offset - b.offset);
        list.set(rows, undefined);
        node.hidden = !search.left.length;
      } catch (error) {
        replace(status, notice("bad", /** @type {Error} */ (error).message));
      }
      node.disabled = false;
    };
    const node = button(text, () => load(PAGE), "small");
    return { node, load };
  };
  const [earlier, later] = [pager("Earlier messages", true, 0, offset), pager("Later messages", false, offset, end ?? offset)];
  const why = committed === null ? "The group has committed nothing here, so it may have stopped at any message." : `Any of these may have stopped the group: ${group.why_only_near}.`;
  const content = h("div", { class: "messages" }, notice("", why, " The application's log may name the offset."), status, earlier.node, list.node, later.node);
  const shown = dialog(`Messages around offset ${offset} of ${topic}, partition ${partition}`, "wide", content);
  earlier.load(BEFORE).then(() => later.load(PAGE));
};
