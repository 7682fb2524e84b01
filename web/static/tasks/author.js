// The editor's tools for a teacher who writes a task.

import { h, say, withCode } from "../dom.js";
import { attempt } from "../form.js";
import { t } from "../texts.js";
import { checkButtons } from "./check.js";
import { part } from "./page.js";
import { taskPane } from "./pane.js";

const CHECKS_FILE = "teacher/checks.toml";

/** Returns `text` as a TOML string, on several lines if it has them. @param {string} text */
function tomlString(text) {
  const lines = text.split("\n").map((line) => JSON.stringify(line).slice(1, -1));
  return lines.length > 1 ? `"""\n${lines.join("\n")}"""` : `"${lines[0]}"`;
}

/** Returns an entry for the checks file, without the empty fields. @param {Record<string, string>} fields */
function checkEntry(fields) {
  const lines = Object.entries(fields).filter(([, value]) => value).map(([key, value]) => `${key} = ${tomlString(value)}\n`);
  return `[[check]]\n${lines.join("")}`;
}

/**
 * Returns the list of templates for a new task: one short example that works.
 * @param {{ envVars: object }[]} examples The templates for functions, of which the first is in Python.
 */
export function exampleTask([{ envVars }]) {
  const starter = `number = int(input("${t("task.example_question")} "))\n`;
  const checks = [[4, 8], [-21, -42]].map(([input, output]) => checkEntry({ name: t("task.example_check", { input, output }), input: String(input), output: String(output) }));
  const files = {
    "README.md": t("task.example_instructions"),
    "handler.py": `${starter}print(number)\n`,
    "teacher/answer.py": `${starter}print(number * 2)\n`,
    [CHECKS_FILE]: [t("task.example_comment"), ...checks].join("\n"),
  };
  return [{ name: t("task.example_name"), title: t("task.example_title"), source: { runtime: "python", files }, envVars, annotations: { "bramble.task": "true" } }];
}

/** Returns a form that appends a check to the checks file. @param {import("./page.js").Page} page */
function checkForm({ text, save }) {
  const area = () => h("textarea", { rows: 2, spellcheck: "false", autocapitalize: "none" });
  const fields = { name: h("input", { required: true, autocomplete: "off" }), input: area(), output: area(), python: area() };
  /** @type {Record<string, string>} */
  const labels = { name: t("task.check_name"), input: t("task.check_input"), output: t("task.check_output"), python: t("task.check_python") };
  fields.python.placeholder = "assert double(2) == 4";
  const problem = h("p", { class: "problem", role: "alert" });
  const rows = Object.entries(fields).map(([name, field]) => h("label", { class: "field" }, labels[name], Object.assign(field, { name })));
  const form = h("form", { id: "check-form" }, rows, h("button", null, t("task.check_add")), problem, h("p", { class: "hint" }, withCode(t("task.check_hint"))));
  form.addEventListener("submit", (/** @type {Event} */ event) => {
    event.preventDefault();
    const values = Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, field.value.trimEnd()]));
    const isComplete = values.output || values.python;
    say(problem, isComplete ? "" : t("task.check_incomplete"));
    if (!isComplete) return;
    text.write(CHECKS_FILE, `${(text.read()[CHECKS_FILE] ?? "").trimEnd()}\n\n${checkEntry(values)}`.trimStart());
    text.show(CHECKS_FILE);
    form.reset();
    attempt(save);
  });
  return h("details", { id: "add-check" }, h("summary", null, t("task.check_new")), form);
}

/** Adds the tools, and a preview of the instructions. @param {import("./page.js").Page} page */
export function authorTools(page) {
  const problem = h("p", { id: "task-problem", class: "problem", role: "alert" });
  const count = h("p", { id: "task-state", class: "hint" }, page.fn.name ? "" : t("task.unsaved"));
  const pane = taskPane(page.fn, (task) => {
    say(problem, task.problem?.replace(/^\p{Ll}(?=\p{L}* )/u, (first) => first.toUpperCase()));
    count.replaceChildren(t("task.saved", { count: task.checks }), " ", h("a", { href: "/ui/lessons" }, t("task.hand_out")));
  });
  const checkButton = checkButtons(page, pane);
  pane.element.prepend(h("div", { id: "task-tools" },
    h("p", { class: "line" }, checkButton("check-starter", t("task.check_starter"), "starter"), checkButton("check-answer", t("task.check_answer"), "answer")),
    h("p", { class: "hint" }, withCode(t("task.files"))),
    checkForm(page), problem, count));
  if (!page.fn.name) say(part("#title"), t("task.new"));
  part("#code").classList.add("authoring");
  part("#code").addEventListener("saved", pane.refresh);
  pane.show(true);
}
