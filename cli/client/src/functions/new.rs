//! `bramble new`: creates a function from one of the embedded templates.

use std::{fs, io, path::Path};

use api::{
    FunctionName,
    functions::templates::{self, EXACT_MAP_MODE, HANDLER_TEMPLATE, OWN_CONVENTIONS, TEMPLATES},
};
use clap::Args;

use super::stack::{Stack, source};
use crate::{
    connection::gateway,
    failure::Failure,
    output::{
        out::Out,
        table::{Column, Table},
    },
};

/// Arguments of `new`.
#[derive(Args, Debug)]
#[command(after_help = "Examples:
  bramble new hello --lang python3-http     writes hello/handler.py and stack.yaml
  bramble up                                deploys it
  bramble new --list")]
pub(crate) struct NewArgs {
    /// Name of the function and its folder
    #[arg(required_unless_present = "list")]
    name: Option<String>,

    /// Template to use, such as python3-http, node or shell
    #[arg(long, value_name = "TEMPLATE", required_unless_present = "list", value_parser = parse_lang)]
    lang: Option<String>,

    /// List the available templates
    #[arg(long)]
    list: bool,
}

fn parse_lang(lang: &str) -> Result<String, String> {
    let names: Vec<&str> = TEMPLATES.iter().map(|template| template.name).collect();
    match templates::nearest(lang) {
        Some(_) => {
            let successor = templates::outdated_notice(lang).and(templates::conventions_of(lang));
            Ok(successor.unwrap_or(lang).to_owned())
        }
        None => Err(format!("use one of these templates: {}", names.join(", "))),
    }
}

/// Writes the files of a new function into this folder, and adds it to the stack file.
pub(crate) fn create(args: &NewArgs, out: &Out) -> Result<(), Failure> {
    let lang = args.lang.as_deref().unwrap_or_default();
    let (Some(name), Some(template), false) = (&args.name, templates::nearest(lang), args.list) else {
        return list(out);
    };
    FunctionName::new(name, "").map_err(|error| Failure::usage(error.to_string()))?;
    let folder = Path::new(name);
    if folder.exists() {
        return Err(Failure::failed(format!(
            "{name} already exists: choose another name"
        )));
    }
    let stack_file = source::find_default().unwrap_or("stack.yaml");
    let io_failure = |path: &Path, error: io::Error| Failure::failed(format!("{}: {error}", path.display()));
    let existing = match fs::read_to_string(stack_file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        read => Some(read.map_err(|error| io_failure(Path::new(stack_file), error))?),
    };
    let stack = with_function(existing.as_deref(), name, lang)
        .map_err(|reason| Failure::failed(format!("{stack_file}: {reason}")))?;
    let mut files = Vec::new();
    for (path, text) in template.files {
        if let Some(path) = path.strip_prefix("function/") {
            let path = folder.join(path);
            fs::create_dir_all(folder)
                .and_then(|()| fs::write(&path, text))
                .map_err(|error| io_failure(&path, error))?;
            files.push(path.display().to_string());
        }
    }
    fs::write(stack_file, stack).map_err(|error| io_failure(Path::new(stack_file), error))?;
    out.line(format!(
        "Created {} and added {name} to {stack_file}.",
        files.join(", ")
    ))?;
    out.line("Run `bramble up` to deploy it.")
}

fn list(out: &Out) -> Result<(), Failure> {
    let mut table = Table::new([
        Column::new("TEMPLATE"),
        Column::new("LANGUAGE"),
        Column::new("DESCRIPTION").flexible(),
    ]);
    for template in &TEMPLATES {
        table.row([
            template.name.into(),
            template.language.into(),
            template.description.into(),
        ]);
    }
    out.table(&table)
}

/// Appends a function to the text of a stack file, or to a new stack file if `existing` is `None`.
///
/// # Errors
/// If the file is invalid, already contains the function, or does not end with the list of functions.
fn with_function(existing: Option<&str>, name: &str, lang: &str) -> Result<String, String> {
    let functions = |text: &str| Stack::parse(text, None).map(Stack::functions);
    let mut function =
        format!("  {name}:\n    lang: {lang}\n    handler: ./{name}\n    image: {name}:latest\n");
    if templates::nearest(lang).is_some_and(|template| template.runtime.is_some()) {
        function.push_str("    environment:\n");
        for (variable, value) in [(HANDLER_TEMPLATE, OWN_CONVENTIONS), EXACT_MAP_MODE] {
            function.extend(["      ", variable, ": ", value, "\n"]);
        }
    }
    let Some(existing) = existing else {
        let gateway = gateway::LOCAL;
        return Ok(format!(
            "version: 1.0\nprovider:\n  name: openfaas\n  gateway: {gateway}\nfunctions:\n{function}"
        ));
    };
    if functions(existing)?.contains_key(name) {
        return Err(format!("function {name} already exists: choose another name"));
    }
    let updated = format!("{}\n{function}", existing.trim_end());
    match functions(&updated) {
        Ok(functions) if functions.contains_key(name) => Ok(updated),
        _ => Err(format!(
            "the list of functions is not at the end of the file, so add these lines to it yourself:\n\
             {function}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_function_creates_or_extends_the_stack_file() {
        let first = with_function(None, "hello", "python3-http").unwrap();
        assert_eq!(
            first,
            "version: 1.0\nprovider:\n  name: openfaas\n  gateway: http://127.0.0.1:8080\nfunctions:\n  hello:\n    \
             lang: python3-http\n    handler: ./hello\n    image: hello:latest\n    environment:\n      \
             handler_template: bramble\n      map_mode: exact\n"
        );
        let second = with_function(Some(&first), "dice", "node").unwrap();
        let functions = Stack::parse(&second, None).unwrap().functions();
        assert_eq!(functions["dice"].handler.as_deref(), Some("./dice"));
        assert_eq!(functions["hello"].lang.as_deref(), Some("python3-http"));
    }

    #[test]
    fn error_suggests_a_fix_if_the_stack_file_cannot_be_extended() {
        let stack = "provider:\n  name: openfaas\nfunctions:\n  a:\n    image: x\n";
        let duplicate = with_function(Some(stack), "a", "node").unwrap_err();
        assert!(duplicate.contains("function a already exists"), "{duplicate}");
        let with_trailing_section = format!("{stack}configuration:\n  templates: []\n");
        let error = with_function(Some(&with_trailing_section), "b", "node").unwrap_err();
        assert!(
            error.contains("add these lines") && error.contains("handler: ./b"),
            "{error}"
        );
        assert!(with_function(Some("functions: ["), "b", "node").is_err());
    }
}
