// `TextEncoder`, `TextDecoder` and the module `string_decoder`.
const { isBytes, view, asText, fromCodes, concat } = require("../node/bytes.js");
const { coded, invalidType } = require("../node/errors.js");
const host = require("../node/host.js");

/** @type {[string, RegExp][]} */
const LABELS = [
  ["utf-8", /^(utf-?8|unicode-1-1-utf-8)$/],
  ["utf-16le", /^(utf-16(le)?|ucs-2|unicode)$/],
  ["utf-16be", /^utf-16be$/],
  ["windows-1252", /^(windows-1252|cp1252|l(atin)?1|iso[-_]?8859-?1|(us-)?ascii)$/],
];
/** The characters from 0x80 to 0x9f in Windows-1252. */
const WINDOWS = "€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ";

/** Returns how many bytes at the end are only the start of a character. @param {Uint8Array} bytes @param {string} encoding */
function unfinished(bytes, encoding) {
  if (encoding.startsWith("base64")) return bytes.length % 3;
  if (/^(utf-?16|ucs)/.test(encoding)) {
    const odd = bytes.length % 2;
    const high = bytes[bytes.length - odd - (encoding.endsWith("be") ? 2 : 1)];
    return odd + ((high & 0xfc) === 0xd8 ? 2 : 0);
  }
  for (let back = 1; /^utf-?8$/.test(encoding) && back <= 3; back++) {
    const byte = bytes[bytes.length - back];
    if ((byte & 0xc0) !== 0x80) return byte >= [0xc0, 0xe0, 0xf0][back - 1] ? back : 0;
  }
  return 0;
}

/** Returns a function that holds back the start of a character until the rest arrives. @param {string} encoding */
function splitter(encoding) {
  let held = new Uint8Array();
  return (/** @type {Uint8Array} */ chunk, /** @type {boolean} */ isLast) => {
    const bytes = held.length > 0 ? concat([held, chunk]) : chunk;
    const end = bytes.length - (isLast ? 0 : unfinished(bytes, encoding));
    held = bytes.slice(end);
    return bytes.subarray(0, end);
  };
}

class TextEncoder {
  get encoding() {
    return "utf-8";
  }
  encode(text = "") {
    return host.encode(asText(String(text)));
  }
  /** @param {string} text @param {Uint8Array} target */
  encodeInto(text, target) {
    const bytes = splitter("utf-8")(this.encode(text).subarray(0, target.length), false);
    target.set(bytes);
    return { read: asText(bytes).length, written: bytes.length };
  }
}

class TextDecoder {
  #split;
  #isAtStart = true;

  constructor(label = "utf-8", { fatal = false, ignoreBOM = false } = {}) {
    const [encoding] = LABELS.find(([, pattern]) => pattern.test(String(label).trim().toLowerCase())) ?? [];
    if (!encoding) throw coded(RangeError, "ERR_ENCODING_NOT_SUPPORTED", `the encoding "${label}" is not supported: use utf-8, utf-16le, utf-16be or latin1`);
    this.encoding = encoding;
    this.fatal = fatal;
    this.ignoreBOM = ignoreBOM;
    this.#split = splitter(encoding);
  }

  /** @param {Uint8Array} bytes */
  #convert(bytes) {
    if (this.encoding === "utf-8") return host.decode(bytes, this.fatal);
    if (this.encoding === "windows-1252") return fromCodes(bytes).replace(/[\x80-\x9f]/g, (letter) => WINDOWS[letter.charCodeAt(0) - 0x80]);
    const data = new DataView(bytes.buffer, bytes.byteOffset);
    const units = fromCodes(new Uint16Array(bytes.length >> 1).map((_, index) => data.getUint16(index * 2, this.encoding === "utf-16le")));
    const text = asText(units) + (bytes.length % 2 ? "\uFFFD" : "");
    return this.fatal && text !== units ? undefined : text;
  }

  /** @param {unknown} [input] */
  decode(input = new Uint8Array(), { stream = false } = {}) {
    // A request's body is a string if it is valid UTF-8.
    if (typeof input === "string") return input;
    if (!isBytes(input)) throw invalidType("input", "an ArrayBuffer or a typed array", input);
    const text = this.#convert(this.#split(view(input), !stream));
    if (text === undefined) throw coded(TypeError, "ERR_ENCODING_INVALID_ENCODED_DATA", `the data is not valid ${this.encoding}`);
    const hasMark = this.#isAtStart && !this.ignoreBOM && text.startsWith("\uFEFF");
    this.#isAtStart = !stream || (this.#isAtStart && text === "");
    return hasMark ? text.slice(1) : text;
  }
}

class StringDecoder {
  #split;
  constructor(encoding = "utf8") {
    this.encoding = encoding.toLowerCase().replace("-", "");
    this.#split = splitter(this.encoding);
  }
  /** @param {string | Uint8Array} chunk @param {boolean} isLast @returns {string} */
  #decode(chunk, isLast) {
    return typeof chunk === "string" ? chunk : require("../node/buffer.js").Buffer.from(this.#split(view(chunk), isLast)).toString(this.encoding);
  }
  /** @param {string | Uint8Array} chunk */
  write(chunk) {
    return this.#decode(chunk, false);
  }
  end(chunk = new Uint8Array()) {
    return this.#decode(chunk, true);
  }
}

module.exports = { TextEncoder, TextDecoder, StringDecoder };
