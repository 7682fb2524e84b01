// The management API, as every client sees it.

import { translate, translateFields } from "./messages.js";
import { t } from "./texts.js";

/** Turns a clause from the API into a sentence. A name at its start, which is one of the message's arguments, keeps its case. */
export function asSentence(clause, id) {
  const capitalised = clause.replace(/^\p{Ll}+(?=[ ,]|$)/u, (word) => (JSON.stringify(id?.args ?? "").includes(`:"${word}"`) ? word : word[0].toUpperCase() + word.slice(1)));
  return /[.!?…]$|\n/.test(clause) ? capitalised : `${capitalised}.`;
}

/**
 * A failed request: `message` is a sentence in the page's language, `clause` is the same text as the API words it, and `id`
 * identifies it if the API sent an id.
 */
export class Refusal extends Error {
  constructor(status, words, id) {
    super(asSentence(words, id));
    this.clause = words;
    this.status = status;
    this.id = id;
  }
}

/** Reads the message in a response, which is plain text or a JSON error: `{ text, id }`, with the text in the page's language. */
export async function messageOf(answer) {
  let english = (await answer.text()).trim();
  let id;
  try {
    id = JSON.parse(answer.headers.get("x-bramble-i18n")) ?? undefined;
    if ((answer.headers.get("content-type") ?? "").includes("json")) ({ error: english = english, error_i18n: id = id } = JSON.parse(english));
  } catch {
    // The text is shown as it was sent.
  }
  return { text: await translate(english, id), id };
}

// Only this file adds the session key, which the management API needs. Functions must never receive it.
const withKey = (headers = {}) => ({ ...headers, "x-bramble-session-key": window.sessionKey() });

/** Like `fetch`, for the management API. */
export const request = (path, options = {}) => fetch(path, { ...options, headers: withKey(options.headers) });

/** Opens a stream of events from the management API. An `EventSource` cannot send headers. */
export const eventStream = (path) => new EventSource(`${path}?session_key=${window.sessionKey()}`);

/** Adds the session key to an address that has a query, for a download that is too large for `request`. */
export const withKeyInQuery = (address) => `${address}&session_key=${window.sessionKey()}`;

/** Posts a file like `request`, and reports the bytes sent to `onprogress`. */
export const upload = (path, file, type, onprogress, method = "POST") => new Promise((resolve, reject) => {
  const transfer = new XMLHttpRequest();
  transfer.open(method, path);
  transfer.upload.onprogress = onprogress;
  transfer.onerror = () => reject(new TypeError("the upload failed"));
  transfer.onload = () => resolve(new Response(transfer.response || null, { status: transfer.status, headers: ["content-type", "x-bramble-i18n"].map((name) => [name, transfer.getResponseHeader(name)]) }));
  for (const header of Object.entries(withKey({ accept: "application/json", "content-type": type }))) transfer.setRequestHeader(...header);
  transfer.send(file);
});

/** Sends a request, with a Blob as it is and all else as JSON; answers what came back, or throws a Refusal. */
export async function send(method, path, body, accept = "application/json", headers = {}) {
  const options = { method, headers: { accept, ...headers } };
  if (body instanceof Blob) {
    options.body = body;
  } else if (body !== undefined) {
    options.headers["content-type"] = "application/json";
    options.body = JSON.stringify(body);
  }
  let answer;
  try {
    answer = await request(path, options);
  } catch {
    throw new Refusal(0, t("frame.no_answer"));
  }
  return accepted(answer);
}

/** The answer, unless it says no: then a Refusal is thrown. */
export async function accepted(answer) {
  if (answer.status === 401) throw new Refusal(401, t("frame.signed_out"));
  if (answer.ok) return answer;
  const { text, id } = await messageOf(answer).catch(() => ({}));
  throw new Refusal(answer.status, text || t("frame.error", { status: answer.status }), id);
}

/** Reads the JSON in a response, with its messages in the page's language. */
export const json = async (answer) => translateFields(await answer.json());

/** Asks for JSON. */
export const get = async (path) => json(await send("GET", path));

/** Translates the title and description of a store entry, by its name. */
async function translateEntry(entry) {
  const [title, description] = await Promise.all(["title", "description"].map((key) => translate(entry[key], { id: `catalogue.${entry.name}.${key}` })));
  return { ...entry, title, description };
}

/** The store's entries; asked for at most once per page. */
let entries;
export function store() {
  entries ??= get("/store.json").then((answer) => Promise.all(answer.functions.map(translateEntry)), (refusal) => {
    entries = null;
    throw refusal;
  });
  return entries;
}

const { may: permissions = "", home } = document.body.dataset;

/** Whether the person who is signed in has this permission, in the namespace that the page is about. */
export const may = (permission) => permissions.split(" ").includes(permission);

/** The namespace of the functions that this person makes. */
export const HOME = home;

/** Deploys an entry of the store as it is. */
export function deploymentOf(entry) {
  const memory = entry.memory;
  return {
    service: entry.name,
    namespace: HOME,
    image: imageOf(entry),
    envProcess: entry.fprocess || undefined,
    envVars: entry.environment ?? undefined,
    labels: entry.labels ?? undefined,
    annotations: entry.annotations ?? undefined,
    requests: memory ? { memory } : undefined,
    readOnlyRootFilesystem: entry.readOnlyRootFilesystem ?? false,
  };
}

/** The image of an entry of the store: ours are the same for every processor. */
export const imageOf = (entry) => Object.values(entry.images ?? {})[0] ?? "";
