// Hides the editor's other tools from a pupil, until the task or the code needs one, or the pupil selects "More tools".

import { set } from "../dom.js";
import { part } from "../tasks/page.js";

/** Each tool, and the element that holds its name. */
const TOOLS = {
  "#links [data-tab=triggers]": "#links [data-tab=triggers]",
  "#links [data-tab=data]": "#links [data-tab=data]",
  "#page": "#page",
  "#tools": "#tools button",
  "#save": "#save",
  "#mode": "#mode",
  ".sent": "#body-label",
  "#request": "#request summary",
  "#earlier": "#earlier summary",
  "#log": "#log summary",
  "#saved": "#saved summary",
  "#style-field": "#style-label",
};

const READS_INPUT = /\.(body|form|json|text)\b|\bhandle\s*\(\s*\w[^,)]*\)/;
const STORES_DATA = /\bkv\s*\./;

/** Keeps a tool on the page from now on. @param {string} tool */
export const showTool = (tool) => set(part(tool), "data-needed", true);

/** Shows the tools that instructions name. A name of one word counts only if it is emphasised. @param {HTMLElement} instructions */
export function showNamedTools(instructions) {
  const emphasised = [...instructions.querySelectorAll("strong, em, code")].map((element) => element.textContent);
  const text = instructions.textContent?.replace(/\s+/g, " ");
  for (const [tool, label] of Object.entries(TOOLS)) {
    const name = part(label).textContent?.trim() ?? "";
    if (emphasised.includes(name) || (name.includes(" ") && text?.includes(name))) showTool(tool);
  }
}

/**
 * Shows the tools that a program uses.
 * @param {Record<string, string>} files
 * @param {boolean} hasOwnRequest Whether the pupil has edited the request, which must then not be sent unseen.
 */
export function showUsedTools(files, hasOwnRequest) {
  const code = Object.values(files).join("\n");
  if (hasOwnRequest) showTool("#request");
  if (hasOwnRequest || READS_INPUT.test(code) || !("handler.py" in files)) showTool(".sent");
  if (STORES_DATA.test(code)) showTool("#links [data-tab=data]");
}

/** Runs the "More tools" button. */
export function moreTools() {
  const button = part("#more");
  button.addEventListener("click", () => set(button, "aria-expanded", String(!part("#code").classList.toggle("simple"))));
  set(button, "disabled", false);
}
