// The dialog for every change: its fields, the node's preview, the equivalent command, and what has happened.

import { call, cluster } from "./api.js";
import { newAttempt } from "./attempt.js";
import { button, copyButton, dialog, field, h, input, notice, replace, toast } from "./dom.js";
import { visible } from "./format.js";
import { showPreview } from "./plan.js";

/** The pause in typing after which a preview is requested. */
const TYPING_MS = 200;
/** The node stops a change that costs more than the user has seen, so without a preview only a harmless one is applied. */
const NOTHING_SEEN = { costs: {} };

/**
 * `request` turns the values of the fields into the change for the node, and `previewRequest` into one without secrets.
 * With `hasPreview: false`, a preview is shown only if the change turns out to cost something, and `request` may be asynchronous.
 * `details` shows the part of the preview that only this kind of change has. `command` is left out where no tool does the same.
 * `done` gets the result and the values, and may return another sentence to show. `confirm` is a name that has to be typed first.
 * @param {{title: string, verb: string, request: Function, previewRequest?: Function, hasPreview?: boolean, details?: Function, fields?: unknown, command?: Function, done?: Function, confirm?: string, uncertain?: string}} dialog
 * @returns {{showPreview: () => void}}
 */
export function change(options) {
  const { title, verb, fields, command, request, previewRequest = request, hasPreview = true, details, done, confirm } = options;
  const { uncertain = "The change may have been applied." } = options;
  const [equivalent, planned, consent, problem] = [h("code"), h("div", { role: "status" }), h("div"), h("div")];
  const [submit, dismiss] = [h("button", null, verb), button("Cancel", onCancel)];
  const form = h(
    "form",
    { oninput, onsubmit },
    cluster.is_read_only && notice("", "This console is read-only.", command && " Use the command instead."),
    fields,
    planned,
    consent,
    confirm && field(`Type ${confirm} to confirm`, input("confirm")),
    command && h("div", { class: "command" }, h("div", null, "Equivalent command", copyButton(equivalent, "Copy the command")), equivalent),
    problem,
    h("div", { class: "actions" }, dismiss, submit),
  );
  const values = () => Object.fromEntries(new FormData(form));
  /** The preview on display, which belongs to the present values. */
  let preview = null;
  /** Set while a preview is on its way. */
  let planning = null;
  /** The attempt in progress, and one whose response was lost. */
  let running = null;
  let unsettled = null;

  function update() {
    const given = values();
    equivalent.textContent = command?.(given, preview?.details);
    const isUnconfirmed = (Boolean(confirm) && given.confirm !== confirm) || (Boolean(preview?.consent) && !given.consent);
    submit.disabled = cluster.is_read_only || Boolean(running) || (!unsettled && (Boolean(planning) || isUnconfirmed));
    submit.textContent = unsettled ? "Check the result" : verb;
    submit.className = confirm || preview?.notes.some(([tone]) => tone === "warn") ? "danger solid" : "primary";
    dismiss.textContent = running?.isCancelled || unsettled ? "Close" : "Cancel";
  }

  function setPreview(latest) {
    planning?.abort();
    planning = null;
    preview = latest;
    replace(planned, preview && showPreview(preview, preview.details && details?.(preview.details)));
    consent.replaceChildren(...(preview?.consent ? [h("label", { class: "check" }, input("consent", { type: "checkbox" }), preview.consent)] : []));
    update();
  }

  async function plan(delayMs) {
    setPreview(null);
    replace(problem);
    if (!form.matches(":valid")) return;
    planning = new AbortController();
    const { signal } = planning;
    replace(planned, h("p", { class: "loading" }, "Working out what this does…"));
    update();
    try {
      await new Promise((resolve) => setTimeout(resolve, delayMs));
      const latest = await call("api/change/preview", { body: await previewRequest(values()), signal });
      if (!signal.aborted) setPreview(latest);
    } catch (error) {
      if (signal.aborted) return;
      setPreview(null);
      report("bad", error.message);
    }
  }

  function oninput({ target }) {
    if (["confirm", "consent"].includes(target.name) || unsettled) update();
    else if (hasPreview) plan(TYPING_MS);
    else setPreview(null);
  }

  /** After the dialog is closed, the text appears as a toast. */
  function report(tone, text) {
    replace(problem, notice(tone, visible(text)));
    if (!shown.open) toast(`${title}: ${visible(text)}`);
  }

  async function onsubmit(event) {
    event.preventDefault();
    if (running) return;
    const attempt = unsettled ?? Object.assign(newAttempt(), { given: values() });
    const { costs, pinned } = preview ?? NOTHING_SEEN;
    const onWait = (reason) => attempt.isCancelled || report("", reason);
    running = attempt;
    update();
    replace(problem, h("p", { class: "loading" }, "Waiting for the cluster…"));
    try {
      const result = unsettled ? await attempt.settle() : await attempt.apply({ ...(await request(attempt.given)), ...pinned }, costs, onWait);
      running = null;
      await conclude(attempt, result);
    } catch (error) {
      running = null;
      report("bad", error.message);
    }
    update();
  }

  async function conclude(attempt, result) {
    const { outcome, message } = result;
    const wasLost = unsettled !== null;
    unsettled = outcome === "lost" || outcome === "running" ? attempt : null;
    if (["applied", "partial", "unknown"].includes(outcome)) setTimeout(() => dispatchEvent(new Event("changed")));
    if (outcome === "applied") {
      const sentence = (await done?.(result, attempt.given)) ?? message;
      toast(`${attempt.isCancelled ? "It was too late to cancel. " : ""}${visible(sentence)}`);
      shown.close();
    } else if (outcome === "cancelled" && !wasLost) {
      toast("Cancelled. Nothing was changed.");
      shown.close();
    } else if (outcome === "outdated") {
      const before = preview ? "It would now cost more than the preview showed." : "Read the preview first.";
      // The user may have edited the fields while the node was working.
      const isCurrent = Object.entries(values()).every(([name, value]) => name === "consent" || value === attempt.given[name]);
      if (isCurrent) setPreview(result.preview);
      report("bad", `Nothing was changed. ${before} Confirm again to go on.`);
    } else {
      const texts = {
        cancelled: "Nothing was changed.",
        unsent: `${message} Nothing was changed.`,
        refused: message,
        partial: `Only a part of the change is certain to have been applied. ${message}`,
        unknown: `${uncertain} Check before you repeat it. ${message}`,
        lost: `${uncertain} ${message}`,
        running: "The cluster has the change, but has not confirmed it yet.",
        unseen: `${uncertain} The node has no record of it, so check before you repeat it.`,
      };
      report("bad", texts[outcome]);
    }
  }

  /** The response to the attempt itself has the last word. Until then, this says what is known. */
  async function cancel(attempt) {
    attempt.isCancelled = true;
    update();
    report("", "Cancelling… Until the node confirms that, the change may still be applied.");
    const { outcome } = await attempt.settle();
    if (running === attempt && outcome === "running") report("warn", "It is too late to cancel: the change has been sent to the cluster.");
  }

  function onCancel() {
    if (running && !running.isCancelled && !unsettled) cancel(running);
    else shown.close();
  }

  const shown = dialog(title, "", form);
  shown.addEventListener("close", () => {
    planning?.abort();
    if (running && !running.isCancelled && !unsettled) cancel(running);
  });
  let hasWarned = false;
  shown.addEventListener("cancel", (event) => {
    const hasTyped = [...form.querySelectorAll("textarea")].some((area) => area.value !== area.defaultValue);
    if (hasWarned || !hasTyped || running) return;
    event.preventDefault();
    hasWarned = true;
    report("warn", "Press Esc again to discard what you have typed.");
  });
  update();
  if (hasPreview) plan(0);
  return { showPreview: () => form.reportValidity() && plan(0) };
}
