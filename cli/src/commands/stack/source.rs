//! Reads a stack file from the disk or the web, and its environment from this process.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use api::{
    stack::{EnvironmentFile, Stack, Template, Texts, unused_keys},
    text, yaml,
};

use crate::commands::{connect::download, failure::Failure, out::Out};

/// What stack files are usually called.
pub(crate) const NAMES: [&str; 2] = ["stack.yaml", "stack.yml"];

/// The stack file of this folder, by one of its usual names.
pub(crate) fn usual() -> Option<&'static str> {
    NAMES.into_iter().find(|name| Path::new(name).exists())
}

/// Reads the stack file `wanted` (a path or an address), or the usual one of this folder; `None` where there is none
/// and none was named.
///
/// # Errors
/// [`Failure`] that names file and line.
pub(crate) async fn read(wanted: Option<&str>, envsubst: bool, out: &Out) -> Result<Option<Stack>, Failure> {
    let Some(name) = wanted.or(usual()) else {
        return Ok(None);
    };
    let text = if name.starts_with("http://") || name.starts_with("https://") {
        understood(name, &download(name).await?, out)
    } else {
        read_file(name, out)?
    };
    for error in unused_keys(&text) {
        out.note(format!("{name}: {error}"));
    }
    let environment = |name: &str| std::env::var(name).unwrap_or_default();
    let environment: Option<&dyn Fn(&str) -> String> = if envsubst { Some(&environment) } else { None };
    Stack::parse(&text, environment).map(Some).map_err(|why| {
        let cure = match Stack::parse(&text, None) {
            Err(same) if same == why => "",
            _ => ", or use --envsubst=false",
        };
        Failure::usage(format!("{name}: {why}{cure}"))
    })
}

/// The environment in `files`, later ones counting more.
///
/// # Errors
/// [`Failure`] that names file and line.
pub(crate) fn environment(files: &[String], out: &Out) -> Result<Texts, Failure> {
    let mut all = Texts::new();
    for name in files {
        let file: EnvironmentFile =
            yaml::read(&read_file(name, out)?).map_err(|why| Failure::usage(format!("{name}: {why}")))?;
        all.extend(file.environment.unwrap_or_default());
    }
    Ok(all)
}

/// The command in images of the template `lang`, if the template is here. Where it is not, the image knows it.
pub(crate) fn template_process(lang: &str) -> Option<String> {
    let (_, template) = template(lang)?;
    template.fprocess.filter(|process| !process.is_empty())
}

/// The folder and the settings of the template `lang`, if it is here.
pub(crate) fn template(lang: &str) -> Option<(PathBuf, Template)> {
    let language = lang.split('@').next().unwrap_or(lang);
    if language.is_empty() || language.eq_ignore_ascii_case("dockerfile") || language.contains(['/', '\\']) {
        return None;
    }
    let folder = Path::new("template").join(language);
    let text = fs::read(folder.join("template.yml")).ok()?;
    Some((folder, yaml::read(&text::decode(&text).0).ok()?))
}

fn read_file(name: &str, out: &Out) -> Result<String, Failure> {
    match fs::read(name) {
        Ok(bytes) => Ok(understood(name, &bytes, out)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(Failure::not_found(format!("there is no file {name}")))
        }
        Err(error) => Err(Failure::failed(format!("{name} cannot be read: {error}"))),
    }
}

/// The text of a file, however an editor saved it; what had to be guessed is said.
fn understood(name: &str, bytes: &[u8], out: &Out) -> String {
    let (text, guesses) = yaml::understood(bytes);
    for guess in guesses {
        out.note(format!("{name}: {guess}"));
    }
    text
}
