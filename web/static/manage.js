// What can be said of a node: its name, whether it should be a controller, whether it takes anything new, which of its
// devices functions may use. And emptying it, switching it off and putting it out.
//
// No setting changes before somebody saves it. What a person has changed stays as it is while news come in; all else
// follows the news.

import { h, notify, say, set } from "./dom.js";
import { send } from "./api.js";
import { follower } from "./form.js";
import { pageOfReplacement } from "./format.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

const WISHES = { none: t("pi.automatic"), pinned: t("pi.always"), excluded: t("pi.never") };

/** Which devices of a node functions may use, one box for each that it offers or that was allowed: `{ element, differs(), chosen(), hear(node) }`. */
function devices() {
  const boxes = h("div", { class: "line" });
  const element = h("fieldset", { hidden: true }, h("legend", null, t("pi.devices")), boxes);
  const rows = new Map();
  const all = (test) => [...rows].filter(([, row]) => test(row)).map(([name]) => name);
  return {
    element,
    differs: () => all((row) => row.follows.differs()).length > 0,
    chosen: () => all((row) => row.box.checked),
    hear(node) {
      const named = new Set([...(node.devices ?? []), ...(node.devices_allowed ?? [])]);
      element.hidden = named.size === 0;
      for (const name of named) {
        if (rows.has(name)) continue;
        const box = h("input", { type: "checkbox", name: "device", value: name });
        const label = h("label", { class: "check" }, box, name);
        boxes.append(label);
        rows.set(name, { box, label, follows: follower(box, "checked") });
      }
      for (const [name, { box, label, follows }] of rows) {
        follows.hear((node.devices_allowed ?? []).includes(name));
        label.hidden = !named.has(name) && !box.checked;
      }
    },
  };
}

/** `{ element, update(node) }`. */
export function manage() {
  let node;
  const name = h("input", { name: "name", maxlength: 63, required: true, autocomplete: "off", autocapitalize: "none", spellcheck: "false" });
  const wish = h("select", { name: "wish" }, Object.entries(WISHES).map(([value, words]) => h("option", { value }, words)));
  const cordoned = h("input", { name: "cordoned", type: "checkbox" });
  const allowed = devices();
  const problem = h("p", { class: "problem", role: "alert" });
  const replace = h("a", { class: "button" }, t("replace.link"));
  const remove = h("button", { type: "button", class: "risky" }, t("pi.remove"));
  const form = h("form", null,
    h("label", { class: "field" }, t("pi.name"), name),
    h("label", { class: "field" }, t("pi.can_lead"), wish),
    h("label", { class: "check" }, cordoned, t("pi.is_cordoned")),
    allowed.element,
    problem,
    h("p", { class: "line" }, h("button", { class: "primary" }, t("pi.save"))));
  const summary = h("summary", null, t("pi.manage"));
  const orders = h("p", { class: "line" },
    order(t("pi.drain"), t("pi.drain_question"), "/drain", undefined, (name) => t("pi.is_drained", { name })),
    order(t("pi.restart"), t("pi.restart_question"), "/power", { action: "reboot" }, (name) => t("pi.will_restart", { name })),
    order(t("pi.shut_down"), t("pi.shut_down_question"), "/power", { action: "shutdown" }, (name) => t("pi.will_shut_down", { name })),
    replace,
    remove);
  const element = h("details", { class: "manage", "data-needs": "change_nodes" }, summary, form, orders);
  const names = follower(name, "value");
  const wishes = follower(wish, "value");
  const cordons = follower(cordoned, "checked");

  /** Marks what would be lost with the page. */
  const mark = () => form.toggleAttribute("data-typed", names.differs() || wishes.differs() || cordons.differs() || allowed.differs());

  /** Does it, and says what stands in the way. */
  async function attempt(what) {
    say(problem, "");
    try {
      await what((method, path, body) => send(method, `/api/v1/nodes/${encodeURIComponent(node.name)}${path}`, body));
    } catch (refusal) {
      say(problem, refusal.message);
    }
  }

  /** A button that has the node do something at once. */
  function order(words, question, path, body, told) {
    const button = h("button", { type: "button" }, words);
    sure(button, question, () => attempt(async (ask) => {
      await ask("POST", path, body);
      notify(told(node.name));
    }));
    return button;
  }

  form.addEventListener("input", mark);
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    attempt(async (ask) => {
      if (wishes.differs()) await ask("PUT", "/controller", { wish: wish.value });
      if (cordons.differs()) await ask("POST", cordoned.checked ? "/cordon" : "/uncordon");
      if (allowed.differs()) await ask("PUT", "/devices", { allow: allowed.chosen() });
      // Comes last: the node is asked for by the name that it has.
      if (names.differs()) await ask("PUT", "/name", { name: name.value });
      notify(t("pi.saved", { name: name.value }));
    });
  });
  sure(remove, t("pi.remove_question"), () => attempt(async (ask) => {
    const called = node.name;
    await ask("DELETE", "");
    notify(t("pi.removed", { name: called }));
  }));
  return {
    element,
    update(now) {
      node = now;
      set(replace, "href", pageOfReplacement(now.name));
      names.hear(now.name);
      wishes.hear(now.wish);
      cordons.hear(now.cordoned);
      allowed.hear(now);
      mark();
      set(summary, "aria-label", t("pi.manage_pi", { name: now.name }));
    },
  };
}
