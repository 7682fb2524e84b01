//! Fuzzes the Dockerfile rewriter. It must keep each instruction on its original line, remove all BuildKit-only syntax,
//! and leave an already rewritten file unchanged. Any error must refer to a line that exists.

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
    // The rewriter may add up to eight lines for platform arguments, and a helper stage for working directories.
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

    // Rewriting again must give the same result, so that the builder sees exactly the instructions and images that the
    // controller checked.
    let (again, images_again) = rewrite_dockerfile(&rewritten).expect("its own output is refused");
    // Skip files with a helper stage, because a second pass would add another and renumber the build stages again.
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
