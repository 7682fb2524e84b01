// Recognises a picture or a web page in what a script has printed, as the runtimes do for an HTTP call.

const MAX_BYTES = 2 << 20;

/** @type {[RegExp, string][]} */
const SIGNATURES = [[/^\x89PNG/, "image/png"], [/^\xff\xd8\xff/, "image/jpeg"], [/^GIF8[79]a/, "image/gif"], [/^RIFF[^]{4}WEBP/, "image/webp"]];
const PROLOGUE = /^(\s|<\?xml[^>]*>|<!--[^]*?-->|<!doctype svg[^>]*>)*/i;

/** @param {string} content One character per byte. */
function mediaOf(content) {
  const start = content.slice(0, 4096).replace(PROLOGUE, "");
  const tag = /^<(?:!doctype\s+)?([a-z][a-z0-9]*)(\/?>|\s[^>]*>)/i.exec(start);
  if (!tag) return SIGNATURES.find(([signature]) => signature.test(content))?.[1];
  // Without its namespace, an SVG is valid only as part of a page.
  if (tag[1] === "svg") return /\sxmlns\s*=/.test(tag[2]) && content.trimEnd().endsWith("</svg>") ? "image/svg+xml" : "text/html";
  // Python prints objects as <map object at 0x…>.
  return document.createElement(tag[1]) instanceof HTMLUnknownElement || / at 0x/.test(tag[2]) ? undefined : "text/html";
}

/** Collects a run's output, without the lines on which the user has answered a question. */
export function printedDocument() {
  /** One character per byte. */
  let printed = "";
  /** The positions at which the terminal echoed an answer. @type {number[]} */
  const answers = [];
  return {
    /** @param {Uint8Array} bytes */
    add(bytes) {
      if (printed.length <= MAX_BYTES) printed += Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");
    },
    answered: () => answers.push(printed.length),
    /** Returns a picture's Base64 `data`, a page's `html`, or nothing. */
    read() {
      if (printed.length > MAX_BYTES) return undefined;
      const withoutAnswers = printed.replace(/[^\n]*\n?/g, (line, start) => (answers.some((at) => at >= start && at < start + line.length) ? "" : line));
      // The terminal has put a carriage return before every line feed.
      const content = withoutAnswers.replaceAll("\r\n", "\n").trimStart();
      const media = mediaOf(content);
      if (media !== "text/html") return media ? { media, data: btoa(content) } : undefined;
      return { html: new TextDecoder().decode(Uint8Array.from(content, (character) => character.charCodeAt(0))) };
    },
  };
}
