//! Rewrites Dockerfile instructions so that Docker's classic builder treats directories as BuildKit does. Performs no
//! I/O.
//!
//! With BuildKit, directories that `WORKDIR` creates are owned by the current `USER`. With the classic builder, they
//! are owned by root. The workaround is to copy an empty directory there with `--chown` first. This creates a missing
//! directory with the right owner, leaves an existing one unchanged, and needs no program in the image.
//!
//! The classic builder also requires the destination to end with `/` when several files are copied.

use std::collections::BTreeSet;

use serde_json::json;

/// A build stage with an empty directory, which later stages copy to create directories. It must be the Dockerfile's
/// first stage.
pub(super) const EMPTY_STAGE: &str = "FROM scratch AS bramble-workdir\nWORKDIR /empty\n";

/// The maximum number of directories in a `WORKDIR` path, counting from the deepest, that are created with the user as
/// owner. Each one adds a build step.
const MAX_LEVELS: usize = 6;

/// The maximum length of `user:group`. Linux allows 32 characters for each part.
const MAX_USER_BYTES: usize = 65;

/// The user that a stage's instructions run as.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum User {
    /// The user is unknown until build time, because the base image or a variable sets it.
    #[default]
    Unknown,
    Root,
    /// A user other than root, formatted as an argument for `--chown`.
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
            // Use group 0. By default, `--chown` looks for a group with the user's name, and Debian has no group
            // `nobody`. The choice is harmless, because the directory's mode gives its group no extra rights.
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
    /// Known directories whose paths contain variables. This set is cleared whenever a variable may have changed.
    with_variables: BTreeSet<String>,
}

impl Directories {
    /// Records a `WORKDIR path` instruction. Returns the instructions to insert before it, so that any new directories
    /// belong to `owner`.
    pub(super) fn enter(&mut self, path: &str, owner: Option<&str>) -> String {
        let mut instructions = String::new();
        for level in levels(path.trim()) {
            let is_new = if level.contains('$') && level.starts_with(['/', '$']) {
                self.with_variables.insert(level.to_owned())
            } else {
                // Always treat a relative path as new, because it depends on the current working directory.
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
            // A single wildcard source needs a slash only if the destination is a known directory. For example, `COPY
            // target/*.jar app.jar` copies to a file.
            [source] => is_directory && source.as_ref().contains(['*', '?', '[', '$']),
            _ => true,
        }
    }
}

/// Returns `path` and its parents, outermost first.
fn levels(path: &str) -> Vec<&str> {
    let path = path.trim_end_matches('/');
    // Stop splitting at the first quote, backslash or colon, because a later slash might not be a path separator, as in
    // `${NAME:-/default}`.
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
    fn user_instruction_is_converted_to_a_chown_argument_if_valid() {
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
    fn workdir_path_is_split_into_its_parent_directories() {
        assert_eq!(levels("/home/app/"), ["/home", "/home/app"]);
        assert_eq!(levels("../a//b"), ["../a", "../a//b"]);
        assert_eq!(levels("${HOME}/x"), ["${HOME}", "${HOME}/x"]);
        assert_eq!(levels("/a/${B:-c/d}"), ["/a", "/a/${B:-c/d}"]);
        assert_eq!(levels("\"/my app/x\""), ["\"/my app/x\""]);
        assert!(levels("/").is_empty());
        assert_eq!(levels(&"/a".repeat(100)).len(), MAX_LEVELS);
    }
}
