//! Guesses from a script's text whether it needs a writable copy of the function's files. This has to be decided in
//! advance, because a shell's writes cannot be intercepted.

/// Commands that write files, or that run code which is not in the script.
const WRITERS: &str = ". chmod cp dd eval ln mkdir mv rm rmdir sh tee touch";

/// Returns whether the script may write to its folder, erring towards `true`.
pub(super) fn may_write(script: &str) -> bool {
    let code = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    let mut words =
        code.flat_map(|line| line.split(|letter: char| letter.is_whitespace() || ";|&()`".contains(letter)));
    let is_writer = |word: &str| {
        WRITERS
            .split(' ')
            .any(|name| Some(name) == word.rsplit('/').next())
    };
    words.any(|word| is_writer(word) || word.ends_with(".sh")) || redirects_to_folder(script)
}

fn redirects_to_folder(script: &str) -> bool {
    // A stack with the closing character of each quote, comment or substitution that is currently open.
    let mut open = Vec::new();
    let mut letters = script.char_indices();
    while let Some((at, letter)) = letters.next() {
        let (before, after) = (&script[..at], &script[at + letter.len_utf8()..]);
        match (open.last(), letter) {
            (Some(closing), _) if *closing == letter => _ = open.pop(),
            (Some('\'' | '\n'), _) => {}
            (_, '\\') => _ = letters.next(),
            (_, '`') => open.push('`'),
            (inside, '(') if inside != Some(&'"') || before.ends_with('$') => open.push(')'),
            (Some('"'), _) => {}
            (_, '"' | '\'') => open.push(letter),
            (_, '#') if at == 0 || before.ends_with(char::is_whitespace) => open.push('\n'),
            // Quotes in a here-document need not be balanced, so stop tracking them and treat every later `>` as a
            // possible redirection.
            (_, '<') if after.starts_with('<') => return after.split('>').skip(1).any(is_relative),
            (_, '>') if is_relative(after) => return true,
            _ => {}
        }
    }
    false
}

/// Returns whether the text after a `>` may start with a relative path.
fn is_relative(target: &str) -> bool {
    let target = target.trim_start_matches([' ', '\t', '"', '\'', '|']);
    target.starts_with(|first| !"/&<>\n".contains(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_detected_from_commands_and_relative_redirections() {
        for script in [
            "echo a>b",
            "# it's a log\necho $# >> \"$log\"",
            "echo \"$(cat \"a\" > b)\"",
            "cat <<END\nit's\nEND\necho > b",
            "date |/bin/tee b",
            ". ./library",
        ] {
            assert!(may_write(script), "{script}");
        }
        for script in [
            "cat a 2>/dev/null >&2",
            "echo \"<b>ü</b>\" '<i>a</i>' \\> b # > c",
            "echo a >> \"/tmp/log\"",
            "#!/bin/sh\n# handler.sh\ncat a",
        ] {
            assert!(!may_write(script), "{script}");
        }
    }
}
