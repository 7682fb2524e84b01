// The last calls that a user made of a function, with request and answer. This browser keeps them until the user signs out.

import { shelf } from "./kept.js";

/** Most calls that are kept of one function. */
export const MOST_CALLS = 20;

/** Largest text, file or answer that is kept, in bytes. */
export const KEPT_BYTES = 128 << 10;

/** Most characters of all calls in this browser: less than half of what browsers keep, so that code that is not saved has room. */
const MOST_CHARACTERS = 1_000_000;

const stored = shelf("call");

/** Bytes as base64; null if they are too many to keep. */
export async function pack(blob) {
  if (blob.size > KEPT_BYTES) return null;
  return btoa(Array.from(new Uint8Array(await blob.arrayBuffer()), (byte) => String.fromCharCode(byte)).join(""));
}

/** The bytes of base64 text. */
export const unpack = (text) => new Blob([Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0))]);

const prefixOf = ({ namespace, name }) => `${namespace}/${name} `;

/** The calls of a function, the newest first: `{ id, at, request, took, status, statusText, headers, size, whole, data, printed }`. */
export const callsOf = (fn) => stored.names(prefixOf(fn)).map(stored.read).filter(Boolean).sort((one, other) => other.at - one.at);

/** Deletes the calls of a function. */
export const forgetCalls = (fn) => stored.names(prefixOf(fn)).forEach(stored.forget);

/** Keeps a call, for which the oldest ones make room; answers its id. */
export async function keepCall(fn, { request, answer, body, took }) {
  const at = Date.now();
  const id = `${prefixOf(fn)}${at}`;
  const { status, statusText, headers } = answer;
  const text = new Blob([request.text]).size > KEPT_BYTES ? null : request.text;
  const call = { id, at, request: { ...request, text }, took, status, statusText, headers: [...headers], size: body.size, whole: body.whole, data: await pack(body.blob) };
  for (const old of callsOf(fn).slice(MOST_CALLS - 1)) stored.forget(old.id);
  stored.trim(MOST_CHARACTERS - JSON.stringify(call).length);
  stored.write(id, call);
  return id;
}

/** Adds what a call printed to its entry, without the first lines if it is too long. */
export function keepPrinted(id, { lines, isCut, isComplete }) {
  const call = stored.read(id);
  if (!call) return;
  let size = 0;
  const start = lines.findLastIndex(({ text }) => (size += text.length) > KEPT_BYTES) + 1;
  stored.write(id, { ...call, printed: { lines: lines.slice(start), isCut: isCut || start > 0, isComplete } });
  stored.trim(MOST_CHARACTERS);
}
