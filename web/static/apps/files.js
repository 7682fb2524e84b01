// The files next to a Compose file. Users may add a whole folder, but only the files that the Compose file refers to are sent.

import { Refusal } from "../api.js";
import { h, say } from "../dom.js";
import { t } from "../texts.js";
import { byId, draw } from "./view.js";

/** The API's limit for a whole project. */
const MAX_BYTES = 512 << 10;
/** The names of a Compose file and of its override file, in the order that Docker Compose tries them. */
const COMPOSE_NAMES = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDE_NAMES = ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];
const SKIPPED_FOLDERS = [".git", "node_modules"];

/** @typedef {[path: string, file: File][]} Picked */

const withoutTop = (/** @type {string} */ path) => path.slice(path.indexOf("/") + 1);

/** Returns the files in a file input, with paths relative to the chosen folder. @returns {Picked} */
export const picked = (/** @type {FileList} */ files) => [...files].map((file) => [withoutTop(file.webkitRelativePath) || file.name, file]);

/**
 * @param {FileSystemEntry} entry
 * @returns {Promise<Picked>}
 */
async function walk(entry) {
  if (entry.isFile) return [[entry.fullPath.slice(1), await new Promise((resolve, reject) => { /** @type {FileSystemFileEntry} */ (entry).file(resolve, reject); })]];
  if (SKIPPED_FOLDERS.includes(entry.name)) return [];
  const reader = /** @type {FileSystemDirectoryEntry} */ (entry).createReader();
  const found = [];
  for (;;) {
    /** @type {FileSystemEntry[]} */
    const batch = await new Promise((resolve, reject) => { reader.readEntries(resolve, reject); });
    if (!batch.length) return found.flat();
    found.push(...await Promise.all(batch.map(walk)));
  }
}

/**
 * Returns the files that were dropped. A single folder that holds a Compose file is treated as the project's folder.
 * @param {DataTransfer} transfer
 * @returns {Promise<Picked>}
 */
export async function dropped({ items, files }) {
  const entries = [...items].flatMap((item) => item.webkitGetAsEntry() ?? []);
  if (!entries.some((entry) => entry.isDirectory)) return picked(files);
  const found = (await Promise.all(entries.map(walk)).catch(unreadable)).flat();
  const isProject = entries.length === 1 && found.some(([path]) => COMPOSE_NAMES.includes(withoutTop(path)));
  return isProject ? found.map(([path, file]) => [withoutTop(path), file]) : found;
}

/** @returns {never} */
function unreadable() {
  throw new Refusal(0, t("apps.unreadable"));
}

/** @param {File} file */
async function encode(file) {
  const text = Array.from(new Uint8Array(await file.arrayBuffer().catch(unreadable)), (byte) => String.fromCharCode(byte)).join("");
  // Browsers do not reveal permissions.
  return { content: btoa(text), executable: text.startsWith("#!") };
}

/** Decodes a text file, which Windows may have saved as UTF-16 or in its own code page. @param {Uint8Array} bytes */
function decode(bytes) {
  if (bytes[0] === 0xfe && bytes[1] === 0xff) return new TextDecoder("utf-16be").decode(bytes);
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return new TextDecoder("utf-16le").decode(bytes);
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return new TextDecoder("windows-1252").decode(bytes);
  }
}

/** @param {Picked[number]} entry */
async function textOf([name, file]) {
  if (file.size > MAX_BYTES) throw new Refusal(0, t("apps.too_large", { name }));
  return decode(new Uint8Array(await file.arrayBuffer().catch(unreadable)));
}

/** Returns the paths that `COMPOSE_FILE` lists in the text of a `.env` file. @param {string} text */
function listedFiles(text) {
  const lines = [...text.matchAll(/^[ \t]*(?:export[ \t]+)?COMPOSE_FILE[ \t]*[=:][ \t]*(?:"(.*?)"|'(.*?)'|(\S*))/gm)];
  const list = lines.at(-1)?.slice(1).join("") ?? "";
  return list.split(/[:;]/).filter(Boolean).map((path) => path.replaceAll("\\", "/").replace(/^\.\//, ""));
}

const nameOf = (/** @type {string} */ path) => path.slice(path.lastIndexOf("/") + 1);

/**
 * Manages the list of files.
 * @param {import("./model.js").Files} files The files to send, which this changes in place.
 * @param {import("./model.js").Override[]} overrides The override files, likewise.
 * @param {() => void} changed
 */
export function fileList(files, overrides, changed) {
  /** The files that were added, but are not sent. @type {Map<string, File>} */
  const spare = new Map();

  /** @param {string} path */
  function row(path) {
    function remove() {
      delete files[path];
      changed();
    }
    return h("li", null, h("code", null, path),
      h("button", { type: "button", class: "quiet", "aria-label": t("apps.remove_file", { name: path }), onclick: remove }, t("apps.remove")));
  }

  /** Returns the spare files for a path, as pairs of their old and new path. A single file may stand for one in a subfolder. @param {string} wanted */
  function matching(wanted) {
    const exact = [...spare.keys()].filter((path) => path === wanted || path.startsWith(`${wanted}/`)).map((path) => [path, path]);
    const name = nameOf(wanted);
    return !exact.length && spare.has(name) ? [[name, wanted]] : exact;
  }

  /** Returns the text of the project's `.env`. @param {Picked} added */
  function variablesText(added) {
    const entry = [...added, ...spare].find(([path]) => path === ".env");
    return entry ? textOf(entry) : decode(Uint8Array.from(atob(files[".env"]?.content ?? ""), (byte) => byte.charCodeAt(0)));
  }

  /**
   * Adds files to a project whose Compose files are `listed`, and returns the text of the first, if it is there.
   * @param {Picked} added
   * @param {string[]} listed
   */
  async function addListed(added, listed) {
    for (const entry of added) spare.set(...entry);
    const [compose, ...others] = await Promise.all(listed.map((path) => {
      const entry = [...spare].find(([other]) => other === path) ?? [...spare].find(([other]) => other === nameOf(path));
      if (entry) spare.delete(entry[0]);
      return entry && textOf(entry);
    }));
    // The check reports those that are still missing.
    const merged = listed.slice(1).map(nameOf).flatMap((name, index) => {
      const text = others[index] ?? overrides.find((file) => file.name === name)?.compose;
      return text === undefined ? [] : [{ name, compose: text }];
    });
    // Only a new `.env` takes away override files, which `bramble app up` may have chosen despite the old one.
    const isKept = (/** @type {string} */ name) => !added.some(([path]) => path === ".env") && !merged.some((file) => file.name === name);
    overrides.splice(0, overrides.length, ...merged, ...overrides.filter(({ name }) => isKept(name)));
    return compose;
  }

  return {
    /**
     * Adds files, and returns the text of the Compose file among them, if any.
     * @param {Picked} added
     * @param {boolean} anyYaml Whether a YAML file with another name can be the Compose file.
     */
    async add(added, anyYaml) {
      const listed = listedFiles(await variablesText(added));
      if (listed.length) return addListed(added, listed);
      const first = (/** @type {string[]} */ names) => names.flatMap((name) => added.filter(([path]) => path === name))[0];
      const isOverride = (/** @type {string} */ path) => OVERRIDE_NAMES.includes(path) || overrides.some(({ name }) => name === path);
      const compose = first(COMPOSE_NAMES) ?? added.find(([path]) => anyYaml && !isOverride(path) && /^[^/]+\.ya?ml$/.test(path));
      const standard = first(OVERRIDE_NAMES);
      for (const entry of added) {
        const [name] = entry;
        const isStandard = OVERRIDE_NAMES.includes(name);
        const index = overrides.findIndex((file) => (isStandard ? OVERRIDE_NAMES.includes(file.name) : file.name === name));
        if (isStandard ? entry === standard : index >= 0) overrides[index < 0 ? overrides.length : index] = { name, compose: await textOf(entry) };
        else if (entry !== compose) spare.set(...entry);
      }
      return compose && textOf(compose);
    },

    /**
     * Takes the spare files that are at or below `paths`. Returns whether there were any.
     * @param {string[]} paths
     */
    async take(paths) {
      const notes = [];
      const before = spare.size;
      // A file goes to its exact path before it can stand for one in a subfolder.
      for (const wanted of [...paths].sort((one, other) => one.length - other.length)) {
        const found = matching(wanted).map(([from, to]) => ({ from, to, file: /** @type {File} */ (spare.get(from)) }));
        if (found.reduce((sum, { file }) => sum + file.size, 0) > MAX_BYTES) {
          notes.push(t("apps.too_large", { name: wanted }));
          continue;
        }
        for (const { from, to, file } of found) {
          spare.delete(from);
          files[to] = await encode(file);
        }
      }
      if (spare.size) notes.push(t("apps.files_left_out", { count: spare.size }));
      say(byId("left-out"), notes.join(" "));
      draw(byId("files"), Object.keys(files).sort(), row);
      return spare.size < before;
    },
  };
}
