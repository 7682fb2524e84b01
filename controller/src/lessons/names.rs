//! Validates and compares pupils' names, and converts them for use in URLs. Does no I/O.

use api::{Message, message};
use icu_normalizer::DecomposingNormalizerBorrowed;
use transport::join::normalise_join_key;

/// The maximum length of a first name, in characters.
const MAX_NAME: usize = 30;

/// The maximum length of a pupil's name in a URL. It leaves room for a numeric suffix.
const MAX_ADDRESS: usize = 40;

/// The maximum number of similar names that are suggested.
const MAX_SIMILAR: usize = 5;

/// The minimum name length at which one different letter is treated as a typo.
const MIN_FOR_TYPO: usize = 3;

/// Whether two names are the same apart from case and encoding.
pub(crate) fn is_same(left: &str, right: &str) -> bool {
    folded(left) == folded(right)
}

/// Returns a name in lower case, with its accents as separate characters.
fn folded(name: &str) -> String {
    let name = normalise_join_key(name);
    DecomposingNormalizerBorrowed::new_nfkd()
        .normalize(&name)
        .to_lowercase()
}

/// Returns the `names` that someone who typed `name` may have meant, the closest first.
pub(super) fn similar<'a>(name: &str, names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut found: Vec<_> = names
        .filter_map(|other| Some((distance(name, other)?, other)))
        .collect();
    found.sort_unstable();
    let closest = found.into_iter().take(MAX_SIMILAR);
    closest.map(|(_, name)| name.to_owned()).collect()
}

/// Rates how much two names differ: 0 for alternative spellings, 1 for a typo, 2 for a missing surname, and `None` for
/// unrelated names.
fn distance(left: &str, right: &str) -> Option<usize> {
    let (left_spellings, right_spellings) = (spellings(left), spellings(right));
    let pairs = left_spellings.iter().zip(&right_spellings);
    let edits = pairs.filter_map(|(left, right)| {
        let shorter = left.chars().count().min(right.chars().count());
        let edits = strsim::osa_distance(left, right);
        (shorter > 0 && edits <= usize::from(shorter >= MIN_FOR_TYPO)).then_some(edits)
    });
    let is_first_name = |short: &[String; 2], long: &str| {
        let first = long.split([' ', '-']).next().unwrap_or_default();
        !short[0].is_empty() && spellings(first)[0] == short[0]
    };
    let lacks_surname = is_first_name(&left_spellings, right) || is_first_name(&right_spellings, left);
    edits.min().or(lacks_surname.then_some(2))
}

/// Returns two spellings of a name, using only digits and unaccented letters: `Müller` becomes `muller` and `mueller`.
fn spellings(name: &str) -> [String; 2] {
    let name = folded(name);
    ["", "e"].map(|umlaut| {
        let mut letters = String::new();
        for letter in name.chars() {
            match without_diacritics(letter) {
                Some(plain) => letters.push_str(plain),
                None if letter == '\u{308}' && letters.ends_with(['a', 'o', 'u']) => letters.push_str(umlaut),
                None if letter.is_alphanumeric() => letters.push(letter),
                None => {}
            }
        }
        letters
    })
}

/// Normalises a first name by removing invisible characters and extra spaces.
///
/// # Errors
/// A message for the pupil if the name is empty or too long.
pub(super) fn read_name(typed: &str) -> Result<String, Message> {
    let visible: String = typed.chars().filter(|letter| !is_invisible(*letter)).collect();
    let words: Vec<&str> = visible.split_whitespace().collect();
    let name = words.join(" ");
    // Treat a name as empty if it has only joiners and variation selectors, which merely modify other characters.
    if name
        .chars()
        .all(|letter| matches!(letter, '\u{200d}' | '\u{fe0e}' | '\u{fe0f}'))
    {
        return Err(message!("lessons.name-missing", "type your first name"));
    }
    match name.chars().count() {
        0..=MAX_NAME => Ok(name),
        _ => Err(message!(
            "lessons.name-too-long",
            "the name is longer than {max} characters; use a shorter one",
            max = MAX_NAME
        )),
    }
}

/// Returns whether a character is invisible or changes the text direction, which would affect the text around a name.
fn is_invisible(letter: char) -> bool {
    (letter.is_control() && !letter.is_whitespace())
        || matches!(letter, '\u{ad}' | '\u{200b}'..='\u{200c}' | '\u{200e}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{feff}')
}

/// Converts a name for use in URLs. For example, `Zoë B.` becomes `zoe-b`. A name with no usable letters becomes
/// `pupil`.
pub(super) fn slug(name: &str) -> String {
    let mut address = String::new();
    for letter in name.to_lowercase().chars() {
        match without_diacritics(letter) {
            Some(letters) => address.push_str(letters),
            None if letter.is_ascii_alphanumeric() => address.push(letter),
            // Skip combining diacritical marks and apostrophes.
            None if matches!(letter, '\u{300}'..='\u{36f}' | '\'' | '\u{2019}') => {}
            None if address.is_empty() || address.ends_with('-') => {}
            None => address.push('-'),
        }
    }
    address.truncate(MAX_ADDRESS);
    match address.trim_end_matches('-') {
        "" => "pupil".to_owned(),
        address => address.to_owned(),
    }
}

/// Returns a Latin letter without its diacritics.
fn without_diacritics(letter: char) -> Option<&'static str> {
    Some(match letter {
        'à'..='å' | 'ā' | 'ă' | 'ą' => "a",
        'æ' => "ae",
        'ç' | 'ć' | 'č' => "c",
        'ď' | 'đ' | 'ð' => "d",
        'è'..='ë' | 'ē' | 'ė' | 'ę' | 'ě' => "e",
        'ğ' => "g",
        'ì'..='ï' | 'ī' | 'ı' => "i",
        'ł' => "l",
        'ñ' | 'ń' | 'ň' => "n",
        'ò'..='ö' | 'ø' | 'ō' | 'ő' => "o",
        'œ' => "oe",
        'ř' => "r",
        'ß' => "ss",
        'ś' | 'š' | 'ş' | 'ș' => "s",
        'ť' | 'ţ' | 'ț' => "t",
        'þ' => "th",
        'ù'..='ü' | 'ū' | 'ů' | 'ű' => "u",
        'ý' | 'ÿ' => "y",
        'ź' | 'ż' | 'ž' => "z",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_regardless_of_case_and_encoding() {
        for (one, other) in [("Zoë", "zOe\u{308}"), ("O’Neill", "o'neill"), ("Ａda", "ada")] {
            assert!(is_same(one, other), "{one}");
        }
        assert!(!is_same("Zoë", "Zoe") && !is_same("Ada B", "Ada B."));
    }

    #[test]
    fn similar_names_are_suggested_for_misspelt_names() {
        let class = [
            "Zoë",
            "Ada B.",
            "Jörg Müller",
            "Christopher",
            "Jo",
            "Groß",
            "Nguyễn",
            "🦊",
            "李",
        ];
        for (typed, expected) in [
            ("Zoe", "Zoë"),
            ("Ada B", "Ada B."),
            ("ada", "Ada B."),
            ("Joerg Mueller", "Jörg Müller"),
            ("Jorg Muller", "Jörg Müller"),
            ("Chirstopher", "Christopher"),
            ("Christopher Smith", "Christopher"),
            ("Gross", "Groß"),
            ("Nguyen", "Nguyễn"),
        ] {
            assert_eq!(similar(typed, class.into_iter()), [expected], "{typed}");
        }
        for typed in ["Ben", "Bo", "🐼", "王", "Christine"] {
            assert_eq!(similar(typed, class.into_iter()), [""; 0], "{typed}");
        }
        assert_eq!(similar("Zoe", ["Joe", "Zoë"].into_iter()), ["Zoë", "Joe"]);
    }

    #[test]
    fn names_keep_only_visible_characters() {
        for (typed, name) in [
            ("  Ada \n Lovelace ", "Ada Lovelace"),
            ("\u{202e}Ada\u{200b}", "Ada"),
            ("👩\u{200d}🚀", "👩\u{200d}🚀"),
        ] {
            assert_eq!(read_name(typed).as_deref(), Ok(name));
        }
        for empty in ["", "  ", "\u{200b}", "\u{200d}\u{fe0f}"] {
            assert!(read_name(empty).unwrap_err().contains("first name"), "{empty:?}");
        }
        assert!(read_name(&"ä".repeat(30)).is_ok());
        assert!(read_name(&"a".repeat(31)).unwrap_err().contains("30"));
    }

    #[test]
    fn longest_pupil_name_gives_a_valid_namespace() {
        let address = slug(&"ß".repeat(30));
        assert!(api::FunctionName::new("hello", &format!("{address}-{}", u32::MAX)).is_ok());
    }
}
