// Says what went wrong in words for beginners: from an error, its place (file and line), and the file's text.
(function (error, place, text) {
  "use strict";
  const message = error.message;
  const [, name = ""] = message.match(/^'?([\w$]+)'? is /) ?? [];
  const line = place ? (text.split("\n")[place[1] - 1] ?? "") : "";

  /** How many letters to change to make one word of the other. */
  function distance(one, other) {
    let row = [...other, ""].map((_, column) => column);
    [...one].forEach((letter, index) => {
      const next = [index + 1];
      [...other].forEach((against, column) => {
        next.push(Math.min(row[column] + (letter === against ? 0 : 1), row[column + 1] + 1, next[column] + 1));
      });
      row = next;
    });
    return row.at(-1);
  }

  function closest(word) {
    const known = new Set([...(text.match(/[\w$]+/g) ?? []), ...Object.getOwnPropertyNames(globalThis)]);
    known.delete(word);
    const near = [...known].map((other) => [distance(word.toLowerCase(), other.toLowerCase()), other]).sort((a, b) => a[0] - b[0]);
    return near.length && near[0][0] <= Math.ceil(word.length / 3) ? near[0][1] : null;
  }

  if (error instanceof ReferenceError && message.endsWith("is not defined")) {
    const meant = place && closest(name);
    return `\`${name}\` is not defined. ${meant ? `Did you mean \`${meant}\`?` : "If you meant it as text, put it in quotes."}`;
  }
  if (message.endsWith("is not initialized")) return `\`${name}\` is used before the line that declares it`;
  if (message.endsWith("is read-only")) return `\`${name}\` is declared with \`const\` and cannot be changed. Declare it with \`let\` instead`;
  if (error instanceof SyntaxError) {
    // Where JSON is read, the line is the one that reads it.
    if (/\bparse\b|\.json\b/.test(line)) return `this is not valid JSON: ${message}`;
    if (/^\s*import\b/.test(line)) return 'write `const name = require("./file")` instead of `import`';
    if (/^\s*export\b/.test(line)) return "write `module.exports = …` instead of `export`";
    if (/\bawait\b/.test(line)) return `\`await\` can only be used inside an \`async\` function (${message})`;
    return `syntax error: ${message}. Check this line and the one before it for a missing bracket, quote or comma`;
  }
  const [, property, nothing] = message.match(/^cannot read property '(.*)' of (undefined|null)$/) ?? [];
  if (nothing) return `the value before \`.${property}\` is ${nothing}`;
  if (message.endsWith("not a function")) return "the value called with `(…)` is not a function. Check the spelling of its name";
  if (message.endsWith("not iterable")) return "this needs a list, but got a different type of value";
  if (message.startsWith("Maximum call stack")) return "a function keeps calling itself and never stops";
  if (message === "out of memory") return "there is not enough memory. Use less data at a time, or raise the function's memory limit";
  if (message === "circular reference") return "the response contains a reference to itself, so it cannot be converted to JSON";
  return error.constructor === Error ? message : `${error.name}: ${message}`;
});
