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
    Empty,
    Text,
    Numbers(Decimal),
}

/// A number such as `1.234`, whose separator could mark either decimals or thousands.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Ambiguous {
    /// The index of the number's row.
    pub(super) row: usize,
    pub(super) number: String,
}

/// A summary of the values in one column.
#[derive(Default)]
struct ColumnStats {
    has_text: bool,
    has_numbers: bool,
    /// Whether any number is valid only with a decimal point (index 0) or only with a decimal comma (index 1).
    requires_mark: [bool; 2],
    first_ambiguous: Option<Ambiguous>,
}

/// Returns the kind of each column. `requested` is the decimal mark that the caller chose, and `fallback` applies if no
/// number reveals the mark.
pub(super) fn kinds(
    rows: &[StringRecord],
    columns: usize,
    requested: Option<Decimal>,
    fallback: Option<Decimal>,
) -> Result<Vec<Kind>, Ambiguous> {
    let stats: Vec<ColumnStats> = (0..columns).map(|column| column_stats(rows, column)).collect();
    let numbers = || stats.iter().filter(|stats| !stats.has_text);
    let in_table = match [0, 1].map(|which| numbers().any(|stats| stats.requires_mark[which])) {
        [true, false] => Some(Decimal::Point),
        [false, true] => Some(Decimal::Comma),
        [false, false] => fallback,
        [true, true] => None,
    };
    let kind = |stats: ColumnStats| {
        let decimal = match (stats.requires_mark, requested) {
            _ if stats.has_text => return Ok(Kind::Text),
            _ if !stats.has_numbers => return Ok(Kind::Empty),
            ([true, true], _) | ([true, _], Some(Decimal::Comma)) | ([_, true], Some(Decimal::Point)) => {
                return Ok(Kind::Text);
            }
            (_, Some(requested)) => requested,
            ([true, false], None) => Decimal::Point,
            ([false, true], None) => Decimal::Comma,
            ([false, false], None) => match (in_table, stats.first_ambiguous) {
                (Some(decimal), _) => decimal,
                (None, None) => Decimal::Point,
                (None, Some(ambiguous)) => return Err(ambiguous),
            },
        };
        Ok(Kind::Numbers(decimal))
    };
    stats.into_iter().map(kind).collect()
}

fn column_stats(rows: &[StringRecord], column: usize) -> ColumnStats {
    let mut clues = ColumnStats::default();
    for (index, row) in rows.iter().enumerate() {
        let text = row.get(column).unwrap_or_default();
        match (number(text, Decimal::Point), number(text, Decimal::Comma)) {
            _ if text.is_empty() => continue,
            (None, None) => clues.has_text = true,
            (Some(_), None) => clues.requires_mark[0] = true,
            (None, Some(_)) => clues.requires_mark[1] = true,
            (Some(one), Some(other)) if one != other => {
                clues.first_ambiguous.get_or_insert_with(|| Ambiguous {
                    row: index,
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
        let first_group_is_valid = (1..=3).contains(&first.trim_start_matches('-').len());
        if !first_group_is_valid || group.len() != 3 || !group.bytes().all(|byte| byte.is_ascii_digit()) {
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
