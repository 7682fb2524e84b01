//! The changes to drafts that the leader has accepted but not yet written.

use std::{collections::BTreeMap, mem, sync::Arc};

use api::{
    Message, Timestamp, ToMessage,
    functions::source::SourceError,
    lessons::drafts::{DraftReceipt, NewDraft},
    message,
};

use super::{Draft, DraftAction, DraftChanges, overlay, stored};
use crate::state::State;

/// The maximum number of drafts per pupil: two each for forty tasks and ten programs.
pub(super) const MAX_DRAFTS: usize = 100;

/// The maximum total size of one pupil's drafts, in bytes.
pub(super) const MAX_PUPIL_BYTES: usize = 64 << 10;

/// The maximum total size of one class's drafts, in bytes. The limit applies to each class separately, so one class
/// cannot use up another's space.
pub(super) const MAX_CLASS_BYTES: usize = 32 * MAX_PUPIL_BYTES;

/// The batch size in bytes at which a new command is started.
const BATCH_BYTES: usize = 1 << 20;

/// The maximum length of an editor's id.
const MAX_EDITOR_ID_LENGTH: usize = 32;

/// Why a draft was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DraftError {
    /// The editor's id is invalid.
    Editor,
    /// The code is invalid.
    Source(SourceError),
    /// The namespace has no pupil, or no such function.
    NoTarget,
    /// The pupil's drafts would exceed a limit.
    PupilFull,
    /// The class's drafts would exceed their limit.
    ClassFull,
}

impl ToMessage for DraftError {
    fn message(&self) -> Message {
        match self {
            Self::Editor => message!(
                "drafts.editor-invalid",
                "invalid editor id: use 1 to {max} letters and digits",
                max = MAX_EDITOR_ID_LENGTH
            ),
            Self::Source(error) => error.message(),
            Self::NoTarget => message!(
                "drafts.no-target",
                "the draft cannot be stored, because its function or pupil does not exist: copy the code into a new function"
            ),
            Self::PupilFull => message!(
                "drafts.pupil-full",
                "your drafts are limited to {max} in number and {size} KB in total: save your code, or discard other drafts",
                max = MAX_DRAFTS,
                size = MAX_PUPIL_BYTES / 1024
            ),
            Self::ClassFull => message!(
                "drafts.class-full",
                "your class has no room for more drafts: save your code"
            ),
        }
    }
}

/// Accepted changes to drafts, by namespace. They are lost if the leader fails, so editors resend each change until it
/// is stored.
#[derive(Debug, Default)]
pub struct PendingDrafts {
    /// The changes that are being written. They stay here until they appear in the state.
    writing: BTreeMap<String, DraftChanges>,
    /// The changes accepted since the last batch was taken.
    waiting: BTreeMap<String, DraftChanges>,
}

impl PendingDrafts {
    /// Returns a pupil's drafts with all accepted changes, oldest first.
    pub fn of(&self, state: &State, namespace: &str) -> Vec<Arc<Draft>> {
        let mut drafts = stored(state, namespace).to_vec();
        for changes in [&self.writing, &self.waiting]
            .into_iter()
            .filter_map(|all| all.get(namespace))
        {
            overlay(&mut drafts, changes);
        }
        drafts.retain(|draft| draft.has_target(state, namespace));
        drafts
    }

    /// Accepts the latest draft from `editor`.
    ///
    /// # Errors
    /// [`DraftError`] if the draft is invalid or exceeds a limit. No other draft is dropped to make room.
    pub fn put(
        &mut self,
        state: &State,
        namespace: &str,
        editor: &str,
        new: NewDraft,
        now: Timestamp,
    ) -> Result<DraftReceipt, DraftError> {
        if !(1..=MAX_EDITOR_ID_LENGTH).contains(&editor.len())
            || !editor.bytes().all(|byte| byte.is_ascii_alphanumeric())
        {
            return Err(DraftError::Editor);
        }
        new.source.check().map_err(DraftError::Source)?;
        let before = self.of(state, namespace);
        let previous = before.iter().find(|draft| draft.editor == editor);
        let mut draft = Draft {
            function: new.function,
            editor: editor.to_owned(),
            based_on: new.based_on,
            source: Arc::new(new.source),
            at: previous.map_or(now, |previous| previous.at),
        };
        if !draft.has_target(state, namespace) {
            return Err(DraftError::NoTarget);
        }
        if previous.is_none_or(|previous| **previous != draft) {
            // The draft must get a new tag and count as the pupil's latest work, even if the clock has been set back.
            let functions = state.functions_in(namespace);
            let saved = functions.filter_map(|(_, function)| Some(function.source.as_ref()?.at));
            let latest = saved.chain(before.iter().map(|draft| draft.at)).max();
            draft.at = latest.map_or(now, |latest| now.max(Timestamp::from_millis(latest.millis() + 1)));
        }
        let replaced = before
            .iter()
            .filter(|old| new.replaces.get(&old.editor) == Some(&old.tag()));
        let mut changes: DraftChanges = replaced.map(|old| (old.editor.clone(), None)).collect();
        changes.insert(editor.to_owned(), Some(Arc::new(draft)));
        let mut after = before.clone();
        overlay(&mut after, &changes);
        self.check_room(state, namespace, &before, &after)?;
        for (editor, draft) in changes {
            self.accept(state, namespace, editor, draft);
        }
        Ok(self.receipt(state, namespace, editor))
    }

    /// Removes the draft of `editor`. If `tag` is given, it must match the draft's current tag, or the draft is kept.
    pub fn remove(&mut self, state: &State, namespace: &str, editor: &str, tag: Option<u64>) -> DraftReceipt {
        let current = self.receipt(state, namespace, editor).tag;
        if current.is_some() && (tag.is_none() || tag == current) {
            self.accept(state, namespace, editor.to_owned(), None);
        }
        self.receipt(state, namespace, editor)
    }

    /// Returns the commands that write all accepted changes: none if nothing has changed, and otherwise usually one.
    /// Wait for the commands to finish before calling this again. If a command fails, the next call returns its changes
    /// again.
    pub fn batches(&mut self, state: &State) -> Vec<DraftAction> {
        for (namespace, changes) in mem::take(&mut self.waiting) {
            self.writing.entry(namespace).or_default().extend(changes);
        }
        self.drop_written(state);
        let (mut batches, mut pupils, mut size) = (Vec::new(), BTreeMap::new(), 0);
        for (namespace, changes) in &self.writing {
            if size >= BATCH_BYTES {
                batches.push(DraftAction::WriteDrafts {
                    pupils: mem::take(&mut pupils),
                });
                size = 0;
            }
            size += bytes(changes.values().flatten());
            pupils.insert(namespace.clone(), changes.clone());
        }
        batches.extend((!pupils.is_empty()).then_some(DraftAction::WriteDrafts { pupils }));
        batches
    }

    /// Drops the changes from [`Self::batches`] that are now stored, or whose pupil or function no longer exists.
    pub fn drop_written(&mut self, state: &State) {
        self.writing.retain(|namespace, changes| {
            changes.retain(|editor, draft| {
                draft.as_ref() != find(state, namespace, editor)
                    && draft
                        .as_ref()
                        .is_none_or(|draft| draft.has_target(state, namespace))
            });
            !changes.is_empty() && state.pupil(namespace).is_some()
        });
    }

    /// Records a change, unless the result equals the draft that is already stored or being written.
    fn accept(&mut self, state: &State, namespace: &str, editor: String, draft: Option<Arc<Draft>>) {
        let writing = self
            .writing
            .get(namespace)
            .and_then(|changes| changes.get(&editor));
        let written = writing.map_or_else(|| find(state, namespace, &editor), Option::as_ref);
        let waiting = self.waiting.entry(namespace.to_owned()).or_default();
        if draft.as_ref() == written {
            waiting.remove(&editor);
        } else {
            waiting.insert(editor, draft);
        }
    }

    fn receipt(&self, state: &State, namespace: &str, editor: &str) -> DraftReceipt {
        let drafts = self.of(state, namespace);
        let draft = drafts.iter().find(|draft| draft.editor == editor);
        DraftReceipt {
            stored: draft == find(state, namespace, editor),
            tag: draft.map(|draft| draft.tag()),
        }
    }

    /// Checks the limits on drafts. A change is refused only if it increases usage, because a pupil can already be over
    /// the limits after a merge with another pupil.
    fn check_room(
        &self,
        state: &State,
        namespace: &str,
        before: &[Arc<Draft>],
        after: &[Arc<Draft>],
    ) -> Result<(), DraftError> {
        let pupil = state.pupil(namespace).ok_or(DraftError::NoTarget)?;
        if after.len() > MAX_DRAFTS.max(before.len()) || bytes(after) > MAX_PUPIL_BYTES.max(bytes(before)) {
            return Err(DraftError::PupilFull);
        }
        let growth = bytes(after).saturating_sub(bytes(before));
        let class = state.pupils(&pupil.lesson);
        let used: usize = class
            .map(|(namespace, _)| bytes(&self.of(state, namespace)))
            .sum();
        if growth > 0 && used + growth > MAX_CLASS_BYTES {
            return Err(DraftError::ClassFull);
        }
        Ok(())
    }
}

fn find<'a>(state: &'a State, namespace: &str, editor: &str) -> Option<&'a Arc<Draft>> {
    stored(state, namespace)
        .iter()
        .find(|draft| draft.editor == editor)
}

fn bytes<'a>(drafts: impl IntoIterator<Item = &'a Arc<Draft>>) -> usize {
    drafts.into_iter().map(|draft| draft.source.bytes()).sum()
}
