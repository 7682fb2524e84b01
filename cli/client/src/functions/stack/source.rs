//! Reads a stack file from disk or from a URL, and substitutes this process's environment variables in it.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use api::{
    encoding::yaml,
    functions::stack::{EnvironmentFile, Stack, StringMap, Template, unused_keys},
    text,
};

use crate::{connection::connect::download, failure::Failure, output::out::Out};

/// The default names of a stack file.
pub(crate) const NAMES: [&str; 2] = ["stack.yaml", "stack.yml"];

/// Returns the first default stack file name that exists in the current folder.
pub(crate) fn find_default() -> Option<&'static str> {
    NAMES.into_iter().find(|name| Path::new(name).exists())
}

/// Reads the stack file at `location` (a path or a URL), or the default file in the current folder. Returns `None` if
/// no location is given and there is no default file.
///
/// # Errors
/// [`Failure`] that names the file and line.
pub(crate) async fn read(
    location: Option<&str>,
    envsubst: bool,
    out: &Out,
) -> Result<Option<Stack>, Failure> {
    let Some(name) = location.or(find_default()) else {
        return Ok(None);
    };
    let text = if name.starts_with("http://") || name.starts_with("https://") {
        decode_file(name, &download(name).await?, out)
    } else {
        read_file(name, out)?
    };
    for error in unused_keys(&text) {
        out.note(format!("{name}: {error}"));
    }
    let environment = |name: &str| std::env::var(name).unwrap_or_default();
    let environment: Option<&dyn Fn(&str) -> String> = if envsubst { Some(&environment) } else { None };
    Stack::parse(&text, environment).map(Some).map_err(|reason| {
        let hint = match Stack::parse(&text, None) {
            Err(same) if same == reason => "",
            _ => ", or use --envsubst=false",
        };
        Failure::usage(format!("{name}: {reason}{hint}"))
    })
}

/// Reads the environment variables in `files`. Later files take precedence.
///
/// # Errors
/// [`Failure`] that names the file and line.
pub(crate) fn environment(files: &[String], out: &Out) -> Result<StringMap, Failure> {
    let mut all = StringMap::new();
    for name in files {
        let file: EnvironmentFile =
            yaml::read(&read_file(name, out)?).map_err(|why| Failure::usage(format!("{name}: {why}")))?;
        all.extend(file.environment.unwrap_or_default());
    }
    Ok(all)
}

/// Returns the `fprocess` command of the template `lang`, if that template exists under `./template`. Otherwise, the
/// image supplies the command.
pub(crate) fn template_process(lang: &str) -> Option<String> {
    let (_, template) = template(lang)?;
    template.fprocess.filter(|process| !process.is_empty())
}

/// Returns the folder and settings of the template `lang`, if it exists under `./template`.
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
        Ok(bytes) => Ok(decode_file(name, &bytes, out)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(Failure::not_found(format!("file {name} does not exist")))
        }
        Err(error) => Err(Failure::failed(format!("cannot read {name}: {error}"))),
    }
}

/// Decodes a file in whatever encoding an editor used, and prints a note for anything that had to be guessed.
fn decode_file(name: &str, bytes: &[u8], out: &Out) -> String {
    let (text, guesses) = yaml::decode_leniently(bytes);
    for guess in guesses {
        out.note(format!("{name}: {guess}"));
    }
    text
}
