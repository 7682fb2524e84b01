// The functions that host.rs and the files in host/ provide. Bramble's own files get them with `require("./host.js")`.

/** Bytes, or a string that stands for its UTF-8 encoding. */
export type Content = string | Uint8Array;

/** A timer or request that has finished. A request has either `failure` or the other fields. */
export interface Finished {
  id: number;
  failure?: string;
  status: number;
  statusText: string;
  headers: [string, string][];
  body: Uint8Array;
}

/** A request without its body. Each header has the same index in `names` and `values`. */
export interface Head {
  method: string;
  path: string;
  query: string;
  names: string[];
  values: string[];
}

export const environment: [string, string][];
/** The absolute path of the function's folder, which is the working directory. */
export const folder: string;
export const architecture: string;
export const pid: number;

/** Writes to standard output or standard error, without adding a newline. */
export function write(content: Content, isError: boolean): void;
export function parseHead(head: string): Head;
/** Sends the response to a call. */
export function answer(call: number, head: string, body: Content): void;
/** The kind of code, in an engine that serves a single call. */
export const isolated: "script" | "classic" | "trial" | "console" | undefined;
/** Passes a call to a fresh engine. */
export function isolate(kind: "script" | "classic" | "trial", call: number, head: string, body: Content): void;
/** Stops such a call. Returns its head if it has not started. */
export function stopIsolated(call: number, limit: string): string | undefined;
/** Pauses or resumes the time limit of a call that waits for a job. */
export function announceJob(call: number, isStart: boolean): void;
/** Runs a script and returns its value. */
export function compile(file: string, text: string): any;
export function encode(text: string): Uint8Array<ArrayBuffer>;
export function decode(bytes: Uint8Array, isStrict: false): string;
export function decode(bytes: Uint8Array, isStrict: boolean): string | undefined;
export function isProxy(value: unknown): boolean;
export function promiseState(promise: Promise<unknown>): ["pending" | "fulfilled" | "rejected", unknown];

export function wait(id: number, milliseconds: number): void;
export function fetch(id: number, method: string, url: string, namesAndValues: string[], body: Content): void;
export function cancel(id: number): void;

/** Decodes percent signs, leaving invalid ones as they are. */
export function unescape(text: string): string;
/** Returns href, origin, protocol, username, password, host, hostname, port, pathname, search and hash. */
export function parseUrl(text: string, base: string | undefined): string[] | undefined;
export function changeUrl(href: string, part: string, value: string): string[] | undefined;
export function domainToUnicode(domain: string): string;

/** Only exists in the console. */
export const terminal: {
  args: string[];
  /** Whether the run is one of a task's checks. */
  isCheck: boolean;
  isTTY: boolean;
  /** Blocks until there is input. The result is empty at its end. */
  read(): Uint8Array<ArrayBuffer>;
  /** Starts a task that finishes when `read` would not block. */
  awaitInput(id: number): void;
  /** Starts a task that finishes at the next SIGINT, which no longer ends the process. */
  awaitInterrupt(id: number): void;
  /** Turns line editing and echo off or on. Returns false if the input is not a terminal. */
  setRawMode(isRaw: boolean): boolean;
  size(): [columns: number, rows: number];
  reportFailure(headers: string, body: Content): void;
  sendEvent(json: string): void;
  exit(code: number): never;
};

/** These throw the number of the system's error. */
export const files: {
  read(path: string): Uint8Array<ArrayBuffer>;
  write(path: string, content: Content, flag: string, mode: number): void;
  stat(path: string): number[];
  lstat(path: string): number[];
  access(path: string, mode: number): void;
  list(path: string): string[];
  realpath(path: string): string;
  mkdir(path: string): void;
  rmdir(path: string): void;
  unlink(path: string): void;
  rename(from: string, to: string): void;
};

export function digest(algorithm: string, data: Content): Uint8Array<ArrayBuffer>;
export function hmac(algorithm: string, key: Content, data: Content): Uint8Array<ArrayBuffer>;
export function pbkdf2(algorithm: string, password: Content, salt: Content, rounds: number, length: number): Uint8Array<ArrayBuffer>;
export function aesGcm(encrypts: boolean, key: Content, nonce: Content, extra: Content, data: Content): Uint8Array<ArrayBuffer> | undefined;
export function random(length: number): Uint8Array<ArrayBuffer>;
/** Compares in constant time. */
export function equal(one: Content, other: Content): boolean;

/** Returns a time zone's offset in seconds and its abbreviation at a Unix time, if the zone exists. */
export function zoneOffset(zone: string, second: number): [number, string] | undefined;
/** Returns the line of intl/locales.jsonl for the first locale whose name has this start. */
export function locale(start: string): string | undefined;
