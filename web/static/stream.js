// The stream to and from a process on any Pi. `api/src/streams.rs` defines the frames.

import { Refusal, json } from "./api.js";
import { terminal } from "./console/terminal.js";
import { t } from "./texts.js";

const HEADER_BYTES = 5;
export const KIND = { input: 0, output: 1, errors: 2, resize: 4, exit: 5, event: 7, position: 8 };

/** @param {number} kind @param {Uint8Array<ArrayBuffer>} payload */
export function frameOf(kind, payload) {
  const header = new DataView(new ArrayBuffer(HEADER_BYTES));
  header.setUint8(0, kind);
  header.setUint32(1, payload.length);
  return new Blob([header, payload]);
}

/** @param {ReadableStream<Uint8Array>} body */
export async function* framesOf(body) {
  const reader = body.getReader();
  let bytes = new Uint8Array();
  for (;;) {
    const { value } = await reader.read().catch(() => ({ value: undefined }));
    if (!value) return;
    const joined = new Uint8Array(bytes.length + value.length);
    joined.set(bytes);
    joined.set(value, bytes.length);
    bytes = joined;
    while (bytes.length >= HEADER_BYTES) {
      const end = HEADER_BYTES + new DataView(bytes.buffer, bytes.byteOffset).getUint32(1);
      if (bytes.length < end) break;
      yield { kind: bytes[0], payload: bytes.slice(HEADER_BYTES, end) };
      bytes = bytes.subarray(end);
    }
  }
}

/**
 * Shows a process's output in `place`, as text. Returns its exit code, or throws a Refusal.
 * @param {Response} response
 * @param {HTMLElement} place
 * @returns {Promise<number>}
 */
export async function showOutput(response, place) {
  const decoders = new Map([KIND.output, KIND.errors].map((kind) => [kind, new TextDecoder()]));
  const output = terminal(place);
  for await (const { kind, payload } of framesOf(/** @type {ReadableStream<Uint8Array>} */ (response.body))) {
    if (kind === KIND.exit) {
      output.draw();
      const { code, error } = await json(new Response(payload));
      if (error) throw new Refusal(0, error.text);
      return code;
    }
    const text = decoders.get(kind)?.decode(payload, { stream: true });
    if (text) output.write(text);
  }
  throw new Refusal(0, t("app_access.interrupted"));
}
