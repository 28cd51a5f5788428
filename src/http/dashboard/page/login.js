/** The login page. Anybody can read it, so its commands name no path, address or secret. */
/** @import { Markup } from "../../../view/pictures/markup.ts" */
import { h } from "../../../view/pictures/markup.ts";
import { form } from "./controls.js";
import { update } from "./state.js";

/** A private local cluster has a secret that quartet has made, and its user gets in by a link. */
const LINK_HELP = {
  title: "This cluster is private",
  lead:
    "To get in, open the link that this command prints. Run it in the directory where you started the cluster:",
  command: "quartet replica --local status",
  details:
    "Repeat any --config and --data of the start. With npm, put npx first; in a clone, use deno task cluster status.",
  refusal: "The link or token was refused. A link works for one replica, until it stops or restarts.",
};

const TOKEN_HELP = {
  title: "This cluster needs a token",
  lead:
    "Enter its secret, or a token with the right monitor. Whoever has the cluster file can print a token:",
  command: "quartet client token create dashboard --monitor",
  details: "To see and edit keys, add --write KEYSPACE. From another machine, a token works only over https.",
  refusal: "This is neither the secret nor a token with the right monitor.",
};

/** @type {(login: { text: string, isRefused: boolean }, logIn: (secret: string) => void) => Markup} */
export function loginForm({ text, isRefused }, logIn) {
  const help = document.querySelector("#root[data-private]") ? LINK_HELP : TOKEN_HELP;
  const field = h("input", {
    id: "secret",
    type: "password",
    autocomplete: "off",
    required: true,
    value: text,
    oninput: ({ target }) => update({ login: { text: target.value, isRefused } }),
  });
  return h(
    "section.login",
    {},
    h("h3", {}, help.title),
    h("p", {}, help.lead),
    h("code.command", {}, help.command),
    h("p.note", {}, help.details),
    form("form.row", () => logIn(text), h("label", {}, "Token", field), h("button.primary", {}, "Continue")),
    h("p.note", {}, "The page keeps the token until you close the tab."),
    h("p.bad", { role: "alert" }, isRefused && help.refusal),
  );
}
