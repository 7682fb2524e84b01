//! Suggests the intended name for a mistyped one.

/// Returns the entry of `names` that the user most likely meant, treating `typed` as a typo or a prefix.
pub fn nearest<'a>(typed: &str, names: &'a [String]) -> Option<&'a str> {
    let allowed = (typed.chars().count() / 3).clamp(1, 3);
    let by_distance = names
        .iter()
        .map(|name| (strsim::damerau_levenshtein(typed, name), name))
        .filter(|(distance, _)| *distance <= allowed)
        .min();
    by_distance
        .map(|(_, name)| name)
        .or_else(|| {
            names
                .iter()
                .find(|name| typed.len() >= 2 && name.starts_with(typed))
        })
        .map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_typos_and_prefixes_get_suggestions() {
        let names = ["env", "figlet", "word-count", "primes"].map(str::to_owned);
        let rows = [
            ("evn", Some("env")),
            ("figlte", Some("figlet")),
            ("figltt", Some("figlet")),
            ("word", Some("word-count")),
            ("primse", Some("primes")),
            ("qr", None),
            ("x", None),
        ];
        for (typed, expected) in rows {
            assert_eq!(nearest(typed, &names), expected, "{typed}");
        }
    }
}
