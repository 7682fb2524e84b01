// The offline setup page, which creates a bramble.toml and prints the class card. scripts/setup-page bundles it into one file.

import { countryOptions, download, localCountry, localTimeZone, timeZones } from "../static/card-file.js";
import { brambleName, fromFields, keysWithoutField, toFields } from "./form.js";
import { Problem } from "./problem.js";
import { MAX_BYTES, check, read, readCertificate, withSecrets, write } from "./settings.js";
import { encodeQr } from "./vendor/libraries.js";

/** @typedef {import("../static/card-file.js").Table} Table */

/** @type {(id: string) => any} */
const $ = (id) => document.getElementById(id);

/** @type {Record<string, Record<string, string>>} */
const TEXTS = JSON.parse($("texts").textContent);
const form = $("settings");
/** @type {HTMLInputElement[]} */
const inputs = [...form.elements].filter((input) => input.name);

/**
 * The files that were opened or downloaded, by bramble name. Pis with the same join key form one bramble whatever its name, so
 * each name gets its own secrets. They are stored nowhere else.
 * @type {Map<string, Table>}
 */
const saved = new Map();

/**
 * The text that each element shows, so that it can be translated when the language changes.
 * @type {Map<HTMLElement, [string, Table]>}
 */
const shown = new Map();

/**
 * Shows a text in an element, or clears it if `key` is empty. Texts may contain `code`, **bold** and {placeholders}.
 * @param {HTMLElement} element
 * @param {string} key
 * @param {Table} values
 */
function show(element, key, values = {}) {
  shown.set(element, [key, values]);
  const pieces = key ? TEXTS[$("language").value][key].split(/(`.*?`|\*\*.*?\*\*)/) : [];
  element.replaceChildren(...pieces.map((piece, at) => {
    const text = piece.replace(/`|\*\*/g, "").replace(/\{(\w+)\}/g, (_, name) => values[name]);
    return at % 2 ? Object.assign(document.createElement(piece.startsWith("`") ? "code" : "b"), { textContent: text }) : text;
  }));
}

function translate() {
  const language = $("language").value;
  document.documentElement.lang = language;
  for (const [element, [key, values]] of shown) show(element, key, values);
  const { country } = form.elements;
  const chosen = country.value;
  country.replaceChildren(country.options[0], ...countryOptions(language));
  country.value = chosen;
}

/** Returns the settings that the form describes. They include secrets only if this bramble was opened or downloaded before. */
function entered() {
  /** @type {Table} */
  const fields = Object.fromEntries(inputs.map((input) => [input.name, input.type === "checkbox" ? input.checked : input.value]));
  return fromFields(saved.get(brambleName(fields.bramble)) ?? {}, fields);
}

/** @param {string} address */
function drawQr(address) {
  const { size, data } = encodeQr(address, { ecc: "M", border: 4 });
  const cells = /** @type {boolean[][]} */ (data).flatMap((row, y) => row.map((dark, x) => (dark ? `M${x} ${y}h1v1h-1z` : "")));
  $("qr").setAttribute("viewBox", `0 0 ${size} ${size}`);
  $("qr").firstElementChild.setAttribute("d", cells.join(""));
}

/** Shows the sheet for the file that was last opened or downloaded under this name, so that its code always matches a file. */
function showSheet() {
  const name = brambleName(form.elements.bramble.value);
  const settings = saved.get(name);
  show($("renamed"), settings || saved.size === 0 ? "" : "renamed", { name: [...saved.keys()].at(-1) });
  $("sheet").hidden = $("print").disabled = !settings;
  $("no-sheet").hidden = Boolean(settings);
  const address = `http://${settings?.portal ?? (settings ? name : "NAME")}.local/`;
  show($("open-portal"), "open_portal", { address });
  if (!settings) return;
  const network = settings.card.access_point ?? settings.card.wifi?.[0];
  const signIn = settings.first_visit_code ? "sheet_code" : "sheet_code_on_screen";
  show($("code"), settings.admin_password_hash ? "sheet_password" : signIn, { code: settings.first_visit_code });
  show($("admin-address"), "sheet_address", { address });
  show($("card-wifi"), network ? "sheet_wifi" : "", { ssid: network?.ssid });
  $("card-name").textContent = name;
  $("card-address").textContent = `${address}join`;
  drawQr(`${address}join`);
}

/**
 * Runs `action`, and shows its Problem in `element`.
 * @param {HTMLElement} element
 * @param {() => void | Promise<void>} action
 */
async function reporting(element, action) {
  show(element, "");
  for (const input of inputs) input.removeAttribute("aria-invalid");
  try {
    await action();
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    show(element, error.message, error.values);
    const input = form.elements[error.values.field];
    input?.closest("details")?.setAttribute("open", "");
    input?.setAttribute("aria-invalid", "true");
    input?.focus();
  }
}

function save() {
  show($("saved"), "");
  const settings = withSecrets(entered());
  check(settings);
  download(write(settings));
  saved.set(settings.bramble, settings);
  show($("saved"), isForOneCard(settings) ? "saved_one_card" : "saved");
  showSheet();
}

/** @param {Table} settings */
const isForOneCard = ({ node_name, card }) => Boolean(node_name || card.access_point || card.address);

/**
 * Reads the file that was chosen in `input`, up to one byte more than a card accepts.
 * @param {HTMLInputElement} input
 */
async function takeFile(input) {
  const [file] = input.files ?? [];
  // Otherwise, choosing the same file again after correcting it would do nothing.
  input.value = "";
  try {
    return { name: file.name, bytes: new Uint8Array(await file.slice(0, MAX_BYTES + 1).arrayBuffer()) };
  } catch {
    throw new Problem("unreadable");
  }
}

async function load() {
  for (const id of ["loaded", "preserved", "saved", "problem"]) show($(id), "");
  const file = await takeFile($("file"));
  const settings = read(file.bytes);
  const fields = toFields(settings);
  if (![...form.elements.time_zone].some((option) => option.value === fields.time_zone)) form.elements.time_zone.add(new Option(fields.time_zone));
  for (const input of inputs) Object.assign(input, input.type === "checkbox" ? { checked: fields[input.name] } : { value: fields[input.name] });
  $("school").open = inputs.some((input) => $("school").contains(input) && input.value);
  saved.set(settings.bramble, settings);
  show($("loaded"), settings.join_key ? "loaded" : "loaded_without_key", { file: file.name });
  const keys = keysWithoutField(settings);
  show($("preserved"), keys.length > 0 ? "preserved" : "", { keys: keys.join(", ") });
  showSheet();
}

for (const code of Object.keys(TEXTS)) $("language").add(new Option(TEXTS[code].language_name, code));
$("language").value = navigator.languages.map((tag) => tag.split("-")[0]).find((code) => code in TEXTS) ?? "en";
for (const element of document.querySelectorAll("[data-text]")) show(/** @type {HTMLElement} */ (element), element.getAttribute("data-text") ?? "");
translate();
form.elements.time_zone.append(...timeZones().map((zone) => new Option(zone)));
form.elements.time_zone.value = localTimeZone();
form.elements.country.value = localCountry();
const system = Object.entries({ chromeos: /CrOS/, macos: /Mac/, windows: /Windows/ }).find(([, pattern]) => pattern.test(navigator.userAgent));
if (system) $(system[0]).open = true;
showSheet();

$("language").addEventListener("change", translate);
$("file").addEventListener("change", () => reporting($("load-problem"), load));
for (const name of ["ca", "proxy_ca"]) {
  $(`${name}-file`).addEventListener("change", () => reporting($(`${name}-problem`), async () => {
    form.elements[name].value = readCertificate((await takeFile($(`${name}-file`))).bytes);
  }));
}
$("print").addEventListener("click", () => print());
form.addEventListener("input", () => {
  show($("saved"), "");
  showSheet();
});
form.addEventListener("submit", (/** @type {Event} */ event) => {
  event.preventDefault();
  reporting($("problem"), save);
});
