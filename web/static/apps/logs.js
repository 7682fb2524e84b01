// An app's logs, which are followed only while they are visible.

import { Refusal, accepted, request } from "../api.js";
import { h, say } from "../dom.js";
import { append, linesOf } from "../logs.js";
import { LANGUAGE, t } from "../texts.js";
import { byId, draw } from "./view.js";

const RETRY_MS = 3000;
const clock = new Intl.DateTimeFormat(LANGUAGE, { timeStyle: "medium" });

/** @param {{ service: string, timestamp: string, text: string }} line */
function lineOf({ service, timestamp, text }) {
  return h("div", { class: "logline" },
    h("time", { datetime: timestamp, title: timestamp }, clock.format(Date.parse(timestamp) || 0)), " ", h("span", { class: "instance" }, service), " ", text);
}

/** @param {string} path */
export function logView(path) {
  const [place, state, choice] = ["lines", "log-state", "log-service"].map(byId);
  let isChosen = false;
  let reading = new AbortController();

  /** @param {AbortSignal} signal */
  async function read(signal) {
    try {
      const query = new URLSearchParams({ follow: "true", service: choice.value });
      const { body } = await accepted(await request(`${path}/logs?${query}`, { signal }));
      // Each connection starts with the latest lines. The old ones stay until those arrive.
      let isFirst = true;
      say(state, place.children.length ? "" : t("apps.no_lines"));
      for await (const line of linesOf(body)) {
        if (isFirst) place.replaceChildren();
        isFirst = false;
        say(state, "");
        append(place, [lineOf(JSON.parse(line))]);
      }
    } catch (error) {
      if (!signal.aborted) say(state, error instanceof Refusal ? error.message : t("apps.logs_lost"));
    }
    setTimeout(() => signal.aborted || read(signal), RETRY_MS);
  }

  function restart() {
    reading.abort();
    reading = new AbortController();
    if (isChosen && !document.hidden) read(reading.signal);
  }

  document.addEventListener("visibilitychange", restart);
  choice.addEventListener("change", () => {
    place.replaceChildren();
    restart();
  });
  return {
    follow(/** @type {boolean} */ now) {
      isChosen = now;
      restart();
    },
    show(/** @type {import("./model.js").App} */ { services }) {
      draw(choice, ["", ...services.map(({ name }) => name)], (name) => new Option(name || t("apps.all_services"), name));
    },
  };
}
