// The form of a request: its text or file, and below "Request" its method, path, type and headers.
//
// A request is a value that can be kept: `{ method, isChosen, path, type, headers, kind, text, file }`, where `kind` says which of the
// last two is sent, `file` is `{ name, type, size, data }`, and `isChosen` is true if the user selected the method.

import { $, say, set } from "./dom.js";
import { pack, unpack } from "./calls.js";
import { bytes } from "./format.js";
import { t } from "./texts.js";

const BODILESS = ["GET", "HEAD"];

/** Whether text or file of a request are sent. */
export const hasBody = ({ method }) => !BODILESS.includes(method);

/** Whether a request is a POST only because it once had input. */
export const isNeedlessPost = ({ method, isChosen, kind, text }) => method === "POST" && !isChosen && kind === "text" && !text;

/** What follows the function's name in the address. */
export function suffixOf({ path }) {
  const suffix = path.trim();
  return suffix === "" || /^[/?]/.test(suffix) ? suffix : `/${suffix}`;
}

/** The request of an example as the store has it. */
export function requestOf({ method, path, query, content_type: type, headers, body, body_base64: data }) {
  return {
    method,
    path: (path ?? "") + (query ? `?${query}` : ""),
    type: type ?? "",
    headers: Object.entries(headers ?? {}).map(([key, value]) => `${key}: ${value}`).join("\n"),
    kind: data ? "file" : "text",
    text: body ?? "",
    file: data ? { name: t("run.example_file"), type, size: unpack(data).size, data } : null,
  };
}

/** Lines `Name: value` as pairs; throws in words where one is none. */
function headersOf(text) {
  return text.split("\n").map((line) => line.trim()).filter(Boolean).map((line) => {
    const at = line.indexOf(":");
    if (at < 1) throw new Error(t("run.no_header", { line }));
    return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
  });
}

/**
 * Minds the fields, and calls `changed()` when a person has changed one. Answers `{ read(), fill(request), sent(), aim(base) }`:
 * the third answers the options of `fetch`, or throws in words; the fourth takes the function's address.
 */
export function requestForm(changed) {
  const fields = { method: $("method"), path: $("path"), type: $("type"), headers: $("headers"), kind: $("kind"), text: $("body") };
  let base = "";
  let file = null;
  let isChosen = false;
  /** The file that was chosen on this page, which may be too large to keep. */
  let picked = null;

  const read = () => ({ ...Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, field.value])), file, isChosen });
  const named = () => ({ name: file.name, size: bytes(file.size) });
  const content = () => picked ?? (typeof file?.data === "string" ? unpack(file.data) : null);

  function arrange() {
    const request = read();
    const { method, kind, text } = request;
    const isFile = kind === "file" && hasBody(request);
    fields.text.hidden = isFile;
    $("attached").hidden = !isFile;
    say($("body-label"), isFile ? t("run.file_to_send") : text && !hasBody(request) ? t("run.text_not_sent", { method }) : t("run.text"));
    set(fields.text, "placeholder", t("run.no_text"));
    say($("file-name"), file && t("run.file", named()));
    say($("request-line"), `${method} ${base}${suffixOf(request)}`);
    $("invoke").dispatchEvent(new Event("requestchange"));
  }

  for (const field of Object.values(fields)) {
    field.addEventListener(field.matches("select") ? "change" : "input", () => {
      if (field === fields.method) isChosen = true;
      // Input turns a GET into a POST, and removing the input turns it back.
      if ([fields.text, fields.kind].includes(field)) {
        if (!hasBody(read())) [fields.method.value, isChosen] = ["POST", false];
        if (isNeedlessPost(read())) fields.method.value = "GET";
      }
      arrange();
      changed();
    });
  }
  $("pick").addEventListener("click", () => $("file").click());
  $("file").addEventListener("change", async () => {
    const [chosen] = $("file").files;
    if (!chosen) return;
    const data = await pack(chosen);
    picked = chosen;
    file = { name: chosen.name, type: chosen.type, size: chosen.size, data };
    if (chosen.type) fields.type.value = "";
    arrange();
    changed();
  });

  return {
    read,
    fill(request) {
      for (const [name, field] of Object.entries(fields)) field.value = request[name];
      ({ file, isChosen = false } = request);
      picked = null;
      $("file").value = "";
      arrange();
    },
    sent() {
      const request = read();
      const options = { method: request.method, headers: headersOf(request.headers) };
      if (!hasBody(request)) return options;
      const isFile = request.kind === "file";
      const body = isFile ? content() : request.text;
      if (body === null) throw new Error(file ? t("run.file_not_kept", named()) : t("run.no_file"));
      const type = request.type.trim() || (isFile && file.type);
      if (type) options.headers.push(["content-type", type]);
      return { ...options, body };
    },
    aim(address) {
      base = address;
      arrange();
    },
  };
}
