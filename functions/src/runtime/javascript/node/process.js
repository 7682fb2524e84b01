// The global `process`.
const { asContent } = require("./bytes.js");
const { checkFunction, invalidType, unsupported } = require("./errors.js");
const EventEmitter = require("./events.js");
const hooks = require("./hooks.js");
const host = require("./host.js");
const pending = require("./pending.js");

/** The release of Node.js that the modules follow. */
const VERSION = "22.0.0";

/** @type {Record<string, string>} */
const ARCHITECTURES = { aarch64: "arm64", x86_64: "x64", x86: "ia32" };

const env = new Proxy(Object.fromEntries(host.environment), {
  set(variables, name, value) {
    if (name === "TZ") require("../intl/zones.js").setLocalZone(String(value));
    return Reflect.set(variables, name, String(value));
  },
});

/** @param {number} fd */
function output(fd) {
  /** @param {unknown} data @param {any[]} rest */
  const write = (data, ...rest) => {
    if (typeof data !== "string" && !(data instanceof Uint8Array)) throw invalidType("chunk", "a string or a Buffer", data);
    const isEncoded = typeof data === "string" && typeof rest[0] === "string";
    hooks.write(asContent(isEncoded ? require("./buffer.js").Buffer.from(data, rest[0]) : data), fd === 2);
    if (typeof rest.at(-1) === "function") pending.nextTick(rest.at(-1));
    return true;
  };
  const end = (/** @type {unknown} */ data) => void (data && typeof data !== "function" && write(data));
  return Object.assign(new EventEmitter(), { fd, writable: true, write, end });
}

/** Provides the whole input as one chunk. */
class Input extends EventEmitter {
  fd = 0;
  readable = true;
  /** @type {string | undefined} */
  #encoding;
  #isRead = false;
  #isFlowing = false;

  /** @param {string} encoding */
  setEncoding(encoding) {
    this.#encoding = encoding;
    return this;
  }
  read() {
    if (this.#isRead) return null;
    this.#isRead = true;
    const buffer = require("./buffer.js").Buffer.from(hooks.input());
    if (buffer.length === 0) return null;
    return this.#encoding ? buffer.toString(this.#encoding) : buffer;
  }
  resume() {
    if (this.#isFlowing) return this;
    this.#isFlowing = true;
    require("./timers.js").setImmediate(() => {
      this.emit("readable");
      const chunk = this.read();
      if (chunk !== null) this.emit("data", chunk);
      this.emit("end");
      this.emit("close");
    });
    return this;
  }
  pause() {
    return this;
  }
  /** @param {{write: Function}} target */
  pipe(target) {
    this.on("data", (/** @type {unknown} */ chunk) => target.write(chunk));
    return target;
  }
  async *[Symbol.asyncIterator]() {
    const chunk = this.read();
    if (chunk !== null) yield chunk;
  }
}
const stdin = new Input();
stdin.on("newListener", (/** @type {string} */ name) => (name === "data" || name === "readable") && stdin.resume());

/** Returns a file in /proc/self, or an empty string. @param {string} name */
function own(name) {
  try {
    return host.decode(host.files.read(`/proc/self/${name}`), false);
  } catch {
    return "";
  }
}
const status = (/** @type {string} */ field) => parseInt(own("status").split(`\n${field}:`)[1]) || 0;

/** @param {number[]} [earlier] */
function hrtime([seconds, nanoseconds] = [0, 0]) {
  const time = hrtime.bigint() - BigInt(seconds) * 1_000_000_000n - BigInt(nanoseconds);
  return [Number(time / 1_000_000_000n), Number(time % 1_000_000_000n)];
}
hrtime.bigint = () => BigInt(Math.round(performance.now() * 1e6));

function memoryUsage() {
  const heap = status("RssAnon") * 1024;
  return { rss: memoryUsage.rss(), heapTotal: heap, heapUsed: heap, external: 0, arrayBuffers: 0 };
}
memoryUsage.rss = () => status("VmRSS") * 1024;

const process = Object.assign(new EventEmitter(), {
  ...{ env, hrtime, memoryUsage, stdin, stdout: output(1), stderr: output(2) },
  ...{ title: "node", argv: ["node", `${host.folder}/handler.js`], argv0: "node", execArgv: [], execPath: "node" },
  ...{ version: `v${VERSION}`, versions: { node: VERSION }, release: { name: "node" } },
  ...{ platform: "linux", arch: ARCHITECTURES[host.architecture] ?? host.architecture, pid: host.pid, ppid: status("PPid") },
  exitCode: undefined,
  cwd: () => host.folder,
  uptime: () => performance.now() / 1000,
  getuid: () => status("Uid"),
  getgid: () => status("Gid"),
  cpuUsage({ user = 0, system = 0 } = {}) {
    // The kernel counts in hundredths of a second.
    const times = own("stat").replace(/.*\) /, "").split(" ").slice(11, 13).map((ticks) => Number(ticks) * 10_000);
    return { user: times[0] - user, system: times[1] - system };
  },
  /** @param {Function} callback @param {unknown[]} values */
  nextTick(callback, ...values) {
    checkFunction("callback", callback);
    pending.nextTick(() => callback(...values));
  },
  exit: (/** @type {unknown} */ code) => hooks.exit(Number(code ?? process.exitCode ?? 0)),
  emitWarning: (/** @type {any} */ warning) => hooks.write(`Warning: ${warning?.message ?? warning}\n`, true),
  [Symbol.toStringTag]: "process",
});
unsupported(process, "process", "chdir kill abort", "Calls share the process");

module.exports = process;
