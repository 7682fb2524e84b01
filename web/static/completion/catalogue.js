// What the editor can suggest in each language. A browser test compares these names with those of the real runtimes.

import { t } from "../texts.js";

/**
 * @typedef {object} Entry
 * @property {string} about A short description.
 * @property {string} [parameters] Only functions and classes have them.
 * @property {Record<string, Entry>} [members]
 */

/**
 * @typedef {object} Catalogue
 * @property {Entry} bramble The module.
 * @property {Entry} event The handler's first argument.
 * @property {Entry} context Its second argument.
 */

/** @type {(about: string, members?: Record<string, Entry>) => Entry} */
const value = (about, members) => ({ about, members });
/** @type {(parameters: string, about: string) => Entry} */
const callable = (parameters, about) => ({ about, parameters: `(${parameters})` });

/** @type {(fallback: string, amount: string, prefix: string) => Entry} */
const store = (fallback, amount, prefix) => value(t("completion.kv"), {
  get: callable(`key, ${fallback}`, t("completion.kv_get")),
  set: callable("key, value", t("completion.kv_set")),
  add: callable(`key, ${amount}`, t("completion.kv_add")),
  delete: callable("key", t("completion.kv_delete")),
  keys: callable(prefix, t("completion.kv_keys")),
});

/** The methods of the dictionaries in Python's event. */
const FIELDS = {
  get: callable("name, default=None", t("completion.fields_get")),
  getlist: callable("name", t("completion.fields_getlist")),
  items: callable("", t("completion.fields_items")),
};

/** @type {Catalogue} */
export const PYTHON = {
  bramble: value(t("completion.bramble"), {
    kv: store("default=None", "number=1", 'prefix=""'),
    call: callable("name, data=None", t("completion.call")),
    map: callable("function, items", t("completion.map")),
    publish: callable("topic, data=None", t("completion.publish")),
    Executor: callable("", t("completion.executor")),
    Error: value(t("completion.error")),
  }),
  event: value(t("completion.event"), {
    body: value(t("completion.body_bytes"), { decode: callable("", t("completion.decode")) }),
    query: value(t("completion.query"), FIELDS),
    form: value(t("completion.form"), FIELDS),
    files: value(t("completion.files"), FIELDS),
    headers: value(t("completion.headers"), FIELDS),
    method: value(t("completion.method")),
    path: value(t("completion.path")),
  }),
  context: value(t("completion.context_python"), { hostname: value(t("completion.hostname")) }),
};

/** The only argument of a Python handler that takes just one. */
export const PYTHON_BODY = value(t("completion.body_text"));

/** @type {Catalogue} */
export const JAVASCRIPT = {
  bramble: value(t("completion.bramble"), {
    kv: store("fallback = null", "number = 1", 'prefix = ""'),
    call: callable("name, data", t("completion.call")),
    map: callable("work, items", t("completion.map")),
    publish: callable("topic, data", t("completion.publish")),
    Error: value(t("completion.error")),
  }),
  event: value(t("completion.event"), {
    body: value(t("completion.body")),
    query: value(t("completion.query")),
    form: value(t("completion.form")),
    headers: value(t("completion.headers")),
    method: value(t("completion.method")),
    path: value(t("completion.path")),
  }),
  context: value(t("completion.context_javascript"), {
    status: callable("code", t("completion.status")),
    headers: callable("values", t("completion.response_headers")),
    succeed: callable("result", t("completion.succeed")),
    fail: callable("reason", t("completion.fail")),
  }),
};
