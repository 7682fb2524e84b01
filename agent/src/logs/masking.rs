//! Masks secrets in the lines that are sent to one reader.

use std::{borrow::Cow, collections::BTreeMap};

use gateway::{MASKED, Mask};

use super::Origin;

/// Whether a line of this length may be the first part of a longer one. Docker and the watchdog split lines at about
/// 16 KiB, and runtimes split those of the editor's runs at 4000 bytes, before they add a prefix.
fn is_split(bytes: usize) -> bool {
    matches!(bytes, 3997..4100 | 15_900..)
}

/// The bytes that are masked on each side of a split, where a secret cannot be recognised. This covers the longest text
/// that a mask looks for, even if all of it is escaped for a URL.
const MARGIN_BYTES: usize = 224;

/// The number of bytes that are still to be masked after a split, for each replica.
#[derive(Debug, Default)]
pub(super) struct Masking(BTreeMap<Origin, usize>);

impl Masking {
    /// Masks the next line of `origin`.
    pub(super) fn line<'a>(&mut self, mask: &Mask, origin: Origin, text: &'a str) -> Cow<'a, str> {
        let is_split = is_split(text.len());
        let after_split = self.0.remove(&origin).unwrap_or(0);
        let masked = mask.apply(text);
        if !is_split && after_split == 0 {
            return masked;
        }
        let (before_split, next) = if is_split {
            (MARGIN_BYTES, MARGIN_BYTES)
        } else {
            // The watchdog's split can follow shortly after Docker's.
            (0, after_split.saturating_sub(text.len()))
        };
        if next > 0 {
            self.0.insert(origin, next);
        }
        let start = masked.ceil_char_boundary(after_split);
        let end = masked.floor_char_boundary(masked.len().saturating_sub(before_split));
        let gap = |bytes: usize| if bytes > 0 { MASKED } else { "" };
        let kept = masked.get(start..end).unwrap_or_default();
        Cow::Owned([gap(after_split), kept, gap(before_split)].concat())
    }
}
