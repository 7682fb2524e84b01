// Moves the runtime's own report of an error out of the console, because the page already explains that error.

import { h } from "../dom.js";
import { t } from "../texts.js";

/** The reports of Python, JavaScript and the shell. */
const REPORT = /(?:Traceback \(most recent call last\):\n)? {2}File ".*\n(?: {2}.*\n)*.*\n?|^.*\n(?: {4}at .*\n?)+|^\S*handler\.sh: .*\n?/gm;

/** Deletes a part of an element's text, and keeps the colours of the rest. @type {(element: Element, from: number, to: number) => void} */
function deleteText(element, from, to) {
  const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
  for (let at = 0; walker.nextNode();) {
    const text = walker.currentNode.nodeValue ?? "";
    walker.currentNode.nodeValue = text.slice(0, Math.max(0, from - at)) + text.slice(Math.max(0, to - at));
    at += text.length;
  }
}

/**
 * @param {HTMLElement} screen The console of a run that has failed.
 * @param {string} explanation For some errors, the runtime prints this instead of a traceback.
 */
export function foldTraceback(screen, explanation) {
  const text = screen.textContent ?? "";
  const report = text.trimEnd().endsWith(explanation.trim()) ? explanation.trim() : text.match(REPORT)?.at(-1);
  if (!report) return;
  const start = text.lastIndexOf(report);
  deleteText(screen, start, start + report.length);
  screen.hidden = !screen.textContent?.trim();
  screen.after(h("details", { id: "traceback", class: "printed" }, h("summary", null, t("printed.traceback")),
    h("pre", { tabindex: 0, role: "group", "aria-label": t("printed.traceback") }, report)));
}
