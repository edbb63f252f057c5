// A time series chart. The pointer and the arrow keys pick a point to read.

import { h, replace, svg } from "./dom.js";
import { count, short, time } from "./format.js";

const [HEIGHT, LEFT, RIGHT, TOP, BOTTOM] = [200, 48, 12, 12, 24];
const SPAN_MS_MIN = 30_000;

/** The least of 2, 4, 10, 20, 40, … that is not below the number, so that its half is round too. */
function ceiling(number) {
  const power = 10 ** Math.floor(Math.log10(Math.max(number, 2)));
  return [2, 4, 6, 8, 10].map((factor) => factor * power).find((top) => top >= number);
}

/** Points are pairs of milliseconds and a number. `set` takes those that are worked out, those that are measured, and times to mark. */
export function chart(label, { empty = "The group has no committed offsets.", format = count } = {}) {
  const node = svg("svg", { class: "chart", height: HEIGHT, role: "img", tabindex: 0, "aria-label": `${label}. The arrow keys pick a point.` });
  const reading = h("output", { "aria-live": "off" });
  let [worked, measured, marks, picked, x] = [[], [], [], null, null];
  const all = () => [...worked, ...measured];

  function draw() {
    const points = all();
    const width = node.getBoundingClientRect().width;
    if (!points.length || !width) {
      reading.textContent = points.length ? "" : empty;
      return replace(node);
    }
    const end = points.at(-1)[0];
    const begin = Math.min(points[0][0], end - SPAN_MS_MIN);
    const top = ceiling(points.reduce((most, [, value]) => Math.max(most, value), 0));
    x = (ms) => Math.round(LEFT + ((ms - begin) / (end - begin)) * (width - LEFT - RIGHT));
    const y = (value) => Math.round(HEIGHT - BOTTOM - (value / top) * (HEIGHT - BOTTOM - TOP));
    const path = (line) => line.map(([ms, value], index) => `${index ? "L" : "M"}${x(ms)} ${y(value)}`).join("");
    const level = (value) => [
      svg("path", { class: "grid", d: `M${LEFT} ${y(value)}H${width - RIGHT}` }),
      svg("text", { x: LEFT - 8, y: y(value) + 4, "text-anchor": "end" }, short(value)),
    ];
    const tick = (share) => {
      const ms = begin + share * (end - begin);
      return svg("text", { x: x(ms), y: HEIGHT - 4, "text-anchor": { 0: "start", 1: "end" }[share] ?? "middle" }, time(ms).slice(11, 19));
    };
    const [ms, value] = points.find(([ms]) => ms === picked) ?? points.at(-1);
    replace(
      node,
      [0, top / 2, top].map(level),
      (width > 500 ? [0, 0.25, 0.5, 0.75, 1] : [0, 1]).map(tick),
      svg("path", { class: "area", d: `${path(points)}V${y(0)}H${x(points[0][0])}Z` }),
      svg("path", { class: "line worked", d: path([...worked, ...measured.slice(0, 1)]) }),
      svg("path", { class: "line", d: path(measured) }),
      marks.filter((ms) => ms >= begin && ms <= end).map((ms) => svg("path", { class: "mark", d: `M${x(ms)} ${y(0) - 8}l5 8h-10z` })),
      svg("circle", { cx: x(ms), cy: y(value), r: 4 }),
    );
    replace(reading, h("strong", null, format(value)), ` at ${time(ms)}`);
  }

  const pick = (ms) => {
    picked = ms;
    draw();
  };
  node.addEventListener("pointermove", (event) => {
    const distance = ([ms]) => Math.abs(x(ms) - event.clientX + node.getBoundingClientRect().left);
    if (x && all().length) pick(all().reduce((best, point) => (distance(point) < distance(best) ? point : best))[0]);
  });
  node.addEventListener("keydown", (event) => {
    const times = all().map(([ms]) => ms);
    const at = times.includes(picked) ? times.indexOf(picked) : times.length - 1;
    const next = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: times.length - 1 }[event.key];
    if (next === undefined) return;
    event.preventDefault();
    reading.ariaLive = "polite";
    pick(times[Math.max(0, next)]);
  });
  node.addEventListener("pointerleave", () => pick(null));
  node.addEventListener("blur", () => (reading.ariaLive = "off"));
  const frame = h("div", null, node);
  new ResizeObserver(draw).observe(frame);
  return {
    node: frame,
    reading,
    set(...data) {
      [worked, measured, marks] = data;
      draw();
    },
  };
}
