// Recognises pictures and pages by their content.

const HTML = "text/html; charset=utf-8";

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
  if (isSvg) return "image/svg+xml";
  return new RegExp(`^<(!doctype\\s+html|${ELEMENTS})(/?>|\\s[^]*>)`, "i").test(start) ? HTML : undefined;
}

module.exports = { detect };
