// Shows the output of a process on any Pi. `api/src/streams.rs` defines the frames.

import { Refusal, json } from "./api.js";
import { h } from "./dom.js";
import { t } from "./texts.js";

const HEADER_BYTES = 5;
const [OUTPUT, ERRORS, EXIT] = [1, 2, 5];

/** The most characters that stay on the page. */
const MAX_CHARACTERS = 200_000;

/** @param {ReadableStream<Uint8Array>} body */
async function* framesOf(body) {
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
  const decoders = new Map([OUTPUT, ERRORS].map((kind) => [kind, new TextDecoder()]));
  let length = 0;
  place.replaceChildren();
  for await (const { kind, payload } of framesOf(/** @type {ReadableStream<Uint8Array>} */ (response.body))) {
    if (kind === EXIT) {
      const { code, error } = await json(new Response(payload));
      if (error) throw new Refusal(0, error.text);
      return code;
    }
    const text = decoders.get(kind)?.decode(payload, { stream: true });
    if (!text) continue;
    place.append(kind === ERRORS ? h("span", { class: "stderr" }, text) : text);
    for (length += text.length; length > MAX_CHARACTERS && place.firstChild; place.firstChild.remove()) length -= place.firstChild.textContent?.length ?? 0;
    place.scrollTop = place.scrollHeight;
  }
  throw new Refusal(0, t("app_access.interrupted"));
}
