// Installs the globals and returns the `require` of Bramble's own files, which modules.rs lists.
(function (/** @type {unknown} */ host, /** @type {(file: string) => Function} */ compile) {
  "use strict";
  const modules = new Map([["node/host.js", { exports: host }]]);

  /** @param {string[]} folder */
  const requirer = (folder) => (/** @type {string} */ name) => {
    const parts = [...folder];
    for (const part of name.split("/")) {
      if (part === "..") parts.pop();
      else if (part !== ".") parts.push(part);
    }
    const file = parts.join("/");
    let module = modules.get(file);
    if (!module) {
      module = { exports: {} };
      modules.set(file, module);
      try {
        compile(file)(module.exports, requirer(parts.slice(0, -1)), module);
      } catch (error) {
        // For example, the call ran out of stack.
        modules.delete(file);
        throw error;
      }
    }
    return module.exports;
  };

  const own = requirer([]);
  own("./node/registry.js");
  return own;
});
