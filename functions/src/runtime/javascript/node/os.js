// The module `os`. Like Node.js in a container, it reports the memory and processors of the whole node.
const host = require("./host.js");
const process = require("./process.js");

/** Returns a file's text, or an empty string if it is missing. @param {string} path */
function read(path) {
  try {
    return host.decode(host.files.read(path), false).trim();
  } catch {
    return "";
  }
}

const kernel = (/** @type {string} */ name) => () => read(`/proc/sys/kernel/${name}`);
const memory = (/** @type {string} */ field) => () => parseInt(read("/proc/meminfo").split(`${field}:`)[1]) * 1024;
const homedir = () => process.env.HOME ?? "/home/app";

function cpus() {
  const model = read("/proc/cpuinfo").match(/^model name\s*: (.*)/im)?.[1] ?? "unknown";
  return [...read("/proc/stat").matchAll(/^(cpu\d+) (.*)/gm)].map(([, name, ticks]) => {
    const [user, nice, sys, idle, , irq] = ticks.split(" ").map((count) => Number(count) * 10);
    const speed = Math.round(Number(read(`/sys/devices/system/cpu/${name}/cpufreq/scaling_cur_freq`)) / 1000);
    return { model, speed, times: { user, nice, sys, idle, irq } };
  });
}

function userInfo() {
  const [uid, gid] = [process.getuid(), process.getgid()];
  const entry = read("/etc/passwd").split("\n").map((line) => line.split(":")).find((fields) => fields[2] === String(uid));
  return { uid, gid, username: entry?.[0] ?? String(uid), homedir: entry?.[5] ?? homedir(), shell: entry?.[6] ?? null };
}

/** Lists the IPv4 addresses, by matching the local addresses of the routing table with its routes. */
function networkInterfaces() {
  const octets = (/** @type {string} */ hex) => (hex.match(/../g) ?? []).map((pair) => parseInt(pair, 16)).reverse();
  const routes = read("/proc/net/route").split("\n").slice(1).map((line) => line.split("\t"));
  const networks = [["lo", "0000007F", "000000FF"], ...routes.map((fields) => [fields[0], fields[1], fields[7]])];
  /** @type {Record<string, object[]>} */
  const result = {};
  for (const address of new Set(read("/proc/net/fib_trie").match(/[\d.]+(?=\s+\/32 host LOCAL)/g))) {
    const contains = (/** @type {string[]} */ [, start, mask]) =>
      /[^0]/.test(mask) && address.split(".").every((octet, index) => (Number(octet) & octets(mask)[index]) === octets(start)[index]);
    const [name, , mask] = networks.find(contains) ?? [];
    if (!name) continue;
    const bits = parseInt(mask, 16).toString(2).replaceAll("0", "").length;
    const mac = read(`/sys/class/net/${name}/address`) || "00:00:00:00:00:00";
    (result[name] ??= []).push({ address, netmask: octets(mask).join("."), family: "IPv4", mac, internal: name === "lo", cidr: `${address}/${bits}` });
  }
  return result;
}

module.exports = {
  ...{ EOL: "\n", devNull: "/dev/null", cpus, userInfo, homedir, networkInterfaces },
  ...{ hostname: kernel("hostname"), type: kernel("ostype"), release: kernel("osrelease"), version: kernel("version") },
  ...{ totalmem: memory("MemTotal"), freemem: memory("MemAvailable") },
  platform: () => process.platform,
  arch: () => process.arch,
  machine: () => kernel("arch")() || host.architecture,
  endianness: () => "LE",
  availableParallelism: () => cpus().length,
  uptime: () => parseFloat(read("/proc/uptime")),
  loadavg: () => read("/proc/loadavg").split(" ", 3).map(Number),
  tmpdir: () => process.env.TMPDIR?.replace(/(.)\/$/, "$1") || "/tmp",
};
