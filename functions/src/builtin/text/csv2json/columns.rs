//! Detects whether each column of a table holds text or numbers, and which decimal mark it uses. Does no I/O.
//!
//! `1,75` and `1.234,50` use a decimal comma, while `1.5` and `1,234.50` use a point. `1.234` could be either, so the
//! table's other numbers decide.

use std::net::Ipv4Addr;

use csv::StringRecord;

/// A decimal mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decimal {
    Point,
    Comma,
}

/// The kind of a column's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Nothing,
    Texts,
    Numbers(Decimal),
}

/// A number that can be read in two ways.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Ambiguous {
    /// The index of the number's row.
    pub(super) row: usize,
    pub(super) number: String,
}

/// A summary of the values in one column.
#[derive(Default)]
struct Clues {
    has_texts: bool,
    has_numbers: bool,
    /// Whether any number is valid only with a decimal point (index 0) or only with a decimal comma (index 1).
    only: [bool; 2],
    either: Option<Ambiguous>,
}

/// Returns the kind of each column. `requested` is the decimal mark that the caller chose, and `fallback` applies if no
/// number reveals the mark.
pub(super) fn kinds(
    rows: &[StringRecord],
    columns: usize,
    told: Option<Decimal>,
    usual: Option<Decimal>,
) -> Result<Vec<Kind>, Ambiguous> {
    let clues: Vec<Clues> = (0..columns).map(|column| clues(rows, column)).collect();
    let numbers = || clues.iter().filter(|clues| !clues.has_texts);
    let in_table = match [0, 1].map(|which| numbers().any(|clues| clues.only[which])) {
        [true, false] => Some(Decimal::Point),
        [false, true] => Some(Decimal::Comma),
        [false, false] => usual,
        [true, true] => None,
    };
    let kind = |clues: Clues| {
        let decimal = match (clues.only, told) {
            _ if clues.has_texts => return Ok(Kind::Texts),
            _ if !clues.has_numbers => return Ok(Kind::Nothing),
            ([true, true], _) | ([true, _], Some(Decimal::Comma)) | ([_, true], Some(Decimal::Point)) => {
                return Ok(Kind::Texts);
            }
            (_, Some(told)) => told,
            ([true, false], None) => Decimal::Point,
            ([false, true], None) => Decimal::Comma,
            ([false, false], None) => match (in_table, clues.either) {
                (Some(decimal), _) => decimal,
                (None, None) => Decimal::Point,
                (None, Some(ambiguous)) => return Err(ambiguous),
            },
        };
        Ok(Kind::Numbers(decimal))
    };
    clues.into_iter().map(kind).collect()
}

fn clues(rows: &[StringRecord], column: usize) -> Clues {
    let mut clues = Clues::default();
    for (place, row) in rows.iter().enumerate() {
        let text = row.get(column).unwrap_or_default();
        match (number(text, Decimal::Point), number(text, Decimal::Comma)) {
            _ if text.is_empty() => continue,
            (None, None) => clues.has_texts = true,
            (Some(_), None) => clues.only[0] = true,
            (None, Some(_)) => clues.only[1] = true,
            (Some(one), Some(other)) if one != other => {
                clues.either.get_or_insert_with(|| Ambiguous {
                    row: place,
                    number: text.to_owned(),
                });
            }
            (Some(_), Some(_)) => {}
        }
        clues.has_numbers = true;
    }
    clues
}

/// Converts `text` to a JSON number, if it is valid with this decimal mark. Works on the digits as text, so that long
/// numbers lose no precision. A value with a redundant leading zero, such as a postcode, is not a number.
pub(super) fn number(text: &str, decimal: Decimal) -> Option<String> {
    let (point, group) = match decimal {
        Decimal::Point => ('.', ','),
        Decimal::Comma => (',', '.'),
    };
    let (whole, decimals) = match text.split_once(point) {
        Some((whole, decimals)) => (whole, Some(decimals)),
        None => (text, None),
    };
    // Thousands are separated by narrow spaces in France, and by apostrophes in Switzerland.
    let mut groups = whole.split([group, '\u{a0}', '\u{202f}', '\'', '’']);
    let first = groups.next()?;
    let mut number = first.to_owned();
    for group in groups {
        let follows = (1..=3).contains(&first.trim_start_matches('-').len());
        if !follows || group.len() != 3 || !group.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        number += group;
    }
    if let Some(decimals) = decimals {
        number = format!("{number}.{decimals}");
    }
    let is_number = serde_json::from_str::<serde_json::Number>(&number).is_ok();
    (is_number && text.parse::<Ipv4Addr>().is_err()).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_parsed_with_either_decimal_mark() {
        for (text, point, comma) in [
            ("1024", Some("1024"), Some("1024")),
            ("1,75", None, Some("1.75")),
            ("1.50", Some("1.50"), None),
            ("1.234,50", None, Some("1234.50")),
            ("-1,234,567.5", Some("-1234567.5"), None),
            ("1.234", Some("1.234"), Some("1234")),
            ("0.999", Some("0.999"), None),
            ("1\u{202f}234,5", None, Some("1234.5")),
            ("1’234.5", Some("1234.5"), None),
            ("1E5", Some("1E5"), Some("1E5")),
            ("03.02.2026", None, None),
            ("14.2.2026", None, None),
            ("192.168.178.123", None, None),
            ("01067", None, None),
            ("+49301234567", None, None),
            (".123", None, None),
            ("1e999999", None, None),
            ("", None, None),
        ] {
            assert_eq!(number(text, Decimal::Point).as_deref(), point, "{text}");
            assert_eq!(number(text, Decimal::Comma).as_deref(), comma, "{text}");
        }
    }
}
