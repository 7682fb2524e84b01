// The programs that can race: the parallel examples, and users' own functions that use `bramble.map`.

import { h, list } from "./dom.js";
import { HOME, get, send } from "./api.js";
import { DEFAULT_NAMESPACE } from "./format.js";
import { onClasses } from "./lessons/classes.js";
import { inCurrentClass } from "./lessons/scope.js";
import { compare } from "./lists/sort.js";
import { on } from "./live.js";
import { part } from "./race-common.js";

/** @typedef {import("./race-common.js").Program & { image: string, uses_map?: boolean, pupil?: { name: string } }} Deployed */
/** @typedef {{ name: string, title: string, envVars: object, source: { files: Record<string, string> } }} Example */

/** The images of the runtimes that have `bramble.map`. */
const RUNTIMES = /^bramble\/(python|javascript)\b/;

/** @type {Example[]} */
let examples = [];

/** @param {Deployed} fn */
const keyOf = (fn) => `${fn.name}.${fn.namespace}`;

/**
 * A pupil's name comes first, so that typing it in the menu finds their functions.
 * @param {Deployed} fn
 */
function labelOf(fn) {
  if (fn.pupil) return `${fn.pupil.name}: ${fn.name}`;
  return fn.namespace === DEFAULT_NAMESPACE ? fn.name : keyOf(fn);
}

/** @param {Deployed} fn */
const canRace = (fn) => RUNTIMES.test(fn.image) && fn.uses_map && inCurrentClass(fn.namespace, fn.pupil);

/** @type {(a: Deployed, b: Deployed) => number} */
const ownFirst = (a, b) => Number(b.namespace === HOME) - Number(a.namespace === HOME) || compare(labelOf(a), labelOf(b));

const showFunctions = list(part("written"), keyOf, (/** @type {Deployed} */ fn) => ({
  element: h("option", { value: keyOf(fn) }, labelOf(fn)),
}));

/** Fills the menu, and keeps it up to date. */
export async function offerPrograms() {
  /** @type {Example[]} */
  const all = await get("/ui/examples.json");
  examples = all.filter(({ source }) => source.files["handler.py"]?.includes("bramble.map("));
  part("examples").append(...examples.map(({ name, title }) => h("option", { value: name }, title)));
  /** @type {Deployed[]} */
  let functions = [];
  function show() {
    showFunctions(functions.filter(canRace).sort(ownFirst));
    part("written").hidden = !part("written").children.length;
  }
  onClasses(show);
  on("functions", (/** @type {Deployed[]} */ latest) => {
    functions = latest;
    show();
  });
}

/**
 * Returns a function with exactly this example's code. If there is none, deploys one under a free name.
 * @param {Example} example
 */
async function deploy({ name: base, source, envVars }) {
  const namespace = DEFAULT_NAMESPACE;
  /** @type {Deployed[]} */
  const all = await get(`/system/functions?namespace=${namespace}`);
  for (let number = 1; ; number += 1) {
    const name = number === 1 ? `race-${base}` : `race-${base}-${number}`;
    const existing = all.find((fn) => fn.name === name);
    if (!existing) {
      await send("POST", "/system/functions", { service: name, namespace, source, envVars, labels: { "com.openfaas.scale.zero": "true" } });
      return { name, namespace };
    }
    // A pupil gets only the name of the teacher's copy, and can still race it.
    if (!existing.image) return { name, namespace };
    if (!RUNTIMES.test(existing.image)) continue;
    const { files } = await get(`/api/v1/functions/${namespace}/${name}/source`);
    if (files["handler.py"] === source.files["handler.py"]) return { name, namespace };
  }
}

/** Returns the function that is chosen in the menu. */
export async function chosenProgram() {
  const { value } = /** @type {HTMLSelectElement} */ (part("program"));
  const example = examples.find(({ name }) => name === value);
  const [name, namespace] = value.split(".");
  return example ? deploy(example) : { name, namespace };
}
