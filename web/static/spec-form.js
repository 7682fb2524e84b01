// The form for what a function is: every field of a deployment, for deploying and for changing one. While it is filled in, it says
// what would become of it.

import { h, say, set } from "./dom.js";
import { HOME, get, may } from "./api.js";
import { patchOf } from "./controls/patch.js";
import { ask, fits, inWords, judge, pis, verdict, watch } from "./fit.js";
import { pageOf } from "./format.js";
import { missingSecret } from "./secret-form.js";
import { field, rows } from "./spec-fields.js";
import { parts, t } from "./texts.js";

const [MIN, MAX] = ["com.openfaas.scale.min", "com.openfaas.scale.max"];

/** The field that an error refers to, by message id. Errors with an argument `field` name it themselves. */
const FIELD_BY_ID = [
  [/^functions\.already-exists$/, "service"],
  [/^(namespaces\.not-found|functions\.namespace-unknown)$/, "namespace"],
  [/^secrets\./, "secrets"],
  [/^spec\.invalid-constraint$/, "constraints"],
  [/^spec\.invalid-label$/, "labels"],
  [/^spec\.(invalid|in)-annotation$/, "annotations"],
];

/** Returns the name of the field that the message with this id refers to, if any. */
function fieldOf({ id = "", args = {} } = {}) {
  if (id === "spec.validation-failed") return fieldOf(args.problem);
  if (id === "spec.request-above-limit") return `requests.${args.resource}`;
  if (id === "spec.invalid-label" && [MIN, MAX].includes(args.key)) return args.key;
  return args.field ?? FIELD_BY_ID.find(([pattern]) => pattern.test(id))?.[1];
}

/**
 * Fills `form`. `send(deployment)` does what the button says and throws what the server refuses; the words appear at
 * the field that they are about, and nothing typed is lost. `locked`: it is about a function that exists, and `send` gets
 * only the changes. `loading`: nothing can be
 * changed before the first `show`.
 */
export function specForm(form, { button, locked = false, loading = locked, send }) {
  const service = field("service", t("spec.name"), t("spec.name_hint"), { required: true });
  const namespace = field("namespace", t("spec.namespace"), null, { list: "namespaces", placeholder: HOME });
  const image = field("image", t("spec.image"), t("spec.image_hint"), { required: true });
  const process = field("envProcess", t("spec.process"), t("spec.process_hint"));
  // An existing function has its own controls for these.
  const scale = locked ? [] : [
    field(MIN, t("spec.min_replicas"), null, { inputmode: "numeric", placeholder: "1" }),
    field(MAX, t("spec.max_replicas"), null, { inputmode: "numeric" }),
  ];
  const env = rows("envVars", t("spec.env"), null, t("spec.variable"), t("spec.value"));
  const labels = rows("labels", t("spec.labels"), locked ? t("spec.labels_shared") : t("spec.labels_hint"), t("spec.key"), t("spec.value"));
  const annotations = rows("annotations", t("spec.annotations"), null, t("spec.key"), t("spec.value"));
  const secrets = rows("secrets", t("spec.secrets"), t("spec.secrets_hint"), t("spec.secret"));
  const constraints = rows("constraints", t("spec.constraints"), t("spec.constraints_hint"), t("spec.constraint"));
  const amounts = [
    ["limits.memory", t("spec.memory_limit"), "128Mi"], ["limits.cpu", t("spec.cpu_limit"), "500m"],
    ["requests.memory", t("spec.memory_request"), "64Mi"], ["requests.cpu", t("spec.cpu_request"), "50m"],
  ].map(([name, title, example]) => field(name, title, null, { placeholder: example }));
  const readOnly = h("input", { type: "checkbox", name: "readOnlyRootFilesystem" });
  const summary = h("p", { class: "problem summary", role: "alert" });
  const news = h("p", { class: "hint", role: "status" });
  const press = h("button", { class: "primary", "data-needs": "change_functions" }, button);
  const side = (some) => h("div", { class: "amounts" }, some.map((one) => one.element));
  const more = h("details", { class: "more" }, h("summary", null, t("spec.more")), env.element, secrets.element, labels.element, annotations.element,
    h("label", { class: "check" }, readOnly, t("spec.read_only")), constraints.element, side(amounts));
  const fields = [service, namespace, image, process, env, labels, annotations, secrets, constraints, ...scale, ...amounts];

  const nameNews = h("div", { class: "name-news", "aria-live": "polite" });
  service.input.after(nameNews);
  const lacking = h("div", { class: "offers", "aria-live": "polite" });
  secrets.element.append(lacking);
  const judged = h("p", { class: "verdict rest", "aria-live": "polite" }, t("spec.loading"));
  const where = h("ul", { class: "pis", "aria-label": t("fit.pis") });
  const aside = h("p", { class: "hint unknown" });
  const all = h("fieldset", { class: "spec", disabled: loading },
    h("div", { class: "asked" }, !locked && [service.element, namespace.element], image.element, process.element, !locked && side(scale), more, news),
    h("div", { class: "forecast", "data-needs": "change_functions" }, h("p", { class: "line" }, press), judged, summary, where, aside));

  namespace.element.hidden = true;
  get("/system/namespaces").then((names) => {
    namespace.element.hidden = names.length < 2;
    namespace.element.append(h("datalist", { id: "namespaces" }, names.map((name) => h("option", { value: name }))));
  }).catch(() => {});

  const maps = [env, labels, annotations];
  /** All that the form shows of a function. */
  const settings = (fn) => JSON.stringify([fn.image, fn.envProcess, fn.readOnlyRootFilesystem, fn.limits, fn.requests, fn.secrets, fn.constraints, ...maps.map((map) => fn[map.name])]);
  let shown;
  /** The form's values before the user edited them, and the function as it is now. */
  let base;
  let latest;

  /** Follows what others make of the function; what somebody has typed here stays, with a word of what that means. */
  function follow(fn) {
    latest = fn;
    if (settings(fn) === shown || press.hasAttribute("aria-busy")) return;
    if (!("typed" in form.dataset)) {
      show(fn);
      return;
    }
    const theirs = h("button", { type: "button", onclick: () => show(latest) }, t("spec.load_new"));
    news.replaceChildren(t("spec.changed_elsewhere"), " ", theirs);
  }

  function show(fn) {
    shown = settings(fn);
    news.replaceChildren();
    service.input.value = fn.name ?? "";
    namespace.input.value = fn.namespace ?? "";
    image.input.value = fn.image ?? "";
    process.input.value = fn.envProcess ?? "";
    for (const one of scale) one.input.value = fn.labels?.[one.name] ?? "";
    for (const map of maps) {
      map.clear();
      const hasField = (key) => map === labels && scale.some((one) => one.name === key);
      for (const [key, value] of Object.entries(fn[map.name] ?? {})) if (!hasField(key)) map.make(key, value);
    }
    for (const names of [secrets, constraints]) {
      names.clear();
      for (const one of fn[names.name] ?? []) names.make(one);
    }
    for (const amount of amounts) {
      const [which, what] = amount.name.split(".");
      amount.input.value = fn[which]?.[what] ?? "";
    }
    readOnly.checked = fn.readOnlyRootFilesystem ?? false;
    const special = [...maps, secrets, constraints].some((part) => part.read().length) || amounts.some((amount) => amount.input.value) || readOnly.checked;
    if (special) more.open = true;
    delete form.dataset.typed;
    base = read();
    all.disabled = locked && !may("change_functions");
    again(0);
  }

  const filled = (some) => some.map((one) => [one.name, one.input.value.trim()]).filter(([, value]) => value);
  const entries = (map) => [...map.read(), ...(map === labels ? filled(scale) : [])];

  function read() {
    const resources = (which) => {
      const chosen = filled(amounts).filter(([name]) => name.startsWith(`${which}.`));
      return chosen.length ? Object.fromEntries(chosen.map(([name, value]) => [name.split(".")[1], value])) : undefined;
    };
    return {
      service: service.input.value.trim(),
      namespace: namespace.input.value.trim() || HOME,
      image: image.input.value.trim(),
      envProcess: process.input.value.trim() || undefined,
      ...Object.fromEntries(maps.map((map) => [map.name, Object.fromEntries(entries(map))])),
      secrets: secrets.read().map(([one]) => one),
      constraints: constraints.read().map(([one]) => one),
      limits: resources("limits"),
      requests: resources("requests"),
      readOnlyRootFilesystem: readOnly.checked,
    };
  }

  function blame(one, words) {
    say(one.problem, words);
    if (one.input) set(one.input, "aria-invalid", words ? "true" : null);
  }

  /** The field that a refusal is about, if any, and its words. */
  function understand(message, id) {
    const about = fields.find((one) => one.name === fieldOf(id)) ?? ([MIN, MAX].includes(fieldOf(id)) ? labels : undefined);
    const words = inWords(message, id);
    // The form shows the field's label instead of its name in the API.
    return { about, words: about && words.startsWith(`${about.name}: `) ? words.slice(about.name.length + 2) : words };
  }

  const titled = ({ about, words }) => (about ? `${about.title}: ${words}` : words);

  function refuse(wrong) {
    say(summary, titled(wrong));
    if (!wrong.about) return;
    if (more.contains(wrong.about.element)) more.open = true;
    // What is wrong with a name or a secret stands there already, with its cure.
    if (!wrong.about.element.querySelector(".offer")) blame(wrong.about, wrong.words);
    wrong.about.focus();
  }

  /** A name that is given twice would silently lose one of its values. */
  function twice() {
    for (const about of maps) {
      const names = entries(about).map(([one]) => one);
      const name = names.find((one, place) => names.indexOf(one) !== place);
      if (name !== undefined) return { about, words: name ? t("spec.twice", { name }) : t("spec.nameless") };
    }
    return null;
  }

  /** Says whether the name can be had, and offers one that can; answers whether it cannot. */
  function showName(deployment, { name, free_name: free }) {
    const typed = deployment.service;
    if (locked || !typed || name === "free") {
      nameNews.replaceChildren(locked || !typed ? "" : h("p", { class: "free" }, t("spec.name_free", { name: typed })));
      return false;
    }
    const use = () => {
      service.input.value = free;
      service.input.dispatchEvent(new Event("input", { bubbles: true }));
      service.focus();
    };
    const link = h("a", { href: pageOf({ namespace: deployment.namespace, name: typed }) }, typed);
    const words = name === "taken" ? parts("spec.name_taken", { name: link }) : t("spec.name_invalid");
    nameNews.replaceChildren(h("p", { class: "offer" }, h("span", null, words), h("button", { type: "button", onclick: use }, t("spec.use_name", { name: free }))));
    set(service.input, "aria-invalid", "true");
    return true;
  }

  const again = watch(form, {
    async find() {
      if (all.disabled || !may("change_functions")) return null;
      const deployment = read();
      const [fit] = await ask([deployment], { new: !locked });
      const wrong = twice() ?? (deployment.image && fit.problem ? understand(fit.problem, fit.problem_i18n) : null);
      return { deployment, fit, wrong, items: fit.room ? pis(fit.room) : [] };
    },
    show(found) {
      if (!found) return;
      const { deployment, fit, wrong, items } = found;
      const { room, missing_secrets: missing } = fit;
      for (const one of fields) blame(one, one === wrong?.about ? wrong.words : "");
      const isMisnamed = showName(deployment, fit);
      lacking.replaceChildren(...missing.map((name) => missingSecret(name, deployment.namespace, () => {
        say(summary, "");
        again(0);
        secrets.focus();
      })));
      where.replaceChildren(...items);
      say(aside, room && !room.image_known ? t("fit.unknown_image") : "");
      if (wrong) judge(judged, "bad", titled(wrong));
      else if (!room) judge(judged, "rest", t("spec.no_image"));
      else if (!fits(room)) judge(judged, "warn", verdict(room));
      else if (missing.length) judge(judged, "warn", t("spec.lacks_secrets", { count: missing.length, names: missing.join(", ") }));
      else if (isMisnamed) judge(judged, "warn", t("spec.needs_name"));
      else judge(judged, "good", verdict(room));
    },
    fail(error) {
      judge(judged, "rest", error.message);
      where.replaceChildren();
    },
  });

  form.addEventListener("input", () => {
    form.dataset.typed = "";
    say(summary, "");
    again();
  });
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    say(summary, "");
    const wrong = twice();
    if (wrong) return refuse(wrong);
    if (press.hasAttribute("aria-busy")) return undefined;
    set(press, "aria-busy", true);
    const deployment = read();
    try {
      await send(locked ? patchOf(base, deployment, latest) : deployment);
      base = deployment;
      // What was typed meanwhile is still unsent.
      if (JSON.stringify(read()) === JSON.stringify(deployment)) delete form.dataset.typed;
      news.replaceChildren();
    } catch (error) {
      const refused = understand(error.clause ?? error.message, error.id);
      if (refused.about === service && error.status === 409) refused.words = t("spec.name_taken", { name: deployment.service });
      else if (refused.about === service) refused.words = t("spec.name_hint");
      refuse(refused);
    } finally {
      set(press, "aria-busy", null);
      if (latest && !("typed" in form.dataset)) follow(latest);
    }
    return undefined;
  });

  form.replaceChildren(all);
  return { show, follow };
}
