// Recognises pictures and pages by their content.
const host = require("../node/host.js");

const HTML = "text/html; charset=utf-8";
const SVG = "image/svg+xml";

/** @type {[RegExp, string][]} */
const SIGNATURES = [
  [/^89504e470d0a1a0a/, "image/png"],
  [/^ffd8ff/, "image/jpeg"],
  [/^474946383[79]61/, "image/gif"],
  [/^52494646.{8}57454250/, "image/webp"],
  [/^424d.{8}00000000/, "image/bmp"],
  [/^00000100..00/, "image/x-icon"],
  [/^.{8}6674797061766966/, "image/avif"],
];

const ELEMENTS =
  "a|abbr|address|article|aside|audio|b|big|blockquote|body|br|button|canvas|center|code|del|details|dialog|div|dl|em|" +
  "fieldset|figure|font|footer|form|h[1-6]|head|header|hr|html|i|iframe|img|input|ins|kbd|label|li|link|main|mark|marquee|" +
  "menu|meta|meter|nav|ol|p|picture|pre|progress|q|s|script|section|select|small|span|strong|style|sub|sup|svg|table|" +
  "textarea|title|u|ul|video";

/**
 * Returns the content type of a picture, or of a page or a fragment of one.
 * @param {Uint8Array} bytes
 * @returns {string | undefined}
 */
function detect(bytes) {
  const hex = Array.from(bytes.subarray(0, 12), (byte) => byte.toString(16).padStart(2, "0")).join("");
  const picture = SIGNATURES.find(([signature]) => signature.test(hex));
  if (picture) return picture[1];
  const text = (/** @type {Uint8Array} */ part) => String.fromCharCode(...part);
  const start = text(bytes.subarray(0, 4096)).replace(/^(\xef\xbb\xbf)?(\s|<\?xml[^>]*>|<!--[^]*?-->|<!doctype svg[^>]*>)*/i, "");
  const isSvg = /^<svg[\s>/]/.test(start) && /(<\/svg>|\/>)(\s|<!--[^]*?-->)*$/.test(text(bytes.subarray(-1024)));
  if (isSvg) return SVG;
  return new RegExp(`^<(!doctype\\s+html|${ELEMENTS})(/?>|\\s[^]*>)`, "i").test(start) ? HTML : undefined;
}

/** Returns whether markup follows the rules of XML that a page does not enforce. @param {string} markup */
function isXml(markup) {
  const plain = markup.replace(/<!--[^]*?-->|<!\[CDATA\[[^]*?\]\]>|<[?!][^>]*>/g, "");
  /** @type {string[]} */
  const open = [];
  let [roots, isNested] = [0, true];
  const rest = plain.replace(/<(\/?)([\w-]+)(?:\s+(?:xml:|xmlns:)?[\w-]+\s*=\s*(?:"[^"<]*"|'[^'<]*'))*\s*(\/?)>/g, (_, closes, name, isEmpty) => {
    if (!open.length) roots++;
    if (closes) isNested &&= open.pop() === name;
    else if (!isEmpty) open.push(name);
    return "";
  });
  return isNested && roots === 1 && !open.length && !rest.includes("<") && !/&(?!(amp|lt|gt|quot|apos|#\w+);)/.test(plain);
}

/**
 * Adds the namespace that an SVG file needs. If that is not enough, the SVG is sent as a page, where the rules are less strict.
 * @param {string | Uint8Array} content
 * @param {string} template OpenFaaS's templates never change a body.
 * @returns {[string, string | Uint8Array]}
 */
function drawable(content, template) {
  const text = typeof content === "string" ? content : host.decode(content, true);
  const mayChange = !template.startsWith("node");
  const [, before = "", tag = ""] = /^((?:<!--[^]*?-->|[^<]|<[?!][^>]*>)*?<svg)([^>]*)/.exec(text?.slice(0, 8192) ?? "") ?? [];
  if (!text || !before) return [SVG, content];
  // Nothing may precede an XML declaration.
  if (/\sxmlns\s*=/.test(tag)) return [SVG, mayChange && /^\s+<\?xml/.test(before) ? text.trimStart() : content];
  if (!mayChange || !isXml(text)) return [HTML, content];
  return [SVG, `${before.trimStart()} xmlns="http://www.w3.org/2000/svg"${text.slice(before.length)}`];
}

module.exports = { detect, drawable };
