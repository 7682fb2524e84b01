// `readline.emitKeypressEvents`.

const ESCAPE = "\x1b";
const KEY = new RegExp(`${ESCAPE}[[O][\\d;]*[A-Z~]|[^]`, "gu");

/** The keys that send one character. @type {Record<string, string>} */
const CHARACTERS = { "\r": "return", "\n": "enter", "\t": "tab", "\b": "backspace", "\x7f": "backspace", " ": "space", [ESCAPE]: "escape" };
/** The keys that send an escape sequence, by its end. @type {Record<string, string>} */
const SEQUENCES = { A: "up", B: "down", C: "right", D: "left", F: "end", H: "home", "3~": "delete", "5~": "pageup", "6~": "pagedown" };

/** The streams that already emit `keypress`. */
const decoded = new WeakSet();

/** @param {string} sequence */
function keyOf(sequence) {
  const special = CHARACTERS[sequence] ?? SEQUENCES[sequence.slice(2)];
  const ctrl = !special && sequence < ESCAPE;
  const letter = ctrl ? String.fromCharCode(sequence.charCodeAt(0) + 96) : /^[a-z\d]$/i.exec(sequence)?.[0].toLowerCase();
  return { sequence, name: special ?? letter, ctrl, meta: false, shift: /^[A-Z]$/.test(sequence) };
}

/** @param {any} stream */
exports.emitKeypressEvents = (stream) => {
  if (decoded.has(stream)) return;
  decoded.add(stream);
  stream.on("data", (/** @type {unknown} */ chunk) => {
    for (const sequence of String(chunk).match(KEY) ?? []) stream.emit("keypress", sequence.startsWith(ESCAPE) ? undefined : sequence, keyOf(sequence));
  });
};
