// Translates the API's messages by id (see api/src/message/). The API sends English in a field such as `reason`, and the id and
// arguments in `reason_i18n`.
//
// The build writes one module of translations per feature, which is the part of an id before the first dot. A page loads only
// the modules that it needs. A message stays in English if any part of it has no translation.

/** @typedef {{ id: string, args?: Record<string, Argument> }} MessageId */
/** @typedef {string | MessageId | Argument[]} Argument */
/** @typedef {string | Record<string, string>} Translation A text, or its plural forms. */

const SUFFIX = "_i18n";
const PLACEHOLDER = /\{\{|\}\}|\{(\w+)\}/g;
/** How long to wait for translations before showing English. */
const LOAD_TIMEOUT_MS = 10_000;

const { lang, dataset } = document.documentElement;
/** The features that have translations in the page's language. English has none. */
const features = new Set(dataset.translated?.split(" ").filter(Boolean));
const plurals = new Intl.PluralRules(lang);
/** @type {Map<string, Translation>} */
const translations = new Map();
/** @type {Map<string, Promise<unknown>>} */
const requested = new Map();
/** @type {((text: string, message: Argument) => string) | undefined} */
let reword;

/** Passes every later message through `change`, after its translation. @param {typeof reword} change */
export function rewordWith(change) {
  reword = change;
}

/**
 * Loads the translations of a feature once. Never rejects.
 * @param {string} feature
 */
function load(feature) {
  if (features.has(feature) && !requested.has(feature)) {
    const loaded = import(`./messages/${feature}.js`).then((module) => {
      for (const [id, translation] of module.default) translations.set(id, translation);
    }, () => {});
    requested.set(feature, Promise.race([loaded, new Promise((resolve) => { setTimeout(resolve, LOAD_TIMEOUT_MS); })]));
  }
  return requested.get(feature);
}

/**
 * Lists the features of all ids in a message.
 * @param {Argument} message
 * @returns {string[]}
 */
function featuresOf(message) {
  if (typeof message === "string") return [];
  if (Array.isArray(message)) return message.flatMap(featuresOf);
  return [message.id.replace(/\..*/, ""), ...Object.values(message.args ?? {}).flatMap(featuresOf)];
}

/**
 * Renders a message or an argument. Throws if a translation or an argument is missing.
 * @param {Argument | undefined} message
 * @returns {string}
 */
function render(message) {
  if (typeof message === "string") return message;
  if (!message || Array.isArray(message)) throw new TypeError("missing argument");
  const { id, args = {} } = message;
  if (id === "list" && Array.isArray(args.items)) return args.items.map(render).join(render(args.separator));
  if (id === "sentence") {
    const clause = render(args.clause);
    return clause.charAt(0).toUpperCase() + clause.slice(1) + (/[.!?]$/.test(clause) ? "" : ".");
  }
  const forms = translations.get(id);
  const text = typeof forms === "object" ? forms[plurals.select(Number(args.count))] ?? forms.other : forms;
  if (text === undefined) throw new RangeError(`unknown id ${id}`);
  return text.replace(PLACEHOLDER, (found, name) => (name ? render(args[name]) : found.charAt(0)));
}

/**
 * Returns a message in the page's language, or `english` if it cannot be translated.
 * @param {string} english
 * @param {MessageId | string | null} [id] As an object, or as the JSON of a header or an attribute.
 * @returns {Promise<string>}
 */
export async function translate(english, id) {
  if (!id || !(features.size || reword)) return english;
  try {
    const message = typeof id === "string" ? JSON.parse(id) : id;
    await Promise.all(featuresOf(message).map(load));
    const text = features.size ? render(message) : english;
    return reword?.(text, message) ?? text;
  } catch {
    return english;
  }
}

/**
 * Translates `parent[key]` in place: a string, or a list or map of strings whose ids have the same shape.
 * @param {any} parent
 * @param {string} key
 * @param {any} id
 * @returns {Promise<void>}
 */
async function translateField(parent, key, id) {
  const english = parent[key];
  // A map of strings, such as a function's labels, may have a key with the suffix, but its value is never an object.
  if (!english || !id || typeof id !== "object") return;
  if (typeof english === "string") parent[key] = await translate(english, id);
  else await Promise.all(Object.keys(english).map((inner) => translateField(english, inner, id[inner])));
}

/**
 * Translates, in place, every field of an API response that has an id beside it. Returns the response.
 * @template T
 * @param {T} data
 * @returns {Promise<T>}
 */
export async function translateFields(data) {
  /** @type {Promise<void>[]} */
  const pending = [];
  /** @param {unknown} value */
  function visit(value) {
    if (!value || typeof value !== "object") return;
    for (const [key, inner] of Object.entries(value)) {
      if (key.endsWith(SUFFIX)) pending.push(translateField(value, key.slice(0, -SUFFIX.length), inner));
      else visit(inner);
    }
  }
  if (features.size || reword) visit(data);
  await Promise.all(pending);
  return data;
}

/**
 * Returns translated copies of events.
 * @template {{ text: string, text_i18n?: MessageId }} Event
 * @param {Event[]} events
 * @returns {Promise<Event[]>}
 */
export function translateEvents(events) {
  return Promise.all(events.map(async (event) => ({ ...event, text: await translate(event.text, event.text_i18n) })));
}

/**
 * Translates the messages that the server rendered inside `root`. Each has its id in the attribute `data-i18n`.
 * @param {ParentNode} root
 */
export async function translateElements(root) {
  await Promise.all([...root.querySelectorAll("[data-i18n]")].map(async (element) => {
    const english = element.textContent ?? "";
    const text = await translate(english, element.getAttribute("data-i18n"));
    // A script may have replaced the text in the meantime.
    if (text !== english && element.textContent === english) element.textContent = text;
  }));
}
