// The "Runs when" tab: a function's schedule with its next and last runs, its events, its MQTT topics and its public access.

import { $, h, say } from "../dom.js";
import { Refusal, get, may } from "../api.js";
import { attempt } from "../form.js";
import { ago, count } from "../format.js";
import { eventsForm } from "./events.js";
import { PLAIN, collapsed, items, labelled, toggle } from "./fields.js";
import { annotation, label, sentence, settingsForm } from "./form.js";
import { publicPort } from "./public-port.js";
import { runsCard } from "./runs.js";
import { dateAndTime, describe, describeRun } from "./schedule.js";
import { scheduleField } from "./schedule-field.js";
import { t } from "../texts.js";

/** @typedef {import("./form.js").Settings} Settings */
/** @typedef {{ time_zone: string, now: string, runs: string[], error?: string, warning?: string, is_dormant: boolean, has_broker: boolean }} Preview */
/** @typedef {{ last?: string, problem?: string, notice?: string, notice_i18n?: { id: string }, dropped?: { count: number, reason: string } }} Status */

/** The topics that OpenFaaS uses to mark a schedule. The API rejects them without one. */
const CRON_TOPICS = ["cron-function", "com.openfaas.cron"];
const AFTER_KEY_MS = 200;
const REFRESH_MS = 5000;

const byId = (/** @type {string} */ id) => /** @type {HTMLElement} */ ($(id));
const isCron = (/** @type {string} */ topic) => CRON_TOPICS.includes(topic);
const topicsOf = (/** @type {Settings} */ fn) => items(fn.annotations?.topic ?? "");

/** @returns {import("./form.js").Control} */
function scheduleControl() {
  return {
    ...annotation("schedule", scheduleField()),
    write(schedule, fn) {
      const topics = topicsOf(fn);
      return { schedule, ...(!schedule && topics.some(isCron) && { topic: topics.filter((topic) => !isCron(topic)).join(",") }) };
    },
  };
}

/** @returns {import("./form.js").Control} */
function topicsControl() {
  const input = h("textarea", { ...PLAIN, rows: 2, placeholder: "garden/+/moisture" });
  return {
    ...annotation("topic", {
      ...labelled(t("triggers.topics"), input, t("triggers.topics_hint")),
      get: () => items(input.value).join(","),
      set: (value) => { input.value = items(value).filter((topic) => !isCron(topic)).join("\n"); },
    }),
    write: (value, fn) => ({ topic: [...topicsOf(fn).filter(isCron), ...items(value)].join(",") }),
  };
}

/**
 * Sets up the tab. `path` is the function's URL in the API, and `reload` fetches the function again.
 * @param {{ name: string, namespace: string, path: string, save: import("./form.js").Save, reload: () => void }} options
 */
export function triggersPanel({ name, namespace, path, save, reload }) {
  const schedule = scheduleControl();
  const missed = annotation("bramble.missed-runs", toggle(t("triggers.catch_up"), { on: "once", off: "", isOn: (value) => value === "once", hint: t("triggers.catch_up_hint") }));
  const overlap = annotation("bramble.overlapping-runs", toggle(t("triggers.overlap"), { on: "true", off: "", isOn: (value) => value.toLowerCase() === "true", hint: t("triggers.overlap_hint") }));
  const topics = topicsControl();
  const isPublic = label("bramble.public", toggle(t("triggers.public"), { on: "true", off: "", isOn: (value) => value.toLowerCase() === "true" }));
  const forms = {
    schedule: settingsForm(byId("schedule-form"), {
      controls: [schedule, missed, overlap],
      content: [schedule.element, byId("schedule-preview"), collapsed(t("controls.advanced"), missed.element, overlap.element)],
      save,
      update: () => previewAfter(AFTER_KEY_MS),
    }),
    events: eventsForm(byId("events-form"), save),
    topics: settingsForm(byId("topics-form"), { controls: [topics], content: [topics.element], save }),
    public: settingsForm(byId("public-form"), { controls: [isPublic], content: [isPublic.element], save }),
  };
  const showPort = publicPort({ name, namespace });
  const showRuns = runsCard(byId("runs-card"));

  let saved = "";
  let isShown = false;
  let timer = 0;
  let turn = 0;
  let refresher = 0;

  /** @param {string} text @param {Preview | null} preview @param {string} [error] */
  function showPreview(text, preview, error = preview?.error) {
    const valid = text && !error ? preview : null;
    const words = byId("schedule-words");
    const message = error ?? (text ? describe(text) : t("triggers.no_schedule"));
    if (words.dataset.message !== message) words.replaceChildren(...sentence(message));
    words.dataset.message = message;
    words.classList.toggle("problem", Boolean(error));

    const runs = valid?.runs ?? [];
    const withSeconds = runs.length > 1 && runs.some((run) => run.slice(17, 19) !== runs[0].slice(17, 19));
    byId("next-runs").replaceChildren(...runs.map((run) => {
      const { when, wait } = describeRun(run, valid?.now ?? run, withSeconds);
      return h("li", null, h("time", { datetime: run }, when), " ", h("span", { class: "faint" }, wait));
    }));
    say(byId("next-title"), text === saved ? t("triggers.next_runs") : t("triggers.next_runs_unsaved")).hidden = !runs.length;
    byId("schedule-warning").replaceChildren(...(valid?.warning ? sentence(valid.warning) : []));
    byId("schedule-dormant").hidden = !valid?.is_dormant;
    byId("schedule-clock").hidden = !valid;
    if (valid) say(byId("schedule-now"), t("triggers.clock", { time: dateAndTime(valid.now, true), zone: valid.time_zone }));
    if (preview) byId("no-broker").hidden = preview.has_broker;
  }

  /** @param {number} own */
  async function fetchPreview(own) {
    const [text, incomplete] = [schedule.get(), schedule.check?.() || undefined];
    const query = text && text !== saved && !incomplete ? `?schedule=${encodeURIComponent(text)}` : "";
    try {
      const preview = await get(`${path}/triggers${query}`);
      if (own === turn) showPreview(text, preview, incomplete ?? (text ? preview.error : undefined));
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      if (own === turn) showPreview(text, null, error.message);
    }
  }

  /** @param {number} delay */
  function previewAfter(delay) {
    clearTimeout(timer);
    turn += 1;
    if (isShown) timer = window.setTimeout(fetchPreview, delay, turn);
  }

  async function fetchRuns() {
    try {
      showRuns(await get(`${path}/scheduled-runs`));
    } catch (error) {
      // The last list stays until the next refresh.
      if (!(error instanceof Refusal)) throw error;
    }
  }

  /** @param {Status} status */
  function showStatus({ last, problem, notice, notice_i18n: noticeId, dropped }) {
    const lines = [
      last && h("li", null, t("triggers.last_run", { time: ago(last) })),
      problem && h("li", { class: "problem" }, sentence(problem)),
      // The card for topics already reports a missing broker.
      notice && noticeId?.id !== "mqtt.no-broker" && h("li", null, sentence(notice)),
      dropped && h("li", { class: "problem" }, t("triggers.dropped", { runs: count(dropped.count), reason: dropped.reason })),
    ].filter(Boolean);
    byId("trigger-status").replaceChildren(...lines);
    byId("trigger-status-card").hidden = !lines.length;
  }

  byId("schedule-enable").addEventListener("click", () => attempt(() => save({ annotations: { schedule: saved } })));

  return {
    /** @param {Settings & { trigger?: Status }} fn @param {boolean} isPupil */
    follow(fn, isPupil) {
      saved = fn.annotations?.schedule?.trim() ?? "";
      for (const form of Object.values(forms)) form.follow(fn);
      if (isPupil) for (const form of [forms.topics, forms.public]) form.lock(t("controls.teacher_only"));
      showStatus(fn.trigger ?? {});
    },
    start() {
      isShown = true;
      previewAfter(0);
      fetchRuns();
      if (may("view_nodes")) showPort();
      // No event reports a run, a change of the clock or the state of the broker.
      refresher = window.setInterval(() => {
        if (document.hidden) return;
        reload();
        fetchRuns();
      }, REFRESH_MS);
    },
    stop() {
      isShown = false;
      clearInterval(refresher);
    },
  };
}
