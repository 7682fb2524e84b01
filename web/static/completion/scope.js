// The names that a program has given to the catalogue's entries. Code that is being typed rarely parses, so patterns find them.

/** @typedef {import("./catalogue.js").Entry} Entry */
/** @typedef {Map<string, Entry>} Scope */

/**
 * @typedef {object} Language
 * @property {Entry} module The `bramble` module.
 * @property {(code: string, cursor: number) => Scope} scopeAt
 * @property {(before: string, after: string) => "module" | "helper" | undefined} importing What an import at the cursor expects.
 * @property {string[]} importable The names that are suggested before they are imported.
 * @property {(name: string, code: string) => { from: number, insert: string }} importOf The change that imports one of them.
 */

/**
 * Returns an entry's member, ignoring those that every object inherits.
 * @param {Entry | undefined} entry
 * @param {string} name
 */
export const memberOf = (entry, name) => (entry?.members && Object.hasOwn(entry.members, name) ? entry.members[name] : undefined);

/**
 * Returns the entry for a path such as `bramble.kv`.
 * @param {Scope} scope
 * @param {string} path
 */
export function resolve(scope, path) {
  const [first = "", ...rest] = path.split(/\??\./);
  return rest.reduce(memberOf, scope.get(first));
}

/**
 * Gives a name to an entry, if there is one.
 * @param {Scope} scope
 * @param {string | undefined} name
 * @param {Entry | undefined} entry
 */
export function bind(scope, name, entry) {
  if (name && entry && /^[\p{L}_$][\p{L}\d_$]*$/u.test(name)) scope.set(name, entry);
}

/**
 * Binds each member in a list such as `call, kv as store` or `call, kv: store`.
 * @param {Scope} scope
 * @param {string} list
 * @param {Entry | undefined} owner
 */
export function bindMembers(scope, list, owner) {
  for (const item of list.split(",")) {
    const [name = "", alias] = item.replace(/=[^]*/, "").trim().split(/\s+as\s+|\s*:\s*/);
    bind(scope, alias ?? name, memberOf(owner, name));
  }
}
