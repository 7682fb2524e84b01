// The management API, as every client sees it.

import { t } from "./texts.js";

/** An answer that says no: `message` is for people, `english` what the API said. */
export class Refusal extends Error {
  constructor(status, words, english = words) {
    super(words);
    this.status = status;
    this.english = english;
  }
}

/** What the API said to refuse something, in the page's language; in English if the translations cannot be loaded. */
export const translateRefusal = (english) => import("./api/refusals.js").then(({ translate }) => translate(english), () => english);

/** Why an answer says no, in the server's words. */
export async function reason(answer) {
  const text = (await answer.text()).trim();
  if ((answer.headers.get("content-type") ?? "").includes("json")) {
    try {
      return JSON.parse(text).error ?? text;
    } catch {
      return text;
    }
  }
  return text;
}

/** Sends a request, with a Blob as it is and all else as JSON; answers what came back, or throws a Refusal. */
export async function send(method, path, body, accept = "application/json", headers = {}) {
  const request = { method, headers: { accept, ...headers } };
  if (body instanceof Blob) {
    request.body = body;
  } else if (body !== undefined) {
    request.headers["content-type"] = "application/json";
    request.body = JSON.stringify(body);
  }
  let answer;
  try {
    answer = await fetch(path, request);
  } catch {
    throw new Refusal(0, t("frame.no_answer"));
  }
  return accepted(answer);
}

/** The answer, unless it says no: then a Refusal is thrown. */
export async function accepted(answer) {
  if (answer.status === 401) throw new Refusal(401, t("frame.signed_out"));
  if (answer.ok) return answer;
  const english = await reason(answer).catch(() => "");
  throw new Refusal(answer.status, english ? await translateRefusal(english) : t("frame.error", { status: answer.status }), english);
}

/** Asks for JSON. */
export const get = async (path) => (await send("GET", path)).json();

/** The store's entries; asked for at most once per page. */
let entries;
export function store() {
  entries ??= get("/store.json").then((answer) => answer.functions, (refusal) => {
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
