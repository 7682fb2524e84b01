// The management API, as it describes itself: what each call takes and answers, and a way to try it.

import "../shell.js";
import "../live.js";
import { $, h, say, set } from "../dom.js";
import { collect, showAnswer } from "../answer.js";
import { get, may, request } from "../api.js";
import { reader, words } from "../schema.js";
import { search } from "../search.js";
import { t } from "../texts.js";

/** Milliseconds after which an answer without an end is given up. */
const LONGEST = 60_000;

const LOOKS = { GET: "good", POST: "busy", PUT: "warn", DELETE: "bad" };

const plain = { autocomplete: "off", autocapitalize: "none", spellcheck: "false" };
const quoted = (text) => `'${text.replaceAll("'", "'\\''")}'`;
const matches = search(show);
/** The path below which a proxy serves the bramble. */
let base = "";
let schemas;
let calls = [];

/** What fills in the body: `{ element, read() }`; null for calls that take none. */
function bodyOf(request) {
  const [content] = Object.entries(request?.content ?? {});
  if (!content) return null;
  const [type, { schema }] = content;
  const json = type === "application/json";
  if (!json && schema.format === "binary") {
    const file = h("input", { type: "file" });
    return { type, element: h("label", { class: "field" }, t("docs.body", { type }), file), read: () => file.files[0], curl: () => `--data-binary @${quoted(file.files[0]?.name ?? "FILE")}` };
  }
  const text = h("textarea", { rows: 6, spellcheck: "false" });
  text.value = json ? JSON.stringify(schemas.sample(schema), null, 2) : "";
  return { type, element: [h("label", { class: "field" }, t("docs.body", { type }), text), schemas.outline(schema)], read: () => text.value, curl: () => `--data ${quoted(text.value)}` };
}

/** The form with which a call is tried. */
function trial({ path, method, parameters = [], requestBody, security, permission }) {
  const inputs = parameters.map((one) => ({ ...one, input: h("input", { name: one.name, required: one.required, ...plain }) }));
  const body = bodyOf(requestBody);
  const send = h("button", { class: "primary" }, t("docs.send"));
  const problem = h("p", { class: "problem", role: "alert" });
  const command = h("code");
  const place = h("div", { class: "answer", role: "group", "aria-label": t("docs.answer") });
  const allowed = !permission || may(permission);
  const form = h("form", { class: "fields" },
    inputs.map(({ name, description, schema, input }) => h("label", { class: "field" }, h("span", null, h("code", null, name), " ", h("span", { class: "hint" }, description ? words(description) : schemas.kind(schema))), input)),
    body?.element,
    h("p", { class: "line" }, allowed ? send : t("docs.not_allowed", { permission })),
    h("p", { class: "hint" }, command), problem);

  function address() {
    const query = new URLSearchParams(inputs.filter(({ in: place_, input }) => place_ === "query" && input.value).map(({ name, input }) => [name, input.value]));
    const filled = inputs.filter((one) => one.in === "path").reduce((made, { name, input }) => made.replace(`{${name}}`, encodeURIComponent(input.value)), base + path);
    return query.size ? `${filled}?${query}` : filled;
  }
  function explain() {
    const pieces = ["curl", method !== "GET" && `--request ${method}`, security?.length !== 0 && "--header \"Authorization: Bearer $TOKEN\"",
      body && `--header ${quoted(`Content-Type: ${body.type}`)} ${body.curl()}`, quoted(location.origin + address())];
    say(command, pieces.filter(Boolean).join(" "));
  }
  form.addEventListener("input", explain);
  explain();

  let free = () => {};
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    say(problem, "");
    set(send, "aria-busy", true);
    const began = performance.now();
    const headers = body ? { "content-type": body.type } : {};
    try {
      const answer = await (security?.length === 0 ? fetch : request)(address(), {
        method,
        body: body?.read(),
        // A function gets what is written here, and no session.
        headers,
        credentials: security?.length === 0 ? "omit" : "same-origin",
        signal: AbortSignal.timeout(LONGEST),
      });
      const received = await collect(answer.body);
      free();
      free = await showAnswer(place, { name: "answer", answer, body: received, took: performance.now() - began });
    } catch (error) {
      say(problem, error.name === "TimeoutError" ? t("docs.endless") : t("docs.lost"));
    } finally {
      set(send, "aria-busy", null);
    }
  });
  return [form, place];
}

function answers(responses) {
  // Refusals are the same everywhere.
  const own = Object.entries(responses).filter(([, { description }]) => description);
  return h("ul", { class: "outline" }, own.map(([status, { description, content }]) => {
    const shown = Object.entries(content ?? {}).map(([type, { schema }]) => [h("span", { class: "faint" }, ` (${type}: ${schemas.kind(schema)})`), schemas.outline(schema)]);
    return h("li", null, h("b", null, status), " ", words(description), ...shown);
  }));
}

/** One call; what belongs to it is written when it is opened first. */
function entry(call) {
  const { method, path, summary, responses, operationId: id } = call;
  const element = h("details", { class: "card", id }, h("summary", null, h("span", { class: `status ${LOOKS[method]}` }, method), " ", h("code", null, path), " ", h("span", { class: "faint" }, words(summary))));
  element.addEventListener("toggle", () => {
    if (element.childElementCount === 1) element.append(...trial(call), h("h3", null, t("docs.answers")), answers(responses));
  });
  return { ...call, element };
}

function show() {
  let found = 0;
  for (const { element, method, path, summary, group } of calls) {
    element.hidden = !matches(method, path, summary, group.name);
    found += element.hidden ? 0 : 1;
  }
  for (const section of $("calls").children) section.hidden = !section.querySelector("details:not([hidden])");
  say($("count"), t("docs.count", { count: found }));
}

try {
  const { paths, servers, tags, components } = await get("/openapi.json");
  base = new URL(servers[0].url).pathname.replace(/\/$/, "");
  schemas = reader(components.schemas);
  calls = Object.entries(paths).flatMap(([path, methods]) => Object.entries(methods).map(([method, call]) => entry({
    ...call, path, method: method.toUpperCase(), permission: call["x-permission"], group: tags.find(({ name }) => name === call.tags[0]),
  })));
  $("calls").append(...tags.map((tag) => h("section", { class: "rows" }, h("h2", null, words(tag.name)), tag.description && h("p", { class: "faint" }, words(tag.description)),
    calls.filter(({ group }) => group === tag).map(({ element }) => element))));
  show();
} catch (error) {
  say($("count"), error.message);
}
