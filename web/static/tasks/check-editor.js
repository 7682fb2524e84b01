// The list in which a teacher adds, edits and removes a task's checks.

import { h, say, withCode } from "../dom.js";
import { attempt } from "../form.js";
import { sure } from "../sure.js";
import { t } from "../texts.js";
import { CHECKS_FILE, readChecks, writeCheck } from "./checks-file.js";

/** @typedef {import("./checks-file.js").Entry} Entry */

/** Creates the list and its form. Call `refresh` when the file may have changed. @param {import("./page.js").Page} page */
export function checkEditor({ text, save }) {
  const area = () => h("textarea", { rows: 2, spellcheck: "false", autocapitalize: "none" });
  const fields = { name: h("input", { required: true, maxlength: 100, autocomplete: "off" }), input: area(), output: area(), python: area() };
  /** @type {Record<string, string>} */
  const labels = { name: t("task.check_name"), input: t("task.check_input"), output: t("task.check_output"), python: t("task.check_python") };
  fields.python.placeholder = "assert double(2) == 4";
  const [summary, problem] = [h("summary"), h("p", { class: "problem", role: "alert" })];
  const form = h("form", { id: "check-form", onsubmit: submit },
    Object.entries(fields).map(([name, field]) => h("label", { class: "field" }, labels[name], Object.assign(field, { name }))),
    h("p", { class: "hint" }, withCode(t("author.hint"))), problem,
    h("p", { class: "line" }, h("button", null, t("author.save")), h("button", { type: "button", class: "quiet", onclick: close }, t("author.cancel"))));
  const details = h("details", { id: "add-check" }, summary, form);
  const list = h("ul", { id: "task-checks", "aria-label": t("author.checks") });
  const file = () => text.read()[CHECKS_FILE] ?? "";
  /** @type {Entry | undefined} */
  let edited;
  /** @type {string | undefined} */
  let listed;

  /** Finds a check again, because the teacher may have typed in the file since. @param {Entry | undefined} entry */
  const locate = (entry) => readChecks(file())?.find((other) => JSON.stringify(other.fields) === JSON.stringify(entry?.fields));

  /** Puts a check into the form, or empties it. @param {Entry} [entry] */
  function fill(entry) {
    edited = entry;
    for (const [name, field] of Object.entries(fields)) field.value = entry?.fields[name] ?? "";
    // In the file, a final line break only ends the last answer. In the form, it starts an empty one.
    fields.input.value = fields.input.value.replace(/([^\n]\n*)\n$/, "$1");
    say(summary, entry ? t("author.editing") : t("task.check_new"));
    say(problem, "");
  }

  function close() {
    fill();
    details.open = false;
    summary.focus();
  }

  /** @param {string} content */
  function store(content) {
    text.write(CHECKS_FILE, `${content.trim()}\n`);
    refresh();
    attempt(save);
  }

  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    const typed = {
      name: fields.name.value.trim(),
      input: fields.input.value.replace(/[^\n]\n+$/, "$&\n"),
      output: fields.output.value.trimEnd(),
      python: fields.python.value.trimEnd(),
    };
    // An empty output in the file means that the program must print nothing.
    const values = Object.fromEntries(Object.entries(typed).filter(([name, value]) => value || (name === "output" && edited?.fields.output?.trim() === "")));
    if (!("output" in values || values.python)) {
      say(problem, t("task.check_incomplete"));
      return;
    }
    const [place, check] = [locate(edited), writeCheck(values)];
    store(place ? file().slice(0, place.start) + check + file().slice(place.end) : `${file().trimEnd()}\n\n${check}`);
    close();
  }

  /** @param {Entry} entry */
  function row(entry) {
    const { name = "" } = entry.fields;
    const edit = h("button", { type: "button", class: "quiet edit", "aria-label": t("author.edit_named", { name }) }, t("author.edit"));
    const remove = h("button", { type: "button", class: "quiet remove", "aria-label": t("author.remove_named", { name }) }, t("author.remove"));
    edit.addEventListener("click", () => {
      fill(entry);
      details.open = true;
      fields.name.focus();
    });
    sure(remove, t("author.remove_sure"), () => {
      const place = locate(entry);
      if (place) store(file().slice(0, place.start) + file().slice(place.end).trimStart());
      if (edited && !locate(edited)) close();
      summary.focus();
    });
    return h("li", null, h("span", { dir: "auto" }, name), edit, remove);
  }

  function refresh() {
    if (file() === listed) return;
    listed = file();
    list.replaceChildren(...readChecks(listed)?.map(row) ?? [h("li", null, h("span", { class: "hint" }, withCode(t("author.unreadable"))))]);
  }

  fill();
  refresh();
  return { element: h("div", null, list, details), refresh };
}
