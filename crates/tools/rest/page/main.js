// The console's shell: routing, login and theme.

import { call, cluster, loadCluster, session } from "./api.js";
import { diagnosis } from "./diagnosis.js";
import { button, h, notice, toast } from "./dom.js";
import { visible } from "./format.js";
import { group } from "./group.js";
import { groups } from "./groups.js";
import { help, jump, onKey } from "./keys.js";
import { loginForm } from "./login.js";
import { mirrors } from "./mirrors.js";
import { node, nodes } from "./nodes.js";
import { finishSignIn, signOut } from "./oidc.js";
import { overview } from "./overview.js";
import { schema, schemas } from "./schemas.js";
import { security } from "./security.js";
import { topic } from "./topic.js";
import { topics } from "./topics.js";
import { traffic } from "./traffic.js";
import { transactions } from "./transactions.js";

/** A page gets the parameters of the address, and a signal that ends its calls when it is left. It returns its elements. */
const PAGES = { overview, diagnosis, topics, topic, groups, group, nodes, node, traffic, schemas, schema, transactions, mirrors, security };

const element = (selector) => document.querySelector(selector);
const main = element("main");
let shown = new AbortController();
let isAsking = false;

function show(content) {
  shown.abort();
  shown = new AbortController();
  for (const open of document.querySelectorAll("dialog")) open.close();
  const wasOnTab = document.activeElement.closest(".tabs");
  main.replaceChildren(h("div", null, content(shown.signal)));
  document.title = [element("h1")?.textContent, "Dohle"].filter(Boolean).join(" · ");
  scrollTo(0, 0);
  (element(".login > button[type=button], .login input") ?? (wasOnTab && element(".tabs [aria-current]")) ?? main).focus({ preventScroll: true });
}

function route() {
  if (!document.body.classList.contains("in")) return;
  const [path, query] = location.hash.slice(2).split("?");
  const name = Object.hasOwn(PAGES, path) ? path : "overview";
  for (const link of document.querySelectorAll("[data-section]")) link.ariaCurrent = link.dataset.section.startsWith(name) ? "page" : null;
  show((signal) => PAGES[name](Object.fromEntries(new URLSearchParams(query)), signal));
}

function enter() {
  isAsking = false;
  Object.assign(element("#leave"), { hidden: !cluster.user && !session.get(), textContent: `Log out ${visible(cluster.user ?? "")}` });
  element("#read-only").hidden = !cluster.is_read_only;
  document.body.classList.add("in");
  route();
}

async function askForLogin(message) {
  if (isAsking) return;
  isAsking = true;
  session.set(null);
  element("#leave").hidden = true;
  document.body.classList.remove("in");
  show(() => null);
  await call("api/about").then((about) => show(() => loginForm(about, enter, message)), failed);
}

/** A single sign-on session lives on the node, so it has ended only once the node has confirmed that. */
async function logOut() {
  const hadPassword = Boolean(session.get());
  if (hadPassword) session.endEverywhere();
  // Another tab may have signed in with a cookie, which would outlast this tab's password.
  if (hadPassword && !(await call("api/about").catch(() => ({}))).oidc_url) return askForLogin();
  session.set(null);
  // Requests in flight may get 401, and must not show the form without the message.
  isAsking = true;
  try {
    const url = await signOut().finally(() => (isAsking = false));
    session.endEverywhere();
    await askForLogin(notice("", "You are logged out. ", url && h("a", { href: url }, "Also log out of your identity provider")));
  } catch (error) {
    toast(`You are still logged in. ${error.message}`);
  }
}

const failed = (error) => show(() => [notice("bad", error.message), button("Try again", start)]);

/** Where a login is needed, the first call says so. */
async function start() {
  isAsking = false;
  try {
    await loadCluster();
    enter();
  } catch (error) {
    if (error.status !== 401) failed(error);
  }
}

/** The page follows the system until the other theme is chosen, and again when that choice is taken back. */
function switchTheme() {
  const ofSystem = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const next = (localStorage.getItem("theme") || ofSystem) === "dark" ? "light" : "dark";
  localStorage.setItem("theme", next === ofSystem ? "" : next);
  applyTheme();
}

const applyTheme = () => (document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "");

applyTheme();
element("#skip").onclick = () => main.focus();
element("#jump").onclick = jump;
element("#help").onclick = help;
element("#theme").onclick = switchTheme;
element("#leave").onclick = logOut;
addEventListener("hashchange", route);
addEventListener("unauthorized", () => askForLogin());
addEventListener("storage", ({ key }) => key === "logout" && askForLogin(notice("", "You have logged out in another tab.")));
addEventListener("keydown", onKey);
finishSignIn().then(start, (error) => askForLogin(notice("bad", error.message)));
