// The form for a login. The cluster judges it, and each later call carries it.

import { loadCluster, session } from "./api.js";
import { field, h, input, notice, replace } from "./dom.js";

/** `about` says whether there are passwords and tokens. */
export function loginForm(about, done) {
  const problem = h("div");
  const onsubmit = async (event) => {
    event.preventDefault();
    const { user, password, token } = Object.fromEntries(new FormData(event.target));
    const basic = () => `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
    const login = token ? { authorization: `Bearer ${token.trim()}`, user: "" } : { authorization: basic(), user };
    try {
      await loadCluster({ login });
      session.set(login);
      done();
    } catch (error) {
      replace(problem, notice("bad", error.status === 401 ? "The cluster does not accept this login." : error.message));
    }
  };
  return h(
    "form",
    { class: "card login", onsubmit },
    h("h1", null, "Log in"),
    h("p", { class: "muted" }, "You see and change what the cluster allows your user."),
    !isSecureContext && notice("warn", "This page is not encrypted: others on the network can read what you send."),
    about.passwords && field("User", input("user", { autocomplete: "username", required: !about.tokens })),
    about.passwords && field("Password", input("password", { type: "password", autocomplete: "current-password" })),
    about.tokens && field(about.passwords ? "Or a token" : "Token", input("token", { type: "password", pattern: "[ -~]*", required: !about.passwords })),
    problem,
    h("button", { class: "primary" }, "Log in"),
  );
}
