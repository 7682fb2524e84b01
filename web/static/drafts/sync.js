// Keeps a pupil's drafts on the bramble as well as in this browser.
//
// The leader writes drafts in batches, and loses unwritten ones if it fails. Each change is therefore repeated, and its local
// copy kept, until the bramble reports that it is stored.

import { Refusal, accepted, get, request } from "../api.js";
import { notify } from "../dom.js";
import { closePage, reopenPage } from "../kept.js";
import { t } from "../texts.js";

/** @typedef {{ runtime: string, version?: number, files: Record<string, string> }} Code */
/** @typedef {Code & { id: string, at: string, forget(): void }} LocalDraft */
/** @typedef {{ id(): string, keep(code: Code): boolean, forget(): void, drop(id: string): void, leave(): void, others(): LocalDraft[] }} Local */
/** @typedef {{ function: string, based_on?: number, source: { runtime: string, files: Record<string, string> } }} Draft */
/** @typedef {Draft & { editor: string, tag: number, at: string }} Listed */
/**
 * A change to one editor's draft. Without `draft`, it is a removal.
 * @typedef {{ draft?: Draft, replaces?: Record<string, number>, tag?: number, due: number, isStored?: boolean, problem?: string, stored?: () => void }} Change
 */

/** The shortest time between two changes. Closing a class waits for it (controller/src/leader/drafts.rs). */
const SEND_MS = 1000;
const REPEAT_MS = 3000;
const AFTER_REFUSAL_MS = 30_000;
const TIMEOUT_MS = 10_000;
/** The statuses with which the bramble refuses the draft itself. */
const REFUSED = [400, 404, 413, 507];

/**
 * Whether each file of `newer` is that of `older` with text inserted in at most one place, so that nothing is lost.
 * @type {(newer: Code, older: Code) => boolean}
 */
const contains = (newer, older) => Object.entries(older.files).every(([name, before]) => {
  const after = newer.files[name] ?? "";
  let same = 0;
  while (same < before.length && before[same] === after[same]) same += 1;
  return after.slice(same).endsWith(before.slice(same));
});

/** Notices a new user even if no other tab could announce them. @param {unknown} error */
function closeIfReplaced(error) {
  if (error instanceof Refusal && error.id?.id === "drafts.not-yours") closePage();
  return undefined;
}

/**
 * Loads the drafts of `namespace`, and returns a function that extends a store from kept.js to the bramble.
 * @param {string} namespace
 * @param {{ progressed(): void, refreshed(): void }} page Told about this page's changes, and about those of other devices.
 */
export async function brambleDrafts(namespace, { progressed, refreshed }) {
  const address = `/api/v1/drafts/${encodeURIComponent(namespace)}`;
  /** The drafts on the bramble, by editor. @type {Map<string, Listed>} */
  let known = new Map();
  /** The tags of the drafts that this page has opened or discarded, by editor. @type {Map<string, number>} */
  const gone = new Map();
  /** This page's latest changes, by editor. @type {Map<string, Change>} */
  const changes = new Map();
  let [timer, lastSent, isSending] = [0, -SEND_MS, false];

  const listed = () => [...known.values()].filter(({ editor, tag }) => gone.get(editor) !== tag);

  async function load() {
    /** @type {Listed[] | undefined} */
    const all = await get(address).catch(closeIfReplaced);
    if (all) known = new Map(all.map((draft) => [draft.editor, draft]));
  }

  /** @type {(editor: string, change: Change, options: RequestInit) => Promise<Response>} */
  const transmit = (editor, { draft, replaces, tag }, options) => request(`${address}/${editor}${tag ? `?tag=${tag}` : ""}`, {
    ...options,
    method: draft ? "PUT" : "DELETE",
    headers: { accept: "application/json", "content-type": "application/json" },
    body: draft && JSON.stringify({ ...draft, replaces }),
  });

  /** @type {(editor: string, change: Change) => Promise<void>} */
  async function deliver(editor, change) {
    lastSent = performance.now();
    let pause = REPEAT_MS;
    try {
      const { stored, tag } = await (await accepted(await transmit(editor, change, { signal: AbortSignal.timeout(TIMEOUT_MS) }))).json();
      reopenPage();
      if (change.draft) known.set(editor, { ...change.draft, editor, tag, at: new Date().toISOString() });
      else if (!tag) known.delete(editor);
      Object.assign(change, { isStored: stored, problem: undefined });
      if (stored && changes.get(editor) === change) change.stored?.();
    } catch (error) {
      closeIfReplaced(error);
      const { message } = /** @type {Error} */ (error);
      const isRefused = error instanceof Refusal && REFUSED.includes(error.status);
      if (isRefused && message !== change.problem) notify(message, "bad");
      // Unlike an election, which also causes a 503, an update is not over in seconds.
      const awaitsUpdate = error instanceof Refusal && JSON.stringify(error.id ?? "").includes("leader.controllers-outdated");
      if (isRefused || awaitsUpdate) pause = AFTER_REFUSAL_MS;
      change.problem = message;
    }
    change.due = change.isStored ? Infinity : performance.now() + pause;
    progressed();
  }

  function schedule() {
    clearTimeout(timer);
    const due = Math.min(...[...changes.values()].map((change) => change.due));
    if (due < Infinity && !isSending) timer = setTimeout(sendDue, due - performance.now());
  }

  async function sendDue() {
    isSending = true;
    for (const [editor, change] of changes) if (change.due <= performance.now()) await deliver(editor, change);
    isSending = false;
    schedule();
  }

  /** @type {(editor: string, change: Omit<Change, "due">) => void} */
  function enqueue(editor, change) {
    changes.set(editor, { ...change, due: lastSent + SEND_MS, problem: changes.get(editor)?.problem });
    schedule();
  }

  function sendNow() {
    for (const [editor, change] of changes) if (!change.isStored) transmit(editor, change, { keepalive: true }).catch(() => {});
  }
  addEventListener("pagehide", sendNow);
  document.addEventListener("visibilitychange", () => document.hidden && sendNow());
  addEventListener("focus", async () => {
    await load();
    // Another device may have taken over a draft that is still open here.
    for (const [editor, change] of changes) {
      if (change.isStored && !known.has(editor)) changes.delete(editor);
    }
    refreshed();
  });
  await load();

  /**
   * @param {Local} local
   * @param {string} name The function, or an empty string for a new one.
   */
  return (local, name) => {
    /** The drafts that the text in the editor continues. @type {Record<string, number>} */
    let replaces = {};

    /** Stops offering a draft in this browser or, if it has a tag, on the bramble. @type {(editor: string, tag: number) => void} */
    function withdraw(editor, tag) {
      changes.delete(editor);
      if (tag) gone.set(editor, tag);
      else local.drop(editor);
    }

    return {
      /** @param {Code} code */
      keep(code) {
        const editor = local.id();
        const draft = { function: name, based_on: code.version, source: { runtime: code.runtime, files: code.files } };
        if (JSON.stringify(draft) !== JSON.stringify(changes.get(editor)?.draft)) enqueue(editor, { draft, replaces, stored: () => local.drop(editor) });
        return changes.get(editor)?.isStored || local.keep(code);
      },
      forget() {
        local.forget();
        if (changes.get(local.id())?.draft) enqueue(local.id(), {});
        for (const [editor, tag] of Object.entries(replaces)) enqueue(editor, { tag });
        replaces = {};
      },
      leave() {
        local.leave();
        replaces = {};
      },
      isStored: () => changes.get(local.id())?.isStored,
      /** Says where the draft is. @param {boolean} isLocal Whether this browser has it. */
      status(isLocal) {
        const change = changes.get(local.id());
        if (change?.isStored) return t("drafts.stored");
        if (!change?.problem) return t("drafts.sending");
        return isLocal ? t("drafts.local") : t("code.not_kept");
      },
      /** The function's other drafts, newest first. Those with the same text count as one. */
      others() {
        const remote = listed().filter((draft) => draft.function === name && draft.editor !== local.id())
          .map(({ editor, tag, at, based_on: version, source }) => ({ id: editor, tag, at, version, ...source }));
        const unsent = local.others().map((one) => ({ ...one, tag: 0 }));
        // An editor's local copy is never older than the bramble's, whatever the clocks say. It stands for both only if
        // it contains the other, or if this page is about to send it.
        const all = [...new Map([...remote, ...unsent].map((one) => [one.id, one])).values()];
        all.sort((one, other) => Date.parse(other.at) - Date.parse(one.at));
        all.push(...remote.filter((sent) => !changes.has(sent.id) && unsent.some((one) => one.id === sent.id && !contains(one, sent))));
        return all.flatMap((one) => {
          const copies = all.filter(({ files }) => JSON.stringify(files) === JSON.stringify(one.files));
          copies.push(...remote.filter((sent) => !all.includes(sent) && copies.some(({ id }) => id === sent.id)));
          const withdrawAll = (/** @type {(editor: string, tag: number) => void} */ remove) => () => {
            for (const { id, tag } of copies) {
              withdraw(id, tag);
              if (tag) remove(id, tag);
            }
          };
          const take = withdrawAll((editor, tag) => { replaces[editor] = tag; });
          return copies[0] === one ? [{ ...one, take, forget: withdrawAll((editor, tag) => enqueue(editor, { tag })) }] : [];
        });
      },
      /** The names of the functions that have a draft on the bramble. */
      drafted: () => listed().map((draft) => draft.function),
    };
  };
}
