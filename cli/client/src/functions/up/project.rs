//! Reads the project in the working directory: a stack file, or a folder that is one function.

use std::{collections::BTreeMap, env, fs, path::Path};

use api::{
    FunctionName,
    functions::{stack::Configuration, templates},
    text::hex,
    v1::ListedFunctions,
};
use sha2::{Digest as _, Sha256};

use super::{UpArgs, gitignore::git};
use crate::{
    failure::Failure,
    functions::stack::{self, Selection, StackFunction},
    output::out::Out,
};

/// The functions to deploy, and the settings that they share.
#[derive(Debug, Default)]
pub(super) struct Project {
    /// The stack file, if the user named one.
    pub(super) file: Option<String>,
    /// The functions that `--filter` selects.
    pub(super) functions: BTreeMap<String, StackFunction>,
    pub(super) configuration: Configuration,
    pub(super) gateway: Option<String>,
    /// All functions in the stack file, if there is one.
    pub(super) listed: Option<ListedFunctions>,
    /// Whether there is no stack file, so that `lang` was guessed from the handler's name.
    pub(super) is_bare_folder: bool,
}

impl Project {
    /// Reads the stack `file`, or the default one.
    pub(super) async fn read(file: Option<&str>, args: &UpArgs, out: &Out) -> Result<Self, Failure> {
        let folder = env::current_dir().unwrap_or_default();
        let Some(stack) = stack::source::read(file, true, out).await? else {
            if args.filter.is_some() {
                return Err(Failure::usage(
                    "--filter requires a stack file, but this folder has none",
                ));
            }
            return Ok(Self {
                functions: BTreeMap::from([function_from_folder(&folder)?]),
                is_bare_folder: true,
                ..Self::default()
            });
        };
        let full_name = |(name, function): (String, StackFunction)| {
            let namespace = args.spec.namespace.clone().or(function.namespace);
            FunctionName::new(&name, &namespace.unwrap_or_default()).ok()
        };
        let listed = ListedFunctions {
            id: stack_id(&folder, file),
            functions: stack
                .clone()
                .functions()
                .into_iter()
                .filter_map(full_name)
                .collect(),
        };
        Ok(Self {
            file: file.map(str::to_owned),
            configuration: stack.configuration(),
            gateway: stack.gateway().map(str::to_owned),
            functions: Selection::new(args.filter.clone(), None)?.select(stack)?,
            listed: Some(listed),
            is_bare_folder: false,
        })
    }
}

/// Identifies the stack `file` in `folder`. All clones of a Git repository agree on this, and no two projects do.
fn stack_id(folder: &Path, file: Option<&str>) -> String {
    let place = match repository_name(&git(folder, &["config", "--get", "remote.origin.url"])) {
        Some(repository) => format!("{repository}/{}", git(folder, &["rev-parse", "--show-prefix"])),
        // Paths on Linux are often the same on several computers.
        None => fs::read_to_string("/etc/machine-id").unwrap_or_default() + &folder.to_string_lossy(),
    };
    let file = file.filter(|file| !stack::source::NAMES.contains(file));
    hex(&Sha256::digest(format!("{place}\n{}", file.unwrap_or_default()))[..16])
}

/// Returns `OWNER/NAME` from a repository's address, which is the same for HTTPS and SSH. It never includes
/// credentials, since even a hash of a password could be used to guess it.
fn repository_name(address: &str) -> Option<String> {
    let address = address.rsplit('@').next()?.split('?').next()?;
    let address = address.trim().trim_end_matches('/').trim_end_matches(".git");
    let mut parts = address.rsplit(['/', ':', '\\']);
    let (name, owner) = (parts.next()?, parts.next()?);
    Some(format!("{owner}/{name}").to_lowercase())
}

/// Derives a function's name and template from a folder without a stack file.
fn function_from_folder(folder: &Path) -> Result<(String, StackFunction), Failure> {
    let has = |file: &str| folder.join(file).is_file();
    let by_handler = || {
        let mut templates = templates::TEMPLATES.iter();
        templates.find(|template| template.runtime.is_some_and(|runtime| has(runtime.handler())))
    };
    let template = if has("Dockerfile") {
        templates::find("dockerfile")
    } else {
        by_handler()
    };
    let template = template.ok_or_else(|| {
        Failure::not_found(format!(
            "nothing to deploy in {}: found no stack.yaml, Dockerfile, handler.py, handler.js or \
             handler.sh. Run `bramble new` to create a function",
            folder.display()
        ))
    })?;
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let name = name.to_lowercase().replace([' ', '_'], "-");
    FunctionName::new(&name, "").map_err(|error| {
        Failure::usage(format!(
            "the function is named after its folder, but {error}. Rename the folder, or create a stack.yaml"
        ))
    })?;
    let function = StackFunction {
        lang: Some(template.name.to_owned()),
        handler: Some(".".to_owned()),
        ..StackFunction::default()
    };
    Ok((name, function))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clones_of_a_repository_share_a_stack_but_other_folders_do_not() {
        let root = tempfile::tempdir().unwrap();
        let id = |folder: &str, origin: Option<&str>| {
            let folder = root.path().join(folder);
            fs::create_dir_all(&folder).unwrap();
            if let Some(origin) = origin {
                git(&folder, &["init", "--quiet"]);
                git(&folder, &["remote", "add", "origin", origin]);
            }
            stack_id(&folder, None)
        };
        let ada = id("ada", Some("https://example.org/Club/shop.git"));
        assert_eq!(id("ben", Some("git@example.org:club/shop")), ada);
        assert_ne!(id("ben/tools", None), ada);
        assert_ne!(id("one/shop", None), id("two/shop", None));
        let folder = root.path().join("ada");
        assert_eq!(stack_id(&folder, Some("stack.yml")), ada);
        assert_ne!(stack_id(&folder, Some("tools.yaml")), ada);
    }

    #[test]
    fn credentials_are_no_part_of_a_repository_name() {
        for address in [
            "https://ada:secret@example.org/shop.git",
            "https://example.org/shop.git?token=secret",
            "git@example.org:shop",
        ] {
            assert_eq!(repository_name(address).as_deref(), Some("example.org/shop"));
        }
    }

    #[test]
    fn name_and_template_are_inferred_from_the_folder() {
        let root = tempfile::tempdir().unwrap();
        for (folder, file, expected) in [
            (
                "Weather Station",
                "handler.py",
                ("weather-station", "python3-http"),
            ),
            ("led", "handler.sh", ("led", "shell")),
            ("site", "Dockerfile", ("site", "dockerfile")),
        ] {
            let folder = root.path().join(folder);
            fs::create_dir(&folder).unwrap();
            fs::write(folder.join(file), "").unwrap();
            let (name, function) = function_from_folder(&folder).unwrap();
            assert_eq!((name.as_str(), function.lang.as_deref().unwrap()), expected);
        }
        let empty = function_from_folder(root.path()).unwrap_err();
        assert!(empty.message.contains("`bramble new`"), "{}", empty.message);
        let invalid = root.path().join("würfel");
        fs::create_dir(&invalid).unwrap();
        fs::write(invalid.join("handler.py"), "").unwrap();
        let invalid = function_from_folder(&invalid).unwrap_err();
        assert!(
            invalid.message.contains("Rename the folder"),
            "{}",
            invalid.message
        );
    }
}
