// The API of one function's key-value store.

import { Refusal, get, send } from "../api.js";

/** @typedef {{ key: string, bytes: number, preview?: string }} Entry */
/** @typedef {{ used_bytes: number, limit_bytes: number, keys: number, matches: number, entries: Entry[] }} Summary */
/** @typedef {{ content: string | Blob, etag: string }} Stored A value, which is a Blob if it is not text. */
/** @typedef {ReturnType<typeof storeClient>} StoreClient */

/** @param {{ name: string, namespace: string }} fn */
export function storeClient({ name, namespace }) {
  const base = `/api/v1/functions/${encodeURIComponent(namespace)}/${encodeURIComponent(name)}`;
  const pathOf = (/** @type {string} */ key) => `${base}/kv-value?${new URLSearchParams({ key })}`;
  /** @param {unknown} error */
  function ignoreMissing(error) {
    if (error instanceof Refusal && error.id?.id === "kv.key-not-found") return null;
    throw error;
  }

  return {
    /** @type {(search: string, offset: number, limit: number) => Promise<Summary>} */
    summary: (search, offset, limit) => get(`${base}/kv-summary?${new URLSearchParams({ search, offset: String(offset), limit: String(limit) })}`),

    /** @type {(key: string) => Promise<Stored | null>} */
    async read(key) {
      const response = await send("GET", pathOf(key)).catch(ignoreMissing);
      if (!response) return null;
      const { text, base64 } = await response.json();
      const content = text ?? new Blob([Uint8Array.from(atob(base64), (byte) => byte.charCodeAt(0))]);
      // A reverse proxy that compresses the response marks its tag as weak.
      return { content, etag: response.headers.get("etag").replace(/^W\//, "") };
    },

    /**
     * Stores a value. Fails with status 412 unless the key still holds `expected`, where null means that it is unused.
     * @param {string} key
     * @param {string | Blob} content
     * @param {Stored | null | "any"} expected
     */
    async write(key, content, expected) {
      const condition = expected === "any" ? {} : expected ? { "if-match": expected.etag } : { "if-none-match": "*" };
      await send("PUT", pathOf(key), new Blob([content]), undefined, condition);
    },

    remove: (/** @type {string} */ key) => send("DELETE", pathOf(key)).catch(ignoreMissing),
    clear: () => send("DELETE", `${base}/kv`),
    /** @type {() => Promise<Blob>} */
    exportAll: async () => (await send("GET", `${base}/kv-export`)).blob(),
  };
}
