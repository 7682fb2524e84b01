// The dialog that adds or edits one value. It asks before it replaces a value that the user has not seen.

import { Refusal, may } from "../api.js";
import { notify, say, set } from "../dom.js";
import { bytes } from "../format.js";
import { t } from "../texts.js";
import { download, part } from "./elements.js";
import { decode, encode, guessType } from "./value.js";

/** @typedef {import("./client.js").Stored} Stored */
/** @typedef {import("./value.js").TextType} TextType */

/** @type {Record<string, string>} */
const HINTS = { string: t("data.hint_string"), number: t("data.hint_number"), json: t("data.hint_json"), raw: t("data.hint_raw"), binary: t("data.hint_binary") };

/**
 * Returns the function that opens the dialog: for a key and its value, or without arguments for a new key.
 * @param {import("./client.js").StoreClient} client
 * @param {() => void} saved
 */
export function valueDialog(client, saved) {
  const dialog = /** @type {HTMLDialogElement} */ (part("dialog"));
  const key = /** @type {HTMLInputElement} */ (part("key"));
  const type = /** @type {HTMLSelectElement} */ (part("type"));
  const value = /** @type {HTMLTextAreaElement} */ (part("value"));
  const file = /** @type {HTMLInputElement} */ (part("file"));
  const canEdit = may("change_functions");
  /** The value on which the edit is based. @type {Stored | null} */
  let original = null;
  /** The value that was found instead of it. @type {Stored | null} */
  let conflicting = null;
  /** The key. Its input cannot hold it, because inputs drop the line breaks that a function may have used. */
  let name = "";
  let isTypeChosen = false;
  let isEdited = false;

  function arrange() {
    const isBinary = type.value === "binary";
    part("text").hidden = isBinary;
    part("binary").hidden = !isBinary;
    say(part("hint"), HINTS[type.value]);
    const content = original?.content;
    say(part("download"), content instanceof Blob ? t("data.download", { size: bytes(content.size) }) : "").hidden = !(content instanceof Blob);
  }

  /** @param {Stored | null} stored */
  function load(stored) {
    const content = stored?.content ?? '""';
    const decoded = typeof content === "string" ? decode(content) : { type: "binary", text: "" };
    [original, isTypeChosen, isEdited] = [stored, stored !== null, false];
    [type.value, value.value, file.value] = [decoded.type, decoded.text, ""];
    key.readOnly = stored !== null;
    say(part("dialog-title"), !canEdit ? t("data.view_title") : stored ? t("data.edit_title") : t("data.add"));
    showProblem("");
    arrange();
  }

  /** @param {string} message */
  function showProblem(message) {
    say(part("problem"), message);
    part("conflict").hidden = true;
    part("save").hidden = false;
  }

  function editedContent() {
    if (type.value === "binary") {
      const content = file.files?.[0] ?? original?.content;
      if (!(content instanceof Blob)) throw new RangeError(t("data.no_file"));
      return content;
    }
    // A text area turns every line ending into \n.
    const hadCrlf = typeof original?.content === "string" && original.content.includes("\r\n");
    return encode(/** @type {TextType} */ (type.value), hadCrlf ? value.value.replaceAll("\n", "\r\n") : value.value);
  }

  async function showConflict() {
    conflicting = await client.read(name);
    const content = conflicting?.content;
    part("conflict").hidden = false;
    part("save").hidden = true;
    say(part("conflict-reason"), !conflicting ? t("data.conflict_deleted") : original ? t("data.conflict_changed") : t("data.conflict_exists"));
    say(part("current"), content instanceof Blob ? t("data.binary") : content).hidden = !conflicting;
    part("use-current").hidden = !conflicting;
    part("conflict").focus();
  }

  /** @param {Stored | null | "any"} expected */
  async function write(expected) {
    try {
      await client.write(name, editedContent(), expected);
    } catch (error) {
      if (error instanceof Refusal && error.status === 412) return showConflict();
      throw error;
    }
    dialog.close();
    notify(t("data.saved", { key: name }));
    return saved();
  }

  /** @param {Stored | null | "any"} expected */
  async function save(expected) {
    if (dialog.hasAttribute("aria-busy")) return;
    set(dialog, "aria-busy", "true");
    showProblem("");
    try {
      await write(expected);
    } catch (error) {
      if (!(error instanceof Refusal || error instanceof RangeError)) throw error;
      showProblem(error.message);
    } finally {
      set(dialog, "aria-busy", null);
    }
  }

  part("form").addEventListener("submit", (event) => {
    event.preventDefault();
    if (original && !isEdited) dialog.close();
    else save(original);
  });
  part("form").addEventListener("input", ({ target }) => {
    isEdited = true;
    isTypeChosen ||= target === type;
    if (!isTypeChosen) type.value = guessType(value.value);
    if (target === key) {
      name = key.value;
      // A conflict is about one key, and must not allow overwriting another.
      showProblem("");
    }
    arrange();
  });
  part("overwrite").addEventListener("click", () => save("any"));
  part("use-current").addEventListener("click", () => {
    load(conflicting);
    type.focus();
  });
  part("download").addEventListener("click", () => download(new Blob([original?.content ?? ""]), name));
  part("cancel").addEventListener("click", () => dialog.close());
  value.readOnly = !canEdit;
  type.disabled = !canEdit;
  if (!canEdit) say(part("cancel"), t("data.close"));

  return (chosen = "", /** @type {Stored | null} */ stored = null) => {
    [name, key.value] = [chosen, chosen];
    load(stored);
    dialog.showModal();
    (stored ? value : key).focus();
  };
}
