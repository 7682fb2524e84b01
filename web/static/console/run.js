// One run of a program, through the API. Every request after the first is repeated until it gets through.

import { Refusal, accepted, json, request } from "../api.js";
import { KIND, frameOf, framesOf } from "../stream.js";
import { t } from "../texts.js";

/** @typedef {{ code?: number, error?: { text: string }, stopped?: boolean, version?: number }} Exit */
/**
 * @typedef {object} Listener
 * @property {(node: string) => void} started
 * @property {(bytes: Uint8Array) => void} output
 * @property {(event: any) => void} event The program can send any JSON.
 * @property {() => void} skipped Some output was dropped.
 * @property {(isConnected: boolean) => void} connected
 */

const RETRY_MS = 500;
/** The time of three heartbeats. */
const SILENCE_MS = 15_000;
/** A run ends if it hears nothing from its client for two minutes. */
const KEEP_ALIVE_MS = 15_000;
/** How long Stop waits for a run that is starting, and for one that has started. */
const [CANCEL_MS, STOP_MS] = [5000, 30_000];
/** Together, these keep a request below the API's limit of 64 KiB. */
const [FRAME_BYTES, FRAMES_PER_REQUEST] = [1000, 60];
/** Keys and clicks are dropped while this many frames are waiting. */
const MAX_WAITING = 1000;

const pause = () => new Promise((resolve) => { setTimeout(resolve, RETRY_MS); });
const encode = (/** @type {string} */ text) => new TextEncoder().encode(text);
const isTemporary = (/** @type {number} */ status) => status >= 500 || status === 429 || status === 408;

/** @param {Uint8Array} payload */
function parse(payload) {
  try {
    return JSON.parse(new TextDecoder().decode(payload));
  } catch {
    return null;
  }
}

export class Run {
  /** The run's address, once it has started. */
  #path = "";
  #over = new AbortController();
  #isStopped = false;
  #stopTimer = 0;
  /** The number of the next frame of output. */
  #position = 0;
  /** @type {Blob[]} */
  #waiting = [];
  #sequence = 0;
  #isSending = false;

  /**
   * Starts the program and follows it to its end. Throws a Refusal if it cannot start.
   * @param {{ name: string, namespace: string }} fn
   * @param {object} options The request's body.
   * @param {Listener} listener
   * @returns {Promise<Exit>}
   */
  async follow({ name, namespace }, options, listener) {
    const runs = `/api/v1/functions/${encodeURIComponent(namespace)}/${encodeURIComponent(name)}/runs`;
    const { signal } = this.#over;
    const keepAlive = setInterval(() => this.#flush(), KEEP_ALIVE_MS);
    addEventListener("pagehide", () => this.stop(), { signal });
    try {
      const headers = { accept: "application/json", "content-type": "application/json" };
      const { id, node } = await json(await accepted(await request(runs, { method: "POST", headers, body: JSON.stringify(options), signal })));
      this.#path = `${runs}/${encodeURIComponent(id)}`;
      listener.started(node);
      if (this.#isStopped) this.stop();
      while (!signal.aborted) {
        const exit = await this.#read(listener);
        if (exit) return exit;
        listener.connected(false);
        await pause();
      }
    } catch (error) {
      if (!signal.aborted) throw error instanceof Refusal ? error : new Refusal(0, t("frame.no_answer"));
    } finally {
      clearInterval(keepAlive);
      this.#over.abort();
    }
    return { stopped: true, error: this.#path ? { text: t("console.stop_unconfirmed") } : undefined };
  }

  /** @param {string} text */
  type(text) {
    const bytes = encode(text);
    for (let at = 0; at < bytes.length; at += FRAME_BYTES) this.#waiting.push(frameOf(KIND.input, bytes.slice(at, at + FRAME_BYTES)));
    this.#flush();
  }

  /** @param {"event" | "resize"} kind @param {object} value */
  send(kind, value) {
    if (this.#waiting.length < MAX_WAITING) this.#waiting.push(frameOf(KIND[kind], encode(JSON.stringify(value))));
    this.#flush();
  }

  stop() {
    this.#isStopped = true;
    clearTimeout(this.#stopTimer);
    this.#stopTimer = window.setTimeout(() => this.#over.abort(), this.#path ? STOP_MS : CANCEL_MS);
    if (this.#path) this.#deliver("", { method: "DELETE", keepalive: true });
  }

  /**
   * Reads the output over one connection. Returns nothing if that is lost.
   * @param {Listener} listener
   * @returns {Promise<Exit | undefined>}
   */
  async #read(listener) {
    const connection = new AbortController();
    const close = () => connection.abort();
    this.#over.signal.addEventListener("abort", close, { signal: connection.signal });
    let silence = setTimeout(close, SILENCE_MS);
    try {
      const response = await accepted(await request(`${this.#path}?from=${this.#position}`, { cache: "no-store", signal: connection.signal }));
      listener.connected(true);
      for await (const { kind, payload } of framesOf(response.body)) {
        clearTimeout(silence);
        silence = setTimeout(close, SILENCE_MS);
        if (kind === KIND.exit) return await json(new Response(payload));
        if (kind === KIND.position) {
          if (parse(payload) > this.#position) listener.skipped();
          this.#position = parse(payload);
        } else if ([KIND.output, KIND.errors, KIND.event].includes(kind)) {
          this.#position += 1;
          if (kind === KIND.event) listener.event(parse(payload));
          else listener.output(payload);
        }
      }
    } catch (error) {
      if (error instanceof Refusal && !isTemporary(error.status)) return { error: { text: error.message } };
    } finally {
      clearTimeout(silence);
      close();
    }
    return undefined;
  }

  /** Sends the waiting input in order. Its sequence number keeps a repeated request from being applied twice. */
  async #flush() {
    if (this.#isSending || !this.#path) return;
    this.#isSending = true;
    do {
      this.#sequence += 1;
      await this.#deliver(`/input?sequence=${this.#sequence}`, { method: "POST", body: new Blob(this.#waiting.splice(0, FRAMES_PER_REQUEST)) });
    } while (this.#waiting.length);
    this.#isSending = false;
  }

  /** A refusal is ignored here, because the output reports it too. @param {string} suffix @param {RequestInit} options */
  async #deliver(suffix, options) {
    while (!this.#over.signal.aborted) {
      const response = await request(this.#path + suffix, { ...options, signal: AbortSignal.timeout(SILENCE_MS) }).catch(() => null);
      if (response && !isTemporary(response.status)) return;
      await pause();
    }
  }
}
