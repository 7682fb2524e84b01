//! Makes the classic builder treat directories as BuildKit does. Pure.
//!
//! - BuildKit gives the directories that `WORKDIR` creates to the current `USER`; the classic builder gives them to root.
//!   Copying an empty directory with `--chown` creates a missing one for the user, leaves an existing one alone, and needs no
//!   program in the image.
//! - The classic builder copies several files only to a destination that ends with `/`.

use std::collections::BTreeSet;

use serde_json::json;

/// The stage that provides the empty directory. It has to come first.
pub(super) const EMPTY_STAGE: &str = "FROM scratch AS bramble-workdir\nWORKDIR /empty\n";

/// Each level of a path takes one step of the build, so only the deepest ones are created for the user.
const MAX_LEVELS: usize = 6;

/// The maximum length of `user:group`. Linux allows 32 characters for each part.
const MAX_USER_BYTES: usize = 65;

/// The user that a stage's instructions run as.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum User {
    /// Only the builder knows the user, because the base image or a variable sets it.
    #[default]
    Unknown,
    Root,
    /// Any other user, as an argument for `--chown`.
    Other(String),
}

impl User {
    /// Parses the argument of `USER`.
    pub(super) fn parse(text: &str) -> Self {
        let text = text.trim().trim_matches('"');
        let is_name = |name: &str| {
            !name.is_empty()
                && name
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        };
        if text.len() > MAX_USER_BYTES || !text.splitn(2, ':').all(is_name) {
            return Self::Unknown;
        }
        match text.split(':').next() {
            Some("root" | "0") => Self::Root,
            _ if text.contains(':') || is_numeric(text) => Self::Other(text.to_owned()),
            // Without a group, `--chown` requires one with the user's name, which `nobody` lacks on Debian. The directory's mode
            // gives its group no more rights than everyone else.
            _ => Self::Other(format!("{text}:0")),
        }
    }
}

/// Whether `owner` can be used without looking it up in the image's `/etc`.
pub(super) fn is_numeric(owner: &str) -> bool {
    owner.chars().all(|c| c.is_ascii_digit() || c == ':')
}

/// The directories that are known to exist in a stage, as written in the Dockerfile.
#[derive(Debug, Default)]
pub(super) struct Directories {
    absolute: BTreeSet<String>,
    /// Paths that contain variables. They are valid until a variable changes.
    with_variables: BTreeSet<String>,
}

impl Directories {
    /// Records `WORKDIR path`. Returns the instructions that must precede it for `owner` to own the directories it creates.
    pub(super) fn enter(&mut self, path: &str, owner: Option<&str>) -> String {
        let mut instructions = String::new();
        for level in levels(path.trim()) {
            let is_new = if level.contains('$') && level.starts_with(['/', '$']) {
                self.with_variables.insert(level.to_owned())
            } else {
                // A relative path refers to a different directory each time.
                !level.starts_with('/') || self.absolute.insert(level.to_owned())
            };
            if is_new && let Some(owner) = owner {
                let paths = json!(["/empty/", format!("{level}/")]);
                instructions += &format!("COPY --from=bramble-workdir --chown={owner} {paths}\n");
            }
        }
        instructions
    }

    /// Clears the paths that contain variables, after an `ENV` or `ARG` instruction.
    pub(super) fn forget_variables(&mut self) {
        self.with_variables.clear();
    }

    /// Returns the arguments of `COPY` or `ADD` with `/` appended to the destination, or `None` if no slash is needed.
    pub(super) fn with_slash(&self, arguments: &str) -> Option<String> {
        match serde_json::from_str::<Vec<String>>(arguments) {
            Ok(mut paths) => {
                let destination = paths.pop()?;
                self.needs_slash(&paths, &destination).then(|| {
                    paths.push(destination + "/");
                    json!(paths).to_string()
                })
            }
            Err(_) => {
                let paths: Vec<&str> = arguments.split_whitespace().collect();
                let (destination, sources) = paths.split_last()?;
                self.needs_slash(sources, destination)
                    .then(|| format!("{}/", arguments.trim_end()))
            }
        }
    }

    fn needs_slash(&self, sources: &[impl AsRef<str>], destination: &str) -> bool {
        let destination = destination.trim_matches(['"', '\'']);
        let is_directory = matches!(destination.rsplit('/').next(), Some("." | ".."))
            || self.absolute.contains(destination)
            || self.with_variables.contains(destination);
        match sources {
            _ if destination.ends_with('/') => false,
            [] => false,
            // `COPY target/*.jar app.jar` renames its only match.
            [source] => is_directory && source.as_ref().contains(['*', '?', '[', '$']),
            _ => true,
        }
    }
}

/// Returns `path` and its parents, outermost first.
fn levels(path: &str) -> Vec<&str> {
    let path = path.trim_end_matches('/');
    // A slash after a quote, an escape or the start of `${NAME:-/default}` may not separate anything.
    let plain = path.find(['"', '\'', '\\', ':']).unwrap_or(path.len());
    let parents = path[..plain].rmatch_indices('/').map(|(end, _)| &path[..end]);
    let levels = [path].into_iter().chain(parents);
    let named = levels.filter(|level| !matches!(level.rsplit('/').next(), Some("" | "." | "..")));
    let mut levels: Vec<&str> = named.take(MAX_LEVELS).collect();
    levels.reverse();
    levels
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_chown_arguments_become_owners() {
        for (text, owner) in [
            ("app", "app:0"),
            ("\"app\" ", "app:0"),
            ("app:staff", "app:staff"),
            ("1000", "1000"),
        ] {
            assert_eq!(User::parse(text), User::Other(owner.to_owned()));
        }
        for text in ["root", "0:0"] {
            assert_eq!(User::parse(text), User::Root);
        }
        for text in ["$NAME", "app:", "a:b:c", "a b", ""] {
            assert_eq!(User::parse(text), User::Unknown, "{text}");
        }
    }

    #[test]
    fn a_path_is_split_only_at_real_separators() {
        assert_eq!(levels("/home/app/"), ["/home", "/home/app"]);
        assert_eq!(levels("../a//b"), ["../a", "../a//b"]);
        assert_eq!(levels("${HOME}/x"), ["${HOME}", "${HOME}/x"]);
        assert_eq!(levels("/a/${B:-c/d}"), ["/a", "/a/${B:-c/d}"]);
        assert_eq!(levels("\"/my app/x\""), ["\"/my app/x\""]);
        assert!(levels("/").is_empty());
        assert_eq!(levels(&"/a".repeat(100)).len(), MAX_LEVELS);
    }
}
