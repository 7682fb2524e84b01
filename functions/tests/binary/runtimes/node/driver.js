// A handler that evaluates each line of snippets.txt and returns the results as text. It runs on Bramble and on Node.js.
const modules = Object.fromEntries("assert crypto events fs os path querystring url util".split(" ").map((name) => [name, require(`node:${name}`)]));
const { fs, os, path, util } = modules;
/** The type definitions of Node.js are not installed. @type {any} */
const global = globalThis;
const { process, console } = global;

const helpers = {
  require: (/** @type {string} */ name) => require(name),
  server: process.env.SERVER,
  /** Returns a result, or the name and code of the error. @param {() => unknown} work */
  async attempt(work) {
    try {
      return await work();
    } catch (/** @type {any} */ error) {
      return `${error.name} ${typeof error.code === "string" ? error.code : ""}`;
    }
  },
  /** Returns what a function prints. @param {(console: Console) => void} work */
  printed(work) {
    let text = "";
    work(new console.Console({ stdout: { write: (/** @type {string} */ more) => (text += more) }, ignoreErrors: false }));
    return text;
  },
  /** Writes files to a new folder and returns its path. @param {Record<string, string>} files */
  folder(files) {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), "snippet-"));
    for (const [name, text] of Object.entries(files)) {
      fs.mkdirSync(path.dirname(path.join(folder, name)), { recursive: true });
      fs.writeFileSync(path.join(folder, name), text);
    }
    return folder;
  },
  /** Imports the first of these files and returns its exports. @param {Record<string, string>} files */
  load: async (files) => Object.fromEntries(Object.entries(await import(path.join(helpers.folder(files), Object.keys(files)[0]))).sort(([one], [other]) => (one < other ? -1 : 1))),
  /** Returns the request that the server received, with the headers that the code chose. @param {string} address @param {RequestInit} [options] */
  async sent(address, options) {
    const [head, ...body] = (await (await fetch(helpers.server + address, options)).text()).split("\r\n\r\n");
    const [line, ...headers] = head.split("\r\n");
    return [line, ...headers.filter((header) => /^(x-|content-|accept:|authorization|cookie)/i.test(header)).map((header) => header.toLowerCase()).sort(), body.join("\r\n\r\n")];
  },
};

module.exports = async () => {
  const scope = { ...modules, ...helpers };
  const results = [];
  for (const line of fs.readFileSync("snippets.txt", "utf8").split("\n")) {
    if (line === "" || line.startsWith("#")) continue;
    try {
      const result = await new Function(...Object.keys(scope), `return (async () => ${line})()`)(...Object.values(scope));
      results.push([line, typeof result === "string" ? result : util.inspect(result, { depth: 6 })]);
    } catch (error) {
      results.push([line, `UNEXPECTED ${error}`]);
    }
  }
  return results;
};
