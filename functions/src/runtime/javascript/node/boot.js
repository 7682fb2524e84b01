// Installs the globals and returns the `require` of Bramble's own files.

/** @param {unknown} host @param {(file: string) => Function} load */
exports.boot = (host, load) => {
  const modules = new Map([["node/host.js", { exports: host }]]);

  /** @param {string} file */
  function run(file) {
    const module = { exports: {} };
    modules.set(file, module);
    try {
      load(file)(module.exports, requirer(file.split("/").slice(0, -1)), module);
    } catch (error) {
      // For example, the call ran out of stack.
      modules.delete(file);
      throw error;
    }
    return module;
  }

  /** @param {string[]} folder */
  function requirer(folder) {
    /** Modules that are loaded on first use are required again on every use. @type {Record<string, string>} */
    const resolved = Object.create(null);
    return (/** @type {string} */ name) => {
      const file = (resolved[name] ??= resolve(folder, name));
      return (modules.get(file) ?? run(file)).exports;
    };
  }

  const own = requirer([]);
  own("./node/registry.js");
  return own;
};

/** @param {string[]} folder @param {string} name */
function resolve(folder, name) {
  const parts = [...folder];
  for (const part of name.split("/")) {
    if (part === "..") parts.pop();
    else if (part !== ".") parts.push(part);
  }
  return parts.join("/");
}
