//! Finds the files that Git ignores. The folder need not be in a repository.

use std::{
    collections::{BTreeSet, HashMap},
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use api::text;
use ignore::gitignore::{Gitignore, GitignoreBuilder};

/// Returns those of `names` that Git ignores. They are `/`-separated paths in `folder`, which is absolute. The folder
/// itself never counts as ignored, because the user asked for it by name.
pub(super) fn ignored<'a>(folder: &Path, names: impl Iterator<Item = &'a String>) -> BTreeSet<String> {
    let repository = folder.ancestors().find(|parent| parent.join(".git").exists());
    let root = repository.unwrap_or(folder);
    let mut rules = Rules {
        repository,
        folders: HashMap::new(),
        personal: [
            read(root, ".git/info/exclude"),
            // A linked work tree, or the repository's settings, may name other files.
            read(
                root,
                git(root, &["rev-parse", "--git-path", "info/exclude"]).trim(),
            ),
            read(root, git(root, &["config", "--path", "core.excludesFile"]).trim()),
            GitignoreBuilder::new(root).build_global().0,
        ],
    };
    let is_ignored = |name: &&String| {
        let mut parents = name.match_indices('/').map(|(end, _)| &name[..end]);
        parents.any(|parent| rules.ignore(&folder.join(parent), true))
            || rules.ignore(&folder.join(name), false)
    };
    let mut ignored: BTreeSet<_> = names.filter(is_ignored).cloned().collect();
    if repository.is_some() && !ignored.is_empty() {
        // Git never ignores a file that has been added to the repository.
        for name in git(folder, &["ls-files", "-z"]).split('\0') {
            ignored.remove(name);
        }
    }
    ignored
}

struct Rules<'a> {
    repository: Option<&'a Path>,
    /// The `.gitignore` of each folder that has been read so far.
    folders: HashMap<PathBuf, Gitignore>,
    /// The rules that are not part of the project, which have the lowest priority.
    personal: [Gitignore; 4],
}

impl Rules<'_> {
    /// Whether the nearest rule that matches `path` ignores it.
    fn ignore(&mut self, path: &Path, is_folder: bool) -> bool {
        let decide = |rules: &Gitignore| Some(!rules.matched(path, is_folder).inner()?.is_whitelist());
        let parents = path.ancestors().skip(1);
        parents
            .take_while(|parent| self.repository.is_none_or(|root| parent.starts_with(root)))
            .find_map(|parent| {
                let rules = self.folders.entry(parent.to_owned());
                decide(rules.or_insert_with(|| read(parent, ".gitignore")))
            })
            .or_else(|| self.personal.iter().find_map(decide))
            .unwrap_or(false)
    }
}

/// Reads the rules for `folder` from its `file`, if that exists. Like Git, it skips invalid patterns.
fn read(folder: &Path, file: &str) -> Gitignore {
    let mut rules = GitignoreBuilder::new(folder);
    _ = rules.case_insensitive(cfg!(any(windows, target_os = "macos")));
    let contents = fs::read(folder.join(file)).unwrap_or_default();
    for line in text::decode(&contents).0.split(['\r', '\n']) {
        _ = rules.add_line(None, line);
    }
    rules.build().unwrap_or_else(|_| Gitignore::empty())
}

/// Returns the output of a Git command, which is empty if Git is not installed.
pub(super) fn git(folder: &Path, arguments: &[&str]) -> String {
    let mut git = Command::new("git");
    git.args(["-c", "core.fsmonitor=false"]).args(arguments);
    let output = git.current_dir(folder).output();
    String::from_utf8_lossy(&output.map(|output| output.stdout).unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ignored_in(folder: &Path, names: &[&str]) -> Vec<String> {
        let names = Vec::from_iter(names.iter().map(ToString::to_string));
        Vec::from_iter(ignored(folder, names.iter()))
    }

    #[test]
    fn nearest_rule_decides_within_the_repository() {
        let root = tempfile::tempdir().unwrap();
        let (project, folder) = (root.path().join("project"), root.path().join("project/dice"));
        fs::create_dir_all(folder.join("lib")).unwrap();
        fs::create_dir_all(project.join(".git/info")).unwrap();
        fs::write(root.path().join(".gitignore"), "*.py\n").unwrap();
        fs::write(project.join(".git/info/exclude"), "mine.txt\n").unwrap();
        fs::write(project.join(".gitignore"), "*.key\ndist/\n/top.txt\ndice/\n").unwrap();
        fs::write(folder.join("lib/.gitignore"), "!public.key\n").unwrap();
        let names = [
            "a.key",
            "dist/public.js",
            "handler.py",
            "lib/b.key",
            "lib/dist",
            "lib/public.key",
            "mine.txt",
            "top.txt",
        ];
        assert_eq!(
            ignored_in(&folder, &names),
            ["a.key", "dist/public.js", "lib/b.key", "mine.txt"]
        );
    }

    #[test]
    fn rules_are_read_as_windows_saves_them() {
        let folder = tempfile::tempdir().unwrap();
        let text = "\u{feff}token.txt\r\nschlüssel \r\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for contents in [text.as_bytes(), &utf16, b"token.txt\r\nschl\xfcssel"] {
            fs::write(folder.path().join(".gitignore"), contents).unwrap();
            assert_eq!(
                ignored_in(folder.path(), &["handler.py", "schlüssel", "token.txt"]),
                ["schlüssel", "token.txt"]
            );
        }
    }
}
