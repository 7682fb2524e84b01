//! Masks secrets in the lines that are sent to one reader.

use std::{borrow::Cow, collections::BTreeMap};

use api::functions::logs::without_stream;
use gateway::{MASKED, Mask};

use super::{Line, Origin};

/// Whether a line of this length may be the first part of a longer one. Docker and the watchdog split lines at about
/// 16 KiB, and runtimes split those of the editor's runs at 4000 bytes, before they add a prefix.
fn is_split(bytes: usize) -> bool {
    matches!(bytes, 3997..4100 | 15_900..)
}

/// The bytes that are masked on each side of a split that cuts a secret. This covers the longest text that a mask looks
/// for, even if all of it is escaped for a URL.
const MARGIN_BYTES: usize = 224;

/// The number of a replica's later lines in which the rest of a split line is looked for.
pub(super) const LOOK_AHEAD: usize = 4;

/// Removes the date, the stream and the editor's tag, which are repeated in each part of a split line.
fn without_prefix(text: &str) -> &str {
    let text = without_stream(text);
    let tagged = text.strip_prefix("[run ").and_then(|rest| rest.split_once("] "));
    tagged.map_or(text, |(_, rest)| rest)
}

/// Whether a secret may start in `text` and end in one of the `later` lines of `origin`. Without any, nobody knows.
fn may_cut_secret(mask: &Mask, origin: Origin, text: &str, later: &[Line]) -> bool {
    let later = later.iter().filter(|line| line.origin == origin);
    let starts: Vec<&str> = later
        .map_while(|line| line.text.as_deref())
        .take(LOOK_AHEAD)
        .map(without_prefix)
        .map(|text| &text[..text.floor_char_boundary(MARGIN_BYTES)])
        .collect();
    let end = &text[text.floor_char_boundary(text.len().saturating_sub(MARGIN_BYTES))..];
    starts.is_empty()
        || (0..starts.len()).any(|skipped| {
            let rest = starts[skipped..].concat();
            let apart = format!("{}{}", mask.apply(end), mask.apply(&rest));
            mask.apply(&format!("{end}{rest}")) != apart
        })
}

/// The number of bytes that are still to be masked after a split, for each replica.
#[derive(Debug, Default)]
pub(super) struct Masking(BTreeMap<Origin, usize>);

impl Masking {
    /// Masks the next line of `origin`. `later` has the lines that are already known to follow it.
    pub(super) fn line<'a>(
        &mut self,
        mask: &Mask,
        origin: Origin,
        text: &'a str,
        later: &[Line],
    ) -> Cow<'a, str> {
        let is_split = is_split(text.len()) && may_cut_secret(mask, origin, text, later);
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

#[cfg(test)]
mod tests {
    use api::ReplicaId;
    use jiff::Timestamp;

    use super::*;

    fn masked(texts: &[&str]) -> Vec<String> {
        let origin = Origin {
            replica: ReplicaId(1),
            version: 1,
        };
        let lines: Vec<_> = texts
            .iter()
            .map(|text| Line::new(origin, Timestamp::UNIX_EPOCH, text))
            .collect();
        let (mask, mut masking) = (Mask::new(["hunter-two"]), Masking::default());
        let numbered = texts.iter().enumerate();
        numbered
            .map(|(at, text)| masking.line(&mask, origin, text, &lines[at + 1..]).into_owned())
            .collect()
    }

    #[test]
    fn long_line_is_shortened_only_where_a_split_cuts_a_secret() {
        let long = format!("{}hun", "x".repeat(16_000));
        let harmless = [long.as_str(), "gry", "next"];
        assert_eq!(masked(&harmless), harmless);
        let rests: [&[&str]; 4] = [
            &[],
            &["ter-two"],
            &["2026/07/02 10:31:07 stdout: [run 0123abcd] ter-two"],
            &["ter", "2026/07/02 10:31:07 stdout: -two"],
        ];
        for rest in rests {
            let texts = [&[long.as_str()][..], rest].concat();
            let log = masked(&texts).concat().replace('x', "");
            assert_eq!(log.replace('*', ""), "", "{rest:?}");
        }
    }
}
