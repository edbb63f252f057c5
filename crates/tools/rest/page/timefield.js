// A field for a time. It is typed in the browser's zone, which its label names, and leaves the form with that zone.

import { field, h, input } from "./dom.js";
import { isoTime, localTime, zoneOffset } from "./format.js";

/** The time of each field. @type {WeakMap<Element, () => number | undefined>} */
const times = new WeakMap();

addEventListener("formdata", (event) => {
  const { target, formData } = /** @type {FormDataEvent} */ (event);
  for (const control of /** @type {HTMLFormElement} */ (target).querySelectorAll("input")) {
    const ms = times.get(control)?.();
    if (ms !== undefined) formData.set(control.name, isoTime(ms));
  }
});

/** `value` is a time of ISO 8601. @type {(label: string, name: string, options?: {value?: string, required?: boolean}) => {node: HTMLElement, control: HTMLInputElement, ms: () => number | undefined}} */
export const timeField = (label, name, { value = "", required = false } = {}) => {
  const givenMs = Date.parse(value);
  const control = input(name, { type: "datetime-local", step: givenMs % 1000 ? "any" : 1, min: "1970-01-02T00:00", max: "9998-01-01T00:00", required });
  if (givenMs >= 0) control.value = localTime(givenMs);
  const given = control.value;
  const ms = () => {
    if (control.disabled || !control.value) return undefined;
    // When the clocks go back, the same local time comes twice.
    const typed = control.value === given ? givenMs : Date.parse(control.value);
    return Number.isNaN(typed) ? undefined : typed;
  };
  const title = h("span", null);
  const nameZone = () => {
    title.textContent = `${label} (${Intl.DateTimeFormat().resolvedOptions().timeZone}, ${zoneOffset(ms() ?? Date.now())})`;
  };
  control.addEventListener("input", nameZone);
  nameZone();
  times.set(control, ms);
  return { node: field(title, control, undefined), control, ms };
};
