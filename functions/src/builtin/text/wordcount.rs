//! `wordcount`: counts a text's lines, words and characters, and lists its most frequent words.

use std::collections::HashMap;

use icu_normalizer::ComposingNormalizerBorrowed;

use crate::builtin::call::{Call, CallResponse, Reply};

/// A typical reading speed.
const WORDS_PER_MINUTE: usize = 200;

pub(crate) fn handle(call: &Call) -> Reply {
    // Normalise the text, because macOS may encode `ä` as the letter `a` plus a combining mark.
    let text = ComposingNormalizerBorrowed::new_nfc().normalize(call.text("some text")?);
    let top = call.number("top", 0..=100, 5)?;
    let words: Vec<String> = text
        .split(|c: char| !c.is_alphanumeric() && c != '\'' && c != '’')
        .filter(|word| word.chars().any(char::is_alphanumeric))
        .map(str::to_lowercase)
        .collect();
    let mut counts: HashMap<&str, usize> = HashMap::new();
    for word in &words {
        *counts.entry(word).or_default() += 1;
    }
    let mut ranking: Vec<_> = counts.iter().map(|(word, count)| (*count, *word)).collect();
    ranking.sort_by(|a, b| b.0.cmp(&a.0).then(a.1.cmp(b.1)));

    let mut report = format!(
        "lines       {}\nwords       {}\ndifferent   {}\ncharacters  {}\nreading     {}\n",
        text.lines().count(),
        words.len(),
        ranking.len(),
        text.chars().count(),
        match words.len().div_ceil(WORDS_PER_MINUTE) {
            0 | 1 => "under a minute".to_owned(),
            minutes => format!("{minutes} minutes"),
        },
    );
    for (count, word) in ranking.iter().take(top) {
        report += &format!("{count:>6}  {word}\n");
    }
    Ok(CallResponse::text(report))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn word_count_ignores_punctuation_and_case() {
        let report = handle(&Call::post("Don't -- don't, \"Äh\" äh äh!\n".as_bytes(), "top=2")).unwrap();
        let text = String::from_utf8(report.body).unwrap();
        assert!(text.contains("words       5\ndifferent   2\n"), "{text}");
        assert!(text.ends_with("     3  äh\n     2  don't\n"), "{text}");
        let report = handle(&Call::post("A\u{308}h äh!".as_bytes(), "")).unwrap();
        let text = String::from_utf8(report.body).unwrap();
        assert!(
            text.contains("characters  6\n") && text.ends_with("     2  äh\n"),
            "{text}"
        );
    }
}
