//! Masks the values of a function's secrets in its errors and logs.
//!
//! Only whole values, whole lines of values and fixed blocks of long values are matched. If any part of a value
//! matched, someone who can make a function log their input could guess the value one character at a time.

use std::{borrow::Cow, collections::BTreeMap, fmt, sync::Arc};

use api::{FunctionName, Message, text::hex};
use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};
use http1::{Headers, name::CONTENT_LENGTH};
use parking_lot::RwLock;

use crate::headers::{FAILED, FUNCTION_ERROR_I18N};

/// The text that replaces a secret.
pub const MASKED: &str = "***";

/// A shorter value is not masked, because it occurs in ordinary text, whose gaps would reveal it.
const MIN_BYTES: usize = 4;

/// A value of at least two blocks is also found block by block, because errors often quote only its start.
const BLOCK_BYTES: usize = 32;

/// A larger value is not looked for in base64 or hexadecimal, which would take seven times its memory.
const MAX_ENCODED_BYTES: usize = 4 << 10;

/// The masks of the functions that have had secrets on this node. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Masks(Arc<RwLock<BTreeMap<FunctionName, Arc<Mask>>>>);

impl Masks {
    /// Returns the mask of `function`, if it has had secrets.
    pub fn get(&self, function: &FunctionName) -> Option<Arc<Mask>> {
        self.0.read().get(function).cloned()
    }

    /// Sets or removes the mask of `function`.
    pub fn set(&self, function: &FunctionName, mask: Option<Mask>) {
        match mask {
            Some(mask) => self.0.write().insert(function.clone(), Arc::new(mask)),
            None => self.0.write().remove(function),
        };
    }

    /// Returns the functions that have a mask.
    pub fn functions(&self) -> Vec<FunctionName> {
        self.0.read().keys().cloned().collect()
    }
}

/// Finds the values of secrets in their common spellings.
pub struct Mask {
    /// The folded texts to look for, sorted.
    patterns: Vec<Box<[u8]>>,
}

impl fmt::Debug for Mask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Mask(…)")
    }
}

impl Mask {
    /// Creates a mask for these values.
    pub fn new(values: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Self {
        let mut patterns = Vec::new();
        let mut add = |text: &[u8]| {
            let folded = |text: &[u8]| text.iter().copied().map(fold).collect::<Box<[u8]>>();
            if text.len() >= 2 * BLOCK_BYTES {
                patterns.extend(
                    text.as_chunks::<BLOCK_BYTES>()
                        .0
                        .iter()
                        .map(|block| folded(block)),
                );
                patterns.push(folded(&text[text.len() - BLOCK_BYTES..]));
            } else if text.len() >= MIN_BYTES {
                patterns.push(folded(text));
            }
        };
        for value in values {
            let (stored, value) = (value.as_ref(), value.as_ref().trim_ascii());
            // A log holds a value with line breaks as separate lines.
            for line in value.split(|byte| *byte == b'\n') {
                add(line.trim_ascii());
            }
            if (MIN_BYTES..=MAX_ENCODED_BYTES).contains(&value.len()) {
                add(value);
                add(hex(value).as_bytes());
                add(STANDARD_NO_PAD.encode(stored).as_bytes());
                add(STANDARD_NO_PAD.encode(value).as_bytes());
                // In a longer text, such as `user:password`, the value can start anywhere in a group of three bytes.
                for skipped in 0..3 {
                    let groups = value[skipped..].as_chunks::<3>().0;
                    if groups.len() > 1 {
                        add(STANDARD_NO_PAD.encode(groups.as_flattened()).as_bytes());
                    }
                }
            }
        }
        patterns.sort_unstable();
        patterns.dedup();
        Self { patterns }
    }

    /// Returns `text` with each secret replaced by [`MASKED`].
    pub fn apply<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let mut is_secret = vec![false; text.len()];
        self.mark(text.as_bytes(), |_| None, &mut is_secret);
        let escapes: [(char, Unescape); 3] = [('%', percent), ('\\', backslash), ('&', entity)];
        for (_, unescape) in escapes.into_iter().filter(|(start, _)| text.contains(*start)) {
            self.mark(text.as_bytes(), unescape, &mut is_secret);
        }
        if !is_secret.contains(&true) {
            return Cow::Borrowed(text);
        }
        let (mut masked, mut was_secret) = (String::new(), false);
        for (at, letter) in text.char_indices() {
            if !is_secret[at] {
                masked.push(letter);
            } else if !was_secret {
                masked.push_str(MASKED);
            }
            was_secret = is_secret[at];
        }
        Cow::Owned(masked)
    }

    /// Masks a message that may quote a function's output. The word after an ellipsis is masked too, because it may be
    /// the rest of a secret. A message that changes loses its id, whose arguments have the same content.
    pub fn message(&self, message: Message) -> Message {
        let masked = self.apply(message.as_str());
        let masked = match masked.split_once('…').filter(|(_, rest)| !rest.is_empty()) {
            Some((before, rest)) => {
                let rest = rest.trim_start_matches(|letter| letter != ' ');
                format!("{before}…{MASKED}{rest}")
            }
            None => masked.into_owned(),
        };
        if masked == message.as_str() {
            message
        } else {
            Message::from_parts(masked, None)
        }
    }

    /// Masks a failed call's response, and returns its new body.
    pub(crate) fn error(&self, headers: &mut Headers, body: &[u8]) -> String {
        let body = String::from_utf8_lossy(body);
        let masked = self.apply(&body);
        let id = String::from_utf8_lossy(headers.get(FUNCTION_ERROR_I18N).unwrap_or_default());
        if masked != body || self.apply(&id) != id {
            headers.remove(&[FUNCTION_ERROR_I18N]);
            headers.insert(FAILED, "true");
        }
        headers.remove(&[CONTENT_LENGTH]);
        masked.into_owned()
    }

    /// Marks the bytes of `text` that spell a secret once `unescape` has been applied.
    fn mark(&self, text: &[u8], unescape: Unescape, is_secret: &mut [bool]) {
        // Each plain byte, and the offset in `text` at which its spelling starts.
        let (mut plain, mut starts, mut at) = (Vec::new(), Vec::new(), 0);
        while let Some(byte) = text.get(at) {
            let (length, unit) = unescape(&text[at..]).unwrap_or((1, Unit::Byte(*byte)));
            match unit {
                Unit::Byte(byte) => plain.push(fold(byte)),
                Unit::Letter(letter) => plain.extend(letter.encode_utf8(&mut [0; 4]).bytes().map(fold)),
            }
            starts.resize(plain.len(), at);
            at += length;
        }
        starts.push(text.len());
        for at in 0..plain.len() {
            let length = self.longest_match(&plain[at..]);
            is_secret[starts[at]..starts[at + length]].fill(true);
        }
    }

    /// Returns the length of the longest pattern that `text` starts with, or 0.
    fn longest_match(&self, mut text: &[u8]) -> usize {
        loop {
            let before = self.patterns.partition_point(|pattern| **pattern <= *text);
            let Some(pattern) = self.patterns[..before].last() else {
                return 0;
            };
            let common = pattern.iter().zip(text).take_while(|(a, b)| a == b).count();
            if common == pattern.len() {
                return common;
            }
            if common < MIN_BYTES {
                return 0;
            }
            text = &text[..common];
        }
    }
}

/// Ignores case, the two alphabets of base64, and the `+` that stands for a space in a query.
fn fold(byte: u8) -> u8 {
    match byte {
        b'+' | b'-' => b' ',
        b'_' => b'/',
        _ => byte.to_ascii_lowercase(),
    }
}

/// What an escape sequence stands for.
enum Unit {
    Byte(u8),
    Letter(char),
}

/// Returns the length and meaning of the escape sequence at the start of a text, if there is one.
type Unescape = fn(&[u8]) -> Option<(usize, Unit)>;

fn hex_number(digits: &[u8]) -> Option<u16> {
    u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}

fn hex_byte(digits: &[u8]) -> Option<Unit> {
    Some(Unit::Byte(hex_number(digits)?.try_into().ok()?))
}

/// Reads an escape sequence of a URL.
fn percent(text: &[u8]) -> Option<(usize, Unit)> {
    Some((3, hex_byte(text.strip_prefix(b"%")?.get(..2)?)?))
}

/// Reads an escape sequence of JSON, or of a string literal in Python or JavaScript.
fn backslash(text: &[u8]) -> Option<(usize, Unit)> {
    Some(match text.strip_prefix(b"\\")?.first()? {
        b'x' => (4, hex_byte(text.get(2..4)?)?),
        b'u' => {
            let escapes = text.as_chunks::<6>().0.iter();
            let units = escapes.map_while(|escape| hex_number(escape.strip_prefix(b"\\u")?));
            let letter = char::decode_utf16(units).next()?.ok()?;
            (6 * letter.len_utf16(), Unit::Letter(letter))
        }
        b'n' => (2, Unit::Byte(b'\n')),
        b'r' => (2, Unit::Byte(b'\r')),
        b't' => (2, Unit::Byte(b'\t')),
        other => (2, Unit::Byte(*other)),
    })
}

/// Reads one of the entities with which HTML is escaped.
fn entity(text: &[u8]) -> Option<(usize, Unit)> {
    let entities = [
        ("&amp;", b'&'),
        ("&lt;", b'<'),
        ("&gt;", b'>'),
        ("&quot;", b'"'),
        ("&#34;", b'"'),
        ("&#39;", b'\''),
        ("&#x27;", b'\''),
    ];
    let (name, byte) = (entities.into_iter()).find(|(name, _)| text.starts_with(name.as_bytes()))?;
    Some((name.len(), Unit::Byte(byte)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALUE: &str = "pä ss/w+\"&🍓";

    #[test]
    fn secret_is_masked_in_its_common_spellings() {
        let mask = Mask::new([format!("{VALUE}\n")]);
        for spelling in [
            VALUE,
            "p%C3%A4+ss%2Fw%2B%22%26%F0%9F%8D%93",
            "p%c3%a4%20ss/w%2b%22%26%f0%9f%8d%93",
            r#"p\u00e4 ss\/w+\"&\ud83c\udf53"#,
            r#"p\xc3\xa4 ss/w+"&\xf0\x9f\x8d\x93"#,
            "pä ss/w+&quot;&amp;🍓",
            &hex(VALUE.as_bytes()).to_uppercase(),
            &STANDARD_NO_PAD.encode(VALUE),
            &STANDARD_NO_PAD.encode(format!("{VALUE}\n")),
        ] {
            assert_eq!(mask.apply(&format!("key={spelling}, 5%")), "key=***, 5%");
        }
        for user in ["a:", "ab:", "abc:"] {
            let basic = STANDARD_NO_PAD.encode(format!("{user}{VALUE}"));
            assert!(mask.apply(&basic).len() <= 15, "{}", mask.apply(&basic));
        }
    }

    #[test]
    fn lines_and_the_start_of_a_long_secret_are_masked() {
        let long: String = (100..200).map(|number| number.to_string()).collect();
        let mask = Mask::new(["user=ada\r\npassword=hunter2\r\n", &long]);
        assert_eq!(mask.apply("read password=hunter2"), "read ***");
        assert_eq!(mask.apply(&format!("<{long}>")), "<***>");
        assert_eq!(mask.apply(&long[..192]), "***");
    }

    #[test]
    fn partial_guess_and_very_short_value_are_not_masked() {
        let mask = Mask::new(["token-0123456789-abcdef", "token", "no", ""]);
        assert_eq!(mask.apply("no 0123456789-abcdef"), "no 0123456789-abcdef");
        assert_eq!(mask.apply("token-0123456789-abcdex"), "***-0123456789-abcdex");
    }

    #[test]
    fn masked_message_loses_its_id_and_the_word_after_a_cut() {
        let mask = Mask::new(["hunter2"]);
        let quote = |output: &str| mask.message(api::message!("example.output", "output: {output}", output));
        assert!(quote("fine").id().is_some());
        for (output, expected) in [
            ("hunter2 is bad", "output: *** is bad"),
            ("…ter2 is bad", "output: …*** is bad"),
        ] {
            assert_eq!((quote(output).as_str(), quote(output).id()), (expected, None));
        }
    }
}
