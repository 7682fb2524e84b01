//! Templates for new functions: the files in `web/examples/`. The first line of each is a comment with its title.
//!
//! Other clients can offer them too, because each includes the `source` of a deployment.

use std::collections::BTreeMap;

use api::{
    MessageId,
    source::{Runtime, Source},
};
use axum::Json;
use serde::Serialize;

/// Builds the runtime, name and code of each example from the file with that name.
macro_rules! examples {
    ($($runtime:ident in $folder:literal, $ending:literal: $($name:literal)+;)+) => {
        &[$($((
            Runtime::$runtime,
            $name,
            include_str!(concat!("../examples/", $folder, "/", $name, $ending)),
        )),+),+]
    };
}

/// All examples, in display order.
const EXAMPLES: &[(Runtime, &str, &str)] = examples! {
    Python in "python", ".py": "hello" "dice" "weather" "page" "counter" "letters" "light";
    JavaScript in "javascript", ".js": "hello" "dice" "weather" "page" "counter" "letters" "light";
    Shell in "shell", ".sh": "hello";
};

/// One example.
#[derive(Serialize)]
pub(crate) struct Example {
    /// The suggested function name.
    name: &'static str,
    /// A short description.
    title: &'static str,
    /// The id of the title: `examples.<name>`.
    title_i18n: MessageId,
    source: Source,
}

/// GET `/ui/examples.json`.
pub(crate) async fn list() -> Json<Vec<Example>> {
    Json(all())
}

fn all() -> Vec<Example> {
    let example = |&(runtime, name, text): &(Runtime, &'static str, &'static str)| Example {
        name,
        title: text
            .lines()
            .next()
            .unwrap_or_default()
            .trim_start_matches(['#', '/', ' ']),
        title_i18n: MessageId {
            id: format!("examples.{name}").into(),
            args: BTreeMap::new(),
        },
        source: Source {
            runtime,
            files: BTreeMap::from([(runtime.handler().to_owned(), text.to_owned())]),
        },
    };
    EXAMPLES.iter().map(example).collect()
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;

    #[test]
    fn every_example_can_be_deployed_and_has_a_title() {
        for example in all() {
            assert_eq!(example.source.check(), Ok(()), "{}", example.name);
            let first = example.title.chars().next();
            assert!(
                first.is_some_and(char::is_uppercase),
                "{}: {}",
                example.name,
                example.title
            );
        }
    }

    #[test]
    fn every_file_is_an_example() {
        let folders = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("examples")).unwrap();
        let files = folders.map(|folder| fs::read_dir(folder.unwrap().path()).unwrap().count());
        assert_eq!(files.sum::<usize>(), EXAMPLES.len());
    }
}
