//! The Dockerfile rewriter keeps instructions on their lines, leaves nothing that only BuildKit understands, and changes nothing in
//! its own output. An error names a line that exists.

use controller::fuzz::rewrite_dockerfile;

pub(crate) fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let lines = text.lines().count();
    let (rewritten, images) = match rewrite_dockerfile(&text) {
        Ok(rewritten) => rewritten,
        Err(error) => {
            let line = error
                .strip_prefix("Dockerfile, line ")
                .and_then(|rest| rest.split(':').next());
            assert!(
                line.is_none_or(|line| (1..=lines).contains(&line.parse().unwrap())),
                "{error}"
            );
            return;
        }
    };
    // Instructions are added for up to eight platform arguments, and for working directories.
    let has_helper_stage = rewritten.contains("AS bramble-workdir");
    let added = rewritten.lines().count().checked_sub(lines);
    assert!(
        added.is_some_and(|added| added <= 8 || has_helper_stage),
        "{rewritten:?}"
    );
    for instruction in rewritten.lines() {
        let mut words = instruction.split_ascii_whitespace();
        let keyword = words.next().unwrap_or_default().to_ascii_uppercase();
        for flag in words.take_while(|word| word.starts_with("--")) {
            let name = flag.split('=').next().unwrap();
            let needs_buildkit = matches!(
                (&*keyword, name),
                ("RUN", "--mount") | ("COPY" | "ADD", "--link" | "--chmod")
            );
            assert!(!needs_buildkit, "{instruction:?}");
        }
    }

    // The builder must see the instructions and images that the controller has checked.
    let (again, images_again) = rewrite_dockerfile(&rewritten).expect("its own output is refused");
    // A second helper stage would renumber the others again.
    if !has_helper_stage {
        assert_eq!(images_again, images);
        assert_eq!(instructions(&again), instructions(&rewritten));
    }
}

/// Returns the instructions, without the platform argument declarations that each pass adds.
fn instructions(text: &str) -> Vec<&str> {
    let is_declaration = |line: &str| line.starts_with("ARG TARGET") || line.starts_with("ARG BUILD");
    let lines = text.lines().map(str::trim);
    lines
        .filter(|line| !line.is_empty() && !is_declaration(line))
        .collect()
}
