// Calls of a function that run later, and those that were given up.

import { h, list, notify, say, set } from "./dom.js";
import { Refusal, get, send } from "./api.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

const WORDS = { waiting: [t("queue.waiting"), "rest"], running: [t("queue.running"), "good"], failed: [t("queue.failed"), "bad"] };

/** Shows the calls of `name` in `place`, and how many there are in `sum`; answers a function that looks again. */
export function queue(place, sum, { name, namespace }) {
  const path = `/api/v1/calls?function=${encodeURIComponent(`${name}.${namespace}`)}`;
  const act = async (method, address, words) => {
    try {
      await send(method, address);
      notify(words);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      notify(error.message, "bad");
    }
    look();
  };
  const clear = h("button", { type: "button", hidden: true }, t("queue.delete_all"));
  sure(clear, t("queue.delete_all_sure"), () => act("DELETE", path, t("queue.deleted_all")));
  sum.after(h("p", { class: "line", "data-needs": "change_functions" }, clear));
  const show = list(place, ({ number }) => number, ({ number }) => {
    const state = h("span", { class: "status" });
    const reason = h("span", { class: "note" });
    const retry = h("button", { type: "button", onclick: () => act("POST", `/api/v1/calls/${number}/retry`, t("queue.retried", { number })) }, t("queue.retry"));
    const remove = h("button", { type: "button" }, t("queue.delete"));
    sure(remove, t("queue.delete_sure"), () => act("DELETE", `/api/v1/calls/${number}`, t("queue.deleted", { number })));
    return {
      element: h("li", null, t("queue.call", { number }), " ", state, reason, h("span", { class: "line", "data-needs": "change_functions" }, retry, remove)),
      update(call) {
        const [words, kind] = WORDS[call.state];
        say(state, words);
        set(state, "class", `status ${kind}`);
        say(reason, call.reason ?? "");
        retry.hidden = call.state !== "failed";
      },
    };
  });
  async function look() {
    let calls;
    try {
      calls = await get(path);
    } catch {
      return;
    }
    const failed = calls.filter((call) => call.state === "failed").length;
    say(sum, calls.length ? t("queue.sum", { queued: calls.length, failed }) : t("queue.none"));
    clear.hidden = calls.length < 2;
    show(calls.slice(0, 50));
  }
  return look;
}
