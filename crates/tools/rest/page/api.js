// HTTP requests to the node, and polling for the parts of a page that are visible.

import { h, notice, replace } from "./dom.js";
import { time } from "./format.js";

/** What /api/cluster has said last. @type {Record<string, any>} */
export const cluster = {};

/**
 * The value of `Authorization` and the user's name. They last as long as the tab, or until any tab logs out.
 * A duplicated tab has its own copy, so a login counts only while the mark of the latest logout, which all tabs share, is unchanged.
 */
export const session = {
  get() {
    const login = JSON.parse(sessionStorage.getItem("login"));
    return login?.after === localStorage.getItem("logout") ? login : null;
  },
  set: (login) => sessionStorage.setItem("login", JSON.stringify(login && { ...login, after: localStorage.getItem("logout") })),
  endEverywhere: () => localStorage.setItem("logout", `${Date.now()} ${Math.random()}`),
};

/** The sentence for an error body of the node. */
export function errorOf({ error_code, message }) {
  if (error_code === 40301) return `Your user is not authorized for this. ${message}`;
  return error_code === 40403 ? "There is no such topic." : message;
}

/**
 * The response, if it is a success. Paths are relative, so a gateway may put the console below one of its own.
 * @param {string} path
 * @param {{method?: string, query?: object, body?: object, signal?: AbortSignal, login?: {authorization: string}}} options
 */
export async function request(path, { method, query, body, signal, login = session.get() } = {}) {
  const headers = { "X-Dohle-Console": "1" };
  if (login) Object.assign(headers, { Authorization: login.authorization, "X-Dohle-Login": "1" });
  if (body) headers["Content-Type"] = "application/json";
  const url = query ? `${path}?${new URLSearchParams(query)}` : path;
  const options = { method: method ?? (body ? "POST" : "GET"), headers, signal, body: body && JSON.stringify(body) };
  const response = await fetch(url, options).catch((error) => {
    throw signal?.aborted ? error : new Error("The node that serves this page is not responding.");
  });
  if (response.ok) return response;
  const told = await response.json().catch(() => ({}));
  if (response.status === 401) dispatchEvent(new Event("unauthorized"));
  throw Object.assign(new Error(errorOf(told) ?? `HTTP ${response.status}`), { status: response.status });
}

export async function call(path, options) {
  const response = await request(path, options);
  return response.status === 204 ? null : response.json();
}

/** A path of version 3 of the REST API. */
export const v3 = (...segments) => ["v3/clusters", cluster.id, ...segments].join("/");

export const loadCluster = async (options) => Object.assign(cluster, await call("api/cluster", options));

/** Ends after this time, but not while the tab is hidden; at once when the page is left, or something was changed. */
export function pause(ms, signal) {
  return new Promise((resolve) => {
    const waiting = new AbortController();
    const end = () => {
      clearTimeout(timer);
      waiting.abort();
      resolve();
    };
    const timer = setTimeout(() => (document.hidden ? document.addEventListener("visibilitychange", end, waiting) : end()), ms);
    signal.addEventListener("abort", end, waiting);
    addEventListener("changed", end, waiting);
  });
}

/**
 * Shows `content` once `update` has filled it, and calls that again and again. An error stands above what was shown last, and so does its
 * time once that is more than two refreshes ago. After a slow update the pause is `backOff` times as long as that took.
 */
export function live(signal, ms, content, update, backOff = 4) {
  const [problem, age] = [h("div", null, h("p", { class: "loading" }, "Loading…")), h("div", { class: "age" })];
  const body = h("div", { hidden: true }, content);
  // Whoever selects text wants it to stay.
  const isSelected = () => !getSelection().isCollapsed && body.contains(getSelection().anchorNode);
  let [updatedMs, aging] = [];
  const markStale = () => {
    if (updatedMs === undefined) return;
    const why = isSelected() ? "Updates are paused while text is selected." : "It may be out of date.";
    replace(age, notice("warn", `This is the state of ${time(updatedMs)}. ${why}`));
    body.classList.add("stale");
  };
  const refresh = async () => {
    await update();
    updatedMs = Date.now();
    clearTimeout(aging);
    aging = setTimeout(markStale, 2 * ms);
    replace(problem);
    replace(age);
    body.hidden = false;
    body.classList.remove("stale");
  };
  const repeat = async () => {
    while (!signal.aborted) {
      const began = performance.now();
      try {
        if (!isSelected()) await refresh();
      } catch (error) {
        replace(problem, notice(error.status === 403 ? "" : "bad", error.message));
        markStale();
        if (error.status === 403) return;
      }
      await pause(Math.max(ms, Math.min(30_000, backOff * (performance.now() - began))), signal);
    }
  };
  repeat();
  return h("div", null, problem, age, body);
}

/** Shows a table with the rows that `load` returns. */
export const liveTable = (signal, ms, table, load) => live(signal, ms, table.node, async () => table.set(await load()));
