//! Fuzzes the Compose parser. A file must either be rejected with a reason, or produce a model with safe names and
//! paths. Input after a zero byte is the `.env` file.

use api::apps::{File, Project};

pub(crate) fn run(input: &[u8]) {
    let mut parts = input.splitn(2, |byte| *byte == 0);
    let mut project = Project {
        compose: String::from_utf8_lossy(parts.next().unwrap()).into_owned(),
        ..Project::default()
    };
    if let Some(content) = parts.next() {
        let file = File {
            content: content.to_vec(),
            ..File::default()
        };
        project.files.insert(".env".to_owned(), file);
    }
    compose::fuzz::is_accepted(&project);
}
