// Deploys the functions of a stack file that somebody ticks, and says before what would become of each.

import { h, list, say, set } from "./dom.js";
import { HOME, json, send } from "./api.js";
import { ask, fits, inWords, judge, pis, verdict, watch } from "./fit.js";
import { pageOf } from "./format.js";
import { notesOf } from "./functions/notes.js";
import { missingSecret } from "./secret-form.js";
import { t } from "./texts.js";

/** Questions after which all that do not fit are left out at once. */
const ROUNDS = 6;

/** Whether it would run as its file means it. Missing secrets are made here. */
function isComplete({ handler, environment_files: files }, { name, problem, room }) {
  return name !== "invalid" && !problem && fits(room) && !files.length && !(handler && !room.image_known);
}

/** What speaks against deploying it, or for it: pairs of a look and a sentence. */
function remarks({ handler, environment_files: files }, { name, free_name: free, problem, problem_i18n: id, room }) {
  const all = [];
  if (name === "invalid") all.push(["bad", t("stack.invalid_name", { name: free })]);
  if (problem) all.push(["bad", inWords(problem, id)]);
  else if (name !== "invalid") all.push([fits(room) ? "good" : "warn", verdict(room)]);
  if (handler) all.push(["warn", room?.image_known ? t("stack.built_before", { folder: handler }) : t("stack.not_built", { folder: handler })]);
  else if (room && !room.image_known) all.push(["rest", t("fit.unknown_image")]);
  if (files.length) all.push(["warn", t("stack.environment_files", { files: files.join(", ") })]);
  return all;
}

/** Arranges `form`; answers a function that takes a file, or the text of one. */
export function stackForm(form) {
  const { text, file, deploy } = form.elements;
  const [problem, notes, rows, outcome] = [".problem", ".notes", ".functions", ".outcome"].map((part) => form.querySelector(part));
  /** The file that was given, until its text is changed; what the bramble has read last, and of which file or text. */
  let given = null;
  let reading = null;
  /** By name: the ticks that a person has set, and what came of deploying. */
  const ticks = new Map();
  const results = new Map();
  let listed = [];

  const showRows = list(rows, ({ deployment }) => deployment.service, ({ deployment: { service } }) => {
    const tick = h("input", { type: "checkbox", onchange: () => {
      ticks.set(service, tick.checked);
      results.delete(service);
      count();
      again(0);
    } });
    const [state, image, body] = [h("span"), h("code"), h("div", { class: "remarks" })];
    return {
      element: h("li", { "data-name": service }, h("label", { class: "check" }, tick, h("b", null, service), state, image), body),
      update({ deployment, fit, ticked, said, items, result }) {
        const { namespace } = deployment;
        tick.checked = ticked;
        say(image, deployment.image);
        const mark = (kind, words) => set(say(state, words), "class", `status ${kind}`);
        if (result?.done) {
          mark("good", t("stack.deployed"));
          body.replaceChildren(...result.notes.map((note) => judge(h("p"), "warn", note)), h("a", { href: pageOf({ namespace, name: service }) }, t("stack.open", { name: service })));
          return;
        }
        if (result) mark("bad", t("stack.refused"));
        else if (fit.name === "taken") mark("warn", t("stack.replaces"));
        else mark("busy", t("stack.new"));
        const why = items.filter((item) => item.className === "no");
        body.replaceChildren(...[
          result && !said.some(([, words]) => words === result.words) && judge(h("p"), "bad", result.words),
          namespace !== HOME && h("p", { class: "hint" }, t("stack.namespace", { namespace })),
          ...said.map(([kind, words]) => judge(h("p"), kind, words)),
          why.length > 0 && h("details", null, h("summary", null, t("stack.why_not", { count: why.length })), h("ul", { class: "pis" }, why)),
          ...fit.missing_secrets.map((name) => missingSecret(name, namespace, () => {
            results.delete(service);
            again(0);
            tick.focus();
          })),
        ].filter(Boolean));
      },
    };
  });

  const isTicked = ({ deployment: { service }, ticked }) => ticks.get(service) ?? ticked;

  function count() {
    const chosen = listed.filter(isTicked).length;
    deploy.hidden = !listed.length;
    say(deploy, chosen ? t("stack.deploy", { count: chosen }) : t("stack.none_ticked"));
    // It keeps the focus.
    set(deploy, "aria-disabled", chosen ? null : "true");
  }

  async function read() {
    const source = given ?? text.value;
    if (reading?.source !== source) {
      const answer = await send("POST", "/api/v1/stack", new Blob([source]));
      const listing = await json(answer);
      for (const { deployment } of listing.functions) deployment.namespace ||= HOME;
      reading = { source, listing };
    }
    return reading.listing;
  }

  /** Those that are ticked take their room first. */
  async function plan(functions) {
    const inOrder = async (order) => {
      const answers = await ask(order.map(({ deployment }) => deployment));
      return functions.map((one) => ({ ...one, fit: answers[order.indexOf(one)] }));
    };
    const tickedFirst = (ticked) => inOrder([true, false].flatMap((wanted) => functions.filter((_, at) => ticked[at] === wanted)));
    const decide = (one) => ticks.get(one.deployment.service) ?? isComplete(one, one.fit);
    // One that is left out must not take the room of those after it: they are asked about again.
    const first = functions.map(() => true);
    let planned = await inOrder(functions);
    for (let round = 1; ; round += 1) {
      const out = planned.flatMap((one, at) => (first[at] && !decide(one) ? [at] : []));
      if (!out.length) break;
      const lacksRoom = (at) => !ticks.has(functions[at].deployment.service) && planned[at].fit.room && !fits(planned[at].fit.room);
      for (const at of out) if (at === out[0] || !lacksRoom(at) || round >= ROUNDS) first[at] = false;
      planned = await tickedFirst(first);
    }
    return planned.map((one, at) => ({
      ...one,
      ticked: first[at],
      said: remarks(one, one.fit),
      items: one.fit.room ? pis(one.fit.room) : [],
      result: results.get(one.deployment.service),
    }));
  }

  function showAll(functions, sentences, wrong) {
    listed = functions;
    showRows(functions);
    notes.replaceChildren(...sentences.map((words) => judge(h("li"), "warn", words)));
    say(problem, wrong);
    count();
  }

  const again = watch(form, {
    async find() {
      if (!given && !text.value.trim()) return { functions: [], sentences: [] };
      const listing = await read();
      const { variables } = listing;
      const sentences = [...listing.notes];
      if (variables.length) sentences.push(t("stack.variables", { count: variables.length, names: variables.join(", ") }));
      const cause = variables.length ? ` ${t("stack.variable_may_be_cause")}` : "";
      const wrong = listing.problem && `${inWords(listing.problem, listing.problem_i18n)}${cause}`;
      return { decoded: listing.text, functions: wrong ? [] : await plan(listing.functions), sentences, wrong };
    },
    show({ decoded, functions, sentences, wrong }) {
      if (given) text.value = decoded;
      showAll(functions, sentences, wrong);
    },
    fail: (error) => showAll([], [], error.message),
  });

  /** Another text: what was listed must not be deployed any more. */
  function changed(after) {
    form.dataset.typed = "";
    listed = [];
    set(deploy, "aria-disabled", "true");
    results.clear();
    say(outcome, "");
    again(after);
  }

  function take(source) {
    given = source instanceof Blob ? source : null;
    text.value = given ? "" : source;
    ticks.clear();
    changed(0);
  }

  text.addEventListener("input", () => {
    given = null;
    changed();
  });
  file.addEventListener("change", () => {
    if (file.files.length) take(file.files[0]);
    // The same file may be chosen again, once it is corrected.
    file.value = "";
  });
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    const chosen = listed.filter(isTicked);
    if (!chosen.length || deploy.hasAttribute("aria-busy")) return;
    set(deploy, "aria-busy", true);
    // Nothing that was left out is ticked by itself afterwards.
    for (const one of listed) ticks.set(one.deployment.service, isTicked(one));
    let done = 0;
    for (const { deployment, fit } of chosen) {
      try {
        const response = await send(fit.name === "taken" ? "PUT" : "POST", "/system/functions", deployment);
        results.set(deployment.service, { done: true, notes: await notesOf(response) });
        ticks.set(deployment.service, false);
        done += 1;
      } catch (error) {
        results.set(deployment.service, { words: inWords(error.clause ?? error.message, error.id) });
      }
    }
    set(deploy, "aria-busy", null);
    const isWhole = done === chosen.length;
    if (isWhole) delete form.dataset.typed;
    say(outcome, isWhole ? t("stack.all_deployed", { count: done }) : t("stack.some_deployed", { done, count: chosen.length }));
    count();
    again(0);
  });
  return take;
}
