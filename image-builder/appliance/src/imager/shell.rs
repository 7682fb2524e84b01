//! Parses the part of shell syntax that Imager's scripts use.

/// Splits a line into shell words. Returns `None` if a quote is not closed.
pub(super) fn words(line: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut chars = line.chars().peekable();
    while let Some(character) = chars.next() {
        match character {
            character if character.is_whitespace() => words.extend(word.take()),
            '\'' => {
                let word = word.get_or_insert_default();
                loop {
                    match chars.next()? {
                        '\'' => break,
                        // Imager 1.x escapes an apostrophe inside single quotes as `\'`, although that is not valid
                        // shell syntax.
                        '\\' if chars.peek() == Some(&'\'') && word_continues(chars.clone()) => {
                            chars.next();
                            word.push('\'');
                        }
                        character => word.push(character),
                    }
                }
            }
            '"' => {
                let word = word.get_or_insert_default();
                loop {
                    match chars.next()? {
                        '"' => break,
                        '\\' if matches!(chars.peek(), Some('"' | '\\' | '$' | '`')) => {
                            word.extend(chars.next());
                        }
                        character => word.push(character),
                    }
                }
            }
            '\\' => word.get_or_insert_default().extend(chars.next()),
            character => word.get_or_insert_default().push(character),
        }
    }
    words.extend(word);
    Some(words)
}

/// Returns whether the upcoming quote is followed by more of the same word, rather than by whitespace or another quote.
fn word_continues(mut chars: impl Iterator<Item = char>) -> bool {
    chars
        .nth(1)
        .is_some_and(|character| !character.is_whitespace() && !matches!(character, '"' | '\''))
}

/// Returns the lines of the here-document (`cat >name <<'EOF'`) that `text` writes to the file `name`.
pub(super) fn heredoc<'a>(text: &'a str, name: &str) -> Option<Vec<&'a str>> {
    let mut lines = text.lines();
    loop {
        let line = lines.next()?;
        let Some((target, delimiter)) = line.split_once("<<") else {
            continue;
        };
        if target.contains(name) {
            let delimiter = delimiter.trim_matches(['\'', '"', ' ']);
            let body: Vec<&str> = lines.by_ref().take_while(|line| *line != delimiter).collect();
            // `take_while` consumes the delimiter, so check separately that there was one.
            return text.lines().any(|line| line == delimiter).then_some(body);
        }
    }
}
