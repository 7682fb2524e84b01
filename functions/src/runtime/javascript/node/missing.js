// Advice for a module, or a part of one, that Bramble does not have.
const { builtIn } = require("./registry.js");

/** @type {[RegExp, string][]} */
const REPLACEMENTS = [
  [/^(node:)?(https?|http2|axios|node-fetch|request|got|superagent|undici)$/, "fetch"],
  [/^uuid$/, "crypto.randomUUID()"],
  [/^(prompt|readline)-sync$/, "input()"],
];

/**
 * Returns an id in calls/messages.js, and its arguments.
 * @param {string} name @param {boolean} isOwnFile whether the function has a file of that name
 * @returns {[string, Record<string, string>]}
 */
exports.explanation = (name, isOwnFile) => {
  if (isOwnFile) return ["own-module", { module: name }];
  const instead = REPLACEMENTS.find(([pattern]) => pattern.test(name))?.[1];
  if (instead) return ["replaced-module", { module: name, instead }];
  const known = Object.keys(builtIn).filter((one) => !one.includes("/"));
  return ["unknown-module", { module: name, known: known.sort().join(", ") }];
};

/** Functions and classes of Node.js that Bramble lacks, by their module. Each name also stands for its `Sync` form. */
const MEMBERS = {
  assert: "CallTracker partialDeepStrictEqual",
  buffer: "SlowBuffer resolveObjectURL transcode",
  crypto: `Certificate ECDH X509Certificate checkPrime createCipher createDecipher diffieHellman generateKey generatePrime getCipherInfo
    getCiphers getCurves getDiffieHellman getFips privateEncrypt pseudoRandomBytes publicDecrypt`,
  events: "EventEmitterAsyncResource addAbortListener getMaxListeners",
  fs: "chmod chown close cp fstat fsync ftruncate glob link openAsBlob opendir readlink readv statfs symlink truncate unwatchFile utimes writev",
  module: "SourceMap findSourceMap register syncBuiltinESMExports",
  os: "getPriority setPriority",
  path: "matchesGlob",
  perf_hooks: "PerformanceObserver createHistogram monitorEventLoopDelay",
  process: "availableMemory constrainedMemory getActiveResourcesInfo getBuiltinModule getegid geteuid getgroups loadEnvFile openStdin resourceUsage setgid setuid umask",
  url: "urlToHttpOptions",
  util: "MIMEParams MIMEType aborted debug getCallSites getSystemErrorMap getSystemErrorName log parseEnv transferableAbortController transferableAbortSignal",
};

/** @param {string} module @param {string} name @returns {boolean} */
const lacks = (module, name) => Object.entries(MEMBERS).some(([one, names]) => one === module.replace(/^node:|\/promises$/g, "") && names.split(/\s+/).includes(name.replace(/Sync$/, "")));
exports.lacks = lacks;

/** Returns the missing part of Node.js that a line calls, if any. @param {string} line @param {string} text The whole file. */
exports.calledIn = (line, text) => {
  for (const [, owner, name] of line.matchAll(/(?:(\w+)(?:\.promises)?\.)?(\w+)\s*\(/g)) {
    const imported = new RegExp(`\\b${owner ?? name}\\b[\\w\\s,}]*?(?:=\\s*(?:require|await import)\\(|from)\\s*["']([\\w:/]+)`).exec(text)?.[1];
    const isHashStream = /^(on|once|pipe|read|write|end|setEncoding)$/.test(name) && new RegExp(`\\b${owner}\\s*=[^;\\n]*createH(ash|mac)\\(`).test(text);
    if (isHashStream || lacks(imported ?? (owner === "process" ? owner : ""), name)) return owner ? `${owner}.${name}` : name;
  }
};
