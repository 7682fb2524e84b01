//! Decides which folder of code serves a call. This module does no I/O.
//!
//! The first line of the file `current` names the folder of the saved code. The second line is optional:
//!
//! | Second line | Ordinary calls use |
//! | --- | --- |
//! | None | The saved code, even if each call then explains its error |
//! | `fallback NAME` | The saved code once it has loaded, and otherwise the folder NAME |
//! | `fallback` | The saved code once it has loaded, and otherwise the code that has loaded before, if any |
//! | `rejected NAME` | The folder NAME |

/// Returns the version in a folder's name, such as `7` or `12-fallback`. The name can never be a path.
pub(super) fn number(folder: &str) -> Option<u64> {
    let (digits, suffix) = folder.split_once('-').unwrap_or((folder, ""));
    let is_plain = suffix.bytes().all(|byte| byte.is_ascii_alphanumeric());
    digits.parse().ok().filter(|_| is_plain)
}

/// The contents of the file `current`.
#[derive(Debug, Default)]
pub(super) struct Current {
    pub(super) text: String,
    /// The folder of the saved code. It is empty in an image that was built from a template.
    pub(super) saved: String,
    fallback: Fallback,
    /// The lowest version that is known to have the saved code. A run's writes renumber that code together with its
    /// fallback, and an open editor still asks for the number that it saved.
    since: Option<u64>,
}

#[derive(Debug, Default)]
enum Fallback {
    #[default]
    None,
    Loaded,
    Named(String),
    AfterRejection(String),
}

/// The code that a call asks for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wish<'a> {
    Any,
    /// This version or a later one, as the editor asks after saving.
    AtLeast(u64),
    /// The version on which a job runs.
    Exactly(u64),
    /// The folder of the program that has called `bramble.map`.
    Folder(&'a str),
}

/// How far the attempt to load the saved code has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Untried,
    /// It is loading, and ordinary calls wait for it.
    Loading,
    /// It is still loading, and ordinary calls no longer wait.
    Overdue,
    Passed,
    Failed,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Choice {
    /// The interpreters of ordinary calls, which run [`Current::serving`].
    Serving,
    /// Temporary interpreters for the saved code, which does not serve.
    Saved,
    /// A job's own interpreters for this folder.
    Worker(String),
    /// The code has not reached this node yet.
    AwaitCode,
    AwaitTrial,
}

/// In all methods, `loaded` is the folder that serves now, provided that its code has loaded.
impl Current {
    /// Parses the `text` that has replaced this file.
    pub(super) fn followed_by(&self, text: String) -> Self {
        let mut lines = text.lines().map(str::trim);
        let saved = lines.next().unwrap_or_default().to_owned();
        let second = lines.next().unwrap_or_default();
        let fallback = match second.split_once(' ').unwrap_or((second, "")) {
            ("fallback", "") => Fallback::Loaded,
            ("fallback", name) if number(name).is_some() => Fallback::Named(name.to_owned()),
            ("rejected", name) if number(name).is_some() => Fallback::AfterRejection(name.to_owned()),
            _ => Fallback::None,
        };
        let mut next = Self {
            since: number(&saved),
            text,
            saved,
            fallback,
        };
        if self.fallback(None).is_some() && next.fallback(None).and_then(number) == next.since {
            next.since = next.since.min(self.since);
        }
        next
    }

    pub(super) fn is_rejected(&self) -> bool {
        matches!(self.fallback, Fallback::AfterRejection(_))
    }

    /// Whether the saved code is older than the `wanted` version.
    pub(super) fn is_behind(&self, wanted: Option<u64>) -> bool {
        number(&self.saved).is_some_and(|saved| Some(saved) < wanted)
    }

    fn fallback<'a>(&'a self, loaded: Option<&'a str>) -> Option<&'a str> {
        let folder = match &self.fallback {
            Fallback::None => None,
            Fallback::Loaded => loaded,
            Fallback::Named(name) | Fallback::AfterRejection(name) => Some(name.as_str()),
        };
        folder.filter(|folder| *folder != self.saved)
    }

    /// Whether the saved code has to load before it may serve.
    pub(super) fn is_on_trial(&self, loaded: Option<&str>) -> bool {
        self.fallback(loaded).is_some() && !self.is_rejected()
    }

    /// Returns the folder for ordinary calls, or `None` if they have to wait for the trial.
    pub(super) fn serving<'a>(&'a self, progress: Progress, loaded: Option<&'a str>) -> Option<&'a str> {
        let Some(fallback) = self.fallback(loaded) else {
            return Some(&self.saved);
        };
        match progress {
            _ if self.is_rejected() => Some(fallback),
            Progress::Untried | Progress::Loading => None,
            Progress::Overdue | Progress::Failed => Some(fallback),
            Progress::Passed => Some(&self.saved),
        }
    }

    pub(super) fn choose(&self, wish: Wish<'_>, progress: Progress, loaded: Option<&str>) -> Choice {
        let serving = self.serving(progress, loaded);
        let ordinary = serving.map_or(Choice::AwaitTrial, |_| Choice::Serving);
        let saved_or = |otherwise| match progress {
            Progress::Loading | Progress::Overdue => Choice::AwaitTrial,
            _ if serving == Some(self.saved.as_str()) => Choice::Serving,
            _ => otherwise,
        };
        let fallback = || self.fallback(loaded);
        match wish {
            Wish::Any => ordinary,
            Wish::AtLeast(wanted) | Wish::Exactly(wanted) if self.is_behind(Some(wanted)) => {
                Choice::AwaitCode
            }
            Wish::Folder(folder) if self.is_behind(number(folder)) => Choice::AwaitCode,
            Wish::Folder(folder) => {
                // The caller's node may have another name for the same fallback.
                let version = number(folder);
                let own = fallback().filter(|own| number(own) == version && number(&self.saved) != version);
                Choice::Worker(own.unwrap_or(folder).to_owned())
            }
            Wish::AtLeast(wanted) => {
                if Some(wanted) > fallback().and_then(number) || Some(wanted) >= self.since {
                    saved_or(Choice::Saved)
                } else {
                    ordinary
                }
            }
            Wish::Exactly(wanted) => {
                let is_saved = number(&self.saved) == Some(wanted);
                match fallback().filter(|folder| number(folder) == Some(wanted)) {
                    Some(folder) if is_saved || serving == Some(folder) => ordinary,
                    Some(folder) => Choice::Worker(folder.to_owned()),
                    None if is_saved => saved_or(Choice::Worker(self.saved.clone())),
                    None => Choice::Worker(wanted.to_string()),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Choice::{AwaitCode, AwaitTrial, Saved, Serving};
    use super::Progress::{Failed, Loading, Overdue, Passed, Untried};
    use super::Wish::{Any, AtLeast, Exactly, Folder};
    use super::*;

    fn after(texts: &[&str]) -> Current {
        let next = |current: Current, text: &&str| current.followed_by((*text).to_owned());
        texts.iter().fold(Current::default(), next)
    }

    #[test]
    fn saved_code_with_a_fallback_serves_only_after_it_has_loaded() {
        let (old, new) = (Some("7"), Some("8"));
        for (text, loaded, expected) in [
            ("8", old, [new; 5]),
            ("8\n", old, [new; 5]),
            ("8\nfallback 7\n", None, [None, None, old, old, new]),
            ("8\nfallback 7", Some("6"), [None, None, old, old, new]),
            ("8\nfallback", old, [None, None, old, old, new]),
            ("8\nfallback", None, [new; 5]),
            ("8\nfallback", new, [new; 5]),
            ("8\nrejected 7", new, [old; 5]),
            ("8\nrejected ../7", old, [new; 5]),
            ("", None, [Some(""); 5]),
        ] {
            let current = after(&[text]);
            let stages = [Untried, Loading, Overdue, Failed, Passed];
            let found = stages.map(|progress| current.serving(progress, loaded));
            assert_eq!(found, expected, "{text:?} after {loaded:?}");
            assert_eq!(current.is_on_trial(loaded), expected[0].is_none(), "{text:?}");
        }
    }

    #[test]
    fn call_gets_the_version_that_it_asks_for() {
        let worker = |folder: &str| Choice::Worker(folder.to_owned());
        for (text, progress, wish, expected) in [
            ("8", Failed, AtLeast(7), Serving),
            ("8", Loading, Any, Serving),
            ("8", Loading, AtLeast(8), AwaitTrial),
            ("8", Passed, AtLeast(9), AwaitCode),
            ("8", Passed, Exactly(7), worker("7")),
            ("8", Passed, Folder("8"), worker("8")),
            ("8", Passed, Folder("9-fallback"), AwaitCode),
            ("8\nfallback 5", Loading, Any, AwaitTrial),
            ("8\nfallback 5", Loading, Folder("5"), worker("5")),
            ("8\nfallback 5", Loading, Exactly(5), worker("5")),
            ("8\nfallback 5", Overdue, Any, Serving),
            ("8\nfallback 5", Overdue, AtLeast(8), AwaitTrial),
            ("8\nfallback 5", Passed, AtLeast(8), Serving),
            ("8\nfallback 5", Failed, AtLeast(6), Saved),
            ("8\nfallback 5", Failed, AtLeast(5), Serving),
            ("8\nrejected 5", Untried, AtLeast(8), Saved),
            ("8\nrejected 5", Untried, Exactly(5), Serving),
            ("8\nrejected 5", Untried, Exactly(8), worker("8")),
            ("8\nrejected 8-fallback", Untried, AtLeast(8), Saved),
            ("8\nrejected 8-fallback", Untried, AtLeast(7), Serving),
            ("8\nrejected 8-fallback", Untried, Exactly(8), Serving),
            ("8\nrejected 8-fallback", Untried, Folder("8"), worker("8")),
            (
                "9\nrejected 8-fallback",
                Untried,
                Folder("8"),
                worker("8-fallback"),
            ),
            ("", Untried, AtLeast(3), Serving),
        ] {
            let found = after(&[text]).choose(wish, progress, None);
            assert_eq!(found, expected, "{text:?} {progress:?} {wish:?}");
        }
    }

    #[test]
    fn editor_keeps_its_code_when_written_files_renumber_it() {
        let current = after(&[
            "7",
            "8\nrejected 7",
            "9\nrejected 9-fallback",
            "10\nrejected 10-fallback",
        ]);
        let choices = [7, 8].map(|version| current.choose(AtLeast(version), Untried, None));
        assert_eq!(choices, [Serving, Saved]);
    }

    #[test]
    fn folder_name_cannot_be_a_path() {
        assert_eq!([number("7"), number("12-fallback")], [Some(7), Some(12)]);
        for name in ["", "..", "7/..", "7-/../8", "-7"] {
            assert_eq!(number(name), None, "{name}");
        }
    }
}
