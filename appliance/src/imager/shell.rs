//! Parses the part of shell syntax that Imager's scripts use.

/// Splits a line into shell words. Returns `None` if a quote is not closed.
pub(super) fn words(line: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut letters = line.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            letter if letter.is_whitespace() => words.extend(word.take()),
            '\'' => {
                let word = word.get_or_insert_default();
                loop {
                    match letters.next()? {
                        '\'' => break,
                        // Imager 1.x escapes an apostrophe inside single quotes as `\'`, although that is not valid
                        // shell syntax.
                        '\\' if letters.peek() == Some(&'\'') && is_within(letters.clone()) => {
                            letters.next();
                            word.push('\'');
                        }
                        letter => word.push(letter),
                    }
                }
            }
            '"' => {
                let word = word.get_or_insert_default();
                loop {
                    match letters.next()? {
                        '"' => break,
                        '\\' if matches!(letters.peek(), Some('"' | '\\' | '$' | '`')) => {
                            word.extend(letters.next());
                        }
                        letter => word.push(letter),
                    }
                }
            }
            '\\' => word.get_or_insert_default().extend(letters.next()),
            letter => word.get_or_insert_default().push(letter),
        }
    }
    words.extend(word);
    Some(words)
}

/// Returns whether the upcoming quote is followed by more of the same word, rather than by whitespace or another quote.
fn is_within(mut letters: impl Iterator<Item = char>) -> bool {
    letters
        .nth(1)
        .is_some_and(|letter| !letter.is_whitespace() && !matches!(letter, '"' | '\''))
}

/// Returns the lines of the here-document (`cat >name <<'EOF'`) that `text` writes to the file `name`.
pub(super) fn written_to<'a>(text: &'a str, name: &str) -> Option<Vec<&'a str>> {
    let mut lines = text.lines();
    loop {
        let line = lines.next()?;
        let Some((target, mark)) = line.split_once("<<") else {
            continue;
        };
        if target.contains(name) {
            let mark = mark.trim_matches(['\'', '"', ' ']);
            let written: Vec<&str> = lines.by_ref().take_while(|line| *line != mark).collect();
            // `take_while` consumes the delimiter, so check separately that there was one.
            return text.lines().any(|line| line == mark).then_some(written);
        }
    }
}
