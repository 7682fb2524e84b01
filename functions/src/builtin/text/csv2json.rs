//! `csv2json`: converts a CSV table to a list of JSON objects.
//!
//! The separator, encoding and decimal mark are detected automatically. If a number is ambiguous, the error gives its
//! line, its value and the option to set.

mod columns;

use std::collections::HashSet;

use csv::{ReaderBuilder, StringRecord, Trim};
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

use self::columns::{Ambiguous, Decimal, Kind};
use crate::builtin::call::{Call, CallError, CallResponse, Reply};

/// A data row with its column definitions.
struct Row<'a> {
    columns: &'a [Column<'a>],
    values: StringRecord,
}

struct Column<'a> {
    name: &'a str,
    kind: Kind,
}

impl Column<'_> {
    /// Returns whether the column has a name or any values. Spreadsheets also export empty columns.
    fn is_used(&self) -> bool {
        !self.name.is_empty() || self.kind != Kind::Empty
    }
}

impl Serialize for Row<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let cells = self.columns.iter().zip(&self.values);
        let cells = cells.filter(|(column, _)| column.is_used());
        serializer.collect_map(cells.map(|(Column { name, kind }, text)| (name, Value { text, kind: *kind })))
    }
}

/// A cell, which is serialised according to its column's kind.
struct Value<'a> {
    text: &'a str,
    kind: Kind,
}

impl Serialize for Value<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Kind::Numbers(decimal) = self.kind else {
            return serializer.serialize_str(self.text);
        };
        let number = columns::number(self.text, decimal);
        let number = number.and_then(|number| RawValue::from_string(number).ok());
        number.serialize(serializer)
    }
}

pub(crate) fn handle(call: &Call) -> Reply {
    let (text, guessed) = match str::from_utf8(&call.body) {
        Ok(_) => {
            let text = call.text("a table with the column names in its first line")?;
            (text.to_owned(), false)
        }
        Err(_) => decode(&call.body)?,
    };
    let json = convert(&text, call)?;
    let response = CallResponse::new("application/json", json);
    Ok(if guessed {
        response.with_header("x-guessed-encoding", "windows-1252")
    } else {
        response
    })
}

/// Decodes a table that is not UTF-8, and returns whether the encoding was guessed. Excel saves in Windows-1252 in
/// western Europe and the Americas.
fn decode(body: &[u8]) -> Result<(String, bool), CallError> {
    let (text, doubt) = text::decode_verbatim(body);
    let is_undecodable = |c: char| matches!(c, '\u{80}'..='\u{9f}' | '\u{fffd}');
    if text.contains(is_undecodable) {
        Err(CallError::new(
            "The table's encoding is unknown: save the table as UTF-8 (in Excel, choose `CSV UTF-8`)."
                .to_owned(),
        ))
    } else {
        Ok((text.into_owned(), doubt.is_some()))
    }
}

fn convert(text: &str, call: &Call) -> Result<Vec<u8>, CallError> {
    let separators = [("comma", b','), ("semicolon", b';'), ("tab", b'\t')];
    let (likely, text) = likely_separator(text, separators.map(|(_, separator)| separator));
    let separator = call.choice("separator", &separators, likely)?;
    let decimals = [("comma", Some(Decimal::Comma)), ("point", Some(Decimal::Point))];
    let decimal = call.choice("decimal", &decimals, None)?;

    let mut reader = reader(text, separator);
    let names = reader.headers().map_err(invalid_table)?.clone();
    let mut rows = reader
        .into_records()
        .collect::<Result<Vec<_>, _>>()
        .map_err(invalid_table)?;
    // Drop empty rows, which spreadsheets include in their exports.
    rows.retain(|row| row.iter().any(|text| !text.is_empty()));
    if let Some(row) = rows.iter().find(|row| row.len() != names.len()) {
        return Err(CallError::new(format!(
            "Line {} has {} values, but the first line has {}. The first line must name every column, and \
             values that contain the separator must be in quotes.",
            line(text, row),
            row.len(),
            names.len()
        )));
    }

    // A comma separator implies a decimal point, because locales with a decimal comma use another separator.
    let default_decimal = (separator == b',').then_some(Decimal::Point);
    let kinds = columns::kinds(&rows, names.len(), decimal, default_decimal).map_err(|Ambiguous { row, number }| {
        CallError::new(format!(
            "Line {}: the separator in `{number}` could mark decimals or thousands. Add ?decimal=comma or \
             ?decimal=point to the URL.",
            line(text, &rows[row])
        ))
    })?;
    let columns = names.iter().zip(kinds).map(|(name, kind)| Column { name, kind });
    let columns: Vec<_> = columns.collect();
    let mut seen = HashSet::new();
    let mut used = columns.iter().filter(|column| column.is_used());
    if let Some(Column { name, .. }) = used.find(|column| !seen.insert(column.name)) {
        return Err(CallError::new(match *name {
            "" => "Several columns have no name. The first line must name every column.".to_owned(),
            name => {
                format!("Two columns are named `{name}`, but JSON keys must be unique. Rename one of them.")
            }
        }));
    }
    let rows = rows.into_iter().map(|values| Row {
        columns: &columns,
        values,
    });
    let rows: Vec<_> = rows.collect();
    let mut json = serde_json::to_vec_pretty(&rows).expect("texts and numbers under text keys");
    json.push(b'\n');
    Ok(json)
}

fn reader(text: &str, separator: u8) -> csv::Reader<&[u8]> {
    ReaderBuilder::new()
        .delimiter(separator)
        .flexible(true)
        .trim(Trim::All)
        .from_reader(text.as_bytes())
}

/// Returns the separator, taken from Excel's `sep=` line or else guessed, and the table's text without that line.
fn likely_separator(text: &str, separators: [u8; 3]) -> (u8, &str) {
    let first = text.lines().next().unwrap_or_default();
    if let Some(&[separator]) = first.strip_prefix("sep=").map(str::as_bytes) {
        // Leave an empty line in place of `sep=`, so that line numbers do not change.
        return (separator, &text[first.len()..]);
    }
    let columns = |separator: u8| reader(text, separator).headers().map_or(0, StringRecord::len);
    let fits = |separator: u8| {
        let columns = columns(separator);
        let mut rows = reader(text, separator).into_records();
        columns > 1
            && rows.all(|row| row.is_ok_and(|row| row.len() == columns || row.iter().all(str::is_empty)))
    };
    // Try tabs, then semicolons, then commas. Commas come last because they are the most likely to occur inside values.
    let mut candidates = separators.into_iter().rev();
    let likely = candidates.find(|separator| fits(*separator));
    // In a single column of decimal numbers, commas are not separators.
    let is_decimal =
        |line: &str| line.trim().is_empty() || columns::number(line.trim(), Decimal::Comma).is_some();
    let is_single_column = || {
        separators.iter().all(|separator| columns(*separator) == 1) && text.lines().skip(1).all(is_decimal)
    };
    let likely = likely.or_else(|| is_single_column().then_some(b';'));
    // Otherwise use the separator that gives the most columns, preferring the first on a tie.
    let likely = likely.or_else(|| {
        separators
            .into_iter()
            .rev()
            .max_by_key(|separator| columns(*separator))
    });
    (likely.unwrap_or(b','), text)
}

/// Returns the line number of `row` in `text`. The reader's own count is wrong for CRLF and empty lines.
fn line(text: &str, row: &StringRecord) -> usize {
    let start = row.position().map_or(0, |position| position.byte());
    let (before, rest) = text.split_at(usize::try_from(start).unwrap_or_default());
    let empty = rest.len() - rest.trim_start_matches(['\r', '\n']).len();
    text[..before.len() + empty].matches('\n').count() + 1
}

fn invalid_table(error: csv::Error) -> CallError {
    CallError::new(format!("The input is not a valid table: {error}."))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn converted(table: impl AsRef<[u8]>) -> serde_json::Value {
        serde_json::from_slice(&handle(&Call::post(table.as_ref(), "")).unwrap().body).unwrap()
    }

    fn error_message(table: &str, query: &str) -> String {
        handle(&Call::post(table.as_bytes(), query)).unwrap_err().sentence
    }

    #[test]
    fn separator_and_numeric_columns_are_detected() {
        let expected = json!([{"name": "a, b", "n": 1.5}, {"name": "007", "n": null}]);
        assert_eq!(converted("name,n\n\"a, b\",1.5\n007,\n"), expected);
        assert_eq!(converted("name;n\na, b;1.5\n007;\n"), expected);
        assert_eq!(converted("sep=;\r\nname;n\r\na, b;1.5\r\n007;\r\n"), expected);
        assert_eq!(converted("\"name\"\tn\na, b\t1.5\n007\t\n"), expected);
    }

    #[test]
    fn commas_in_names_and_decimals_are_not_separators() {
        let expected = json!([{"Artikel": "Apfel", "Preis, netto": 1.75}]);
        assert_eq!(converted("Artikel;Preis, netto\nApfel;1,75\n"), expected);
        let expected = json!([{"Name, Vorname": "Roth, Anna", "Klasse": "4b"}]);
        assert_eq!(converted("Name, Vorname;Klasse\nRoth, Anna;4b\n"), expected);
        let expected = json!([{"Temperatur": 21.5}, {"Temperatur": 22}]);
        assert_eq!(converted("Temperatur\r\n21,5\r\n22\r\n"), expected);
    }

    #[test]
    fn german_excel_export_is_converted_correctly() {
        let table = b"Name;Gr\xf6\xdfe;Preis;Datum\r\nJ\xfcrgen;1,75;1.234,50;03.02.2026\r\nAnna;1,6;0,99;14.02.2026\r\n;;;\r\n";
        let expected = json!([
            {"Name": "Jürgen", "Größe": 1.75, "Preis": 1234.5, "Datum": "03.02.2026"},
            {"Name": "Anna", "Größe": 1.6, "Preis": 0.99, "Datum": "14.02.2026"}
        ]);
        assert_eq!(converted(table), expected);
        let guessed = handle(&Call::post(table, "")).unwrap().headers;
        assert_eq!(guessed, [("x-guessed-encoding", "windows-1252".to_owned())]);
        let (utf8, _) = text::decode_verbatim(table);
        assert_eq!(converted(format!("\u{feff}{utf8}")), expected);
    }

    #[test]
    fn utf_16_is_not_reported_as_a_guessed_encoding() {
        let table = "\u{feff}Name\tn\r\n🍓\t1\r\n".encode_utf16();
        let table: Vec<u8> = table.flat_map(u16::to_le_bytes).collect();
        let response = handle(&Call::post(&table, "")).unwrap();
        assert!(response.headers.is_empty(), "{:?}", response.headers);
        assert!(String::from_utf8(response.body).unwrap().contains("🍓"));
    }

    #[test]
    fn unknown_encoding_is_rejected() {
        let error = handle(&Call::post(b"Name\nJ\x81rgen\n", "")).unwrap_err();
        assert!(error.sentence.contains("save the table as UTF-8"), "{error}");
    }

    #[test]
    fn column_with_any_text_is_converted_to_strings() {
        assert_eq!(
            converted("plz,count\n01067,3\n80331,\n,12\n"),
            json!([{"plz": "01067", "count": 3}, {"plz": "80331", "count": null}, {"plz": "", "count": 12}])
        );
    }

    #[test]
    fn ambiguous_number_requires_the_decimal_option() {
        let table = "name;price\na;1.234\nb;20\n";
        assert_eq!(
            error_message(table, ""),
            "Line 2: the separator in `1.234` could mark decimals or thousands. Add ?decimal=comma or ?decimal=point to the URL."
        );
        for (query, expected) in [("decimal=comma", "1234"), ("decimal=point", "1.234")] {
            let json = handle(&Call::post(table.as_bytes(), query)).unwrap().body;
            let json = String::from_utf8(json).unwrap();
            assert!(json.contains(&format!("\"price\": {expected}\n")), "{json}");
        }
        // Another number in the table can resolve the ambiguity.
        assert_eq!(converted("a;b\n1.234;0,5\n"), json!([{"a": 1234, "b": 0.5}]));
        assert_eq!(converted("a,b\n1.234,5\n"), json!([{"a": 1.234, "b": 5}]));
    }

    #[test]
    fn duplicate_column_names_are_rejected() {
        let error = error_message("a,b,a\n1,2,3\n", "");
        assert!(error.contains("Two columns are named `a`"), "{error}");
    }

    #[test]
    fn numbers_keep_every_digit() {
        for (written, expected) in [
            ("12345678901234567890123", "12345678901234567890123"),
            ("9007199254740993", "9007199254740993"),
            (
                "0.1000000000000000055511151231257827",
                "0.1000000000000000055511151231257827",
            ),
            ("1.50", "1.50"),
            ("-0", "-0"),
            ("1E5", "1E5"),
            ("1,5", "1.5"),
            ("007", "\"007\""),
            ("0049 30 1234567", "\"0049 30 1234567\""),
            ("+49301234567", "\"+49301234567\""),
            ("1e999999", "\"1e999999\""),
            ("true", "\"true\""),
        ] {
            let table = format!("n;m\n{written};x\n");
            let json = handle(&Call::post(table.as_bytes(), "")).unwrap().body;
            let json = String::from_utf8(json).unwrap();
            assert!(json.contains(&format!("\"n\": {expected},")), "{written}: {json}");
        }
    }

    #[test]
    fn title_line_above_the_column_names_causes_an_error() {
        assert!(error_message("Pis,,\nname,ram,os\na,1,b\n", "").contains("Several columns have no name"));
        assert!(error_message("Pis\nname,ram,os\na,1,b\n", "").contains("Line 2 has 3 values"));
    }

    #[test]
    fn empty_rows_and_columns_are_dropped() {
        assert_eq!(
            converted("a,b,\n1,2,\n  \n,,\n3,4,\n"),
            converted("a,b\n1,2\n3,4\n")
        );
    }

    #[test]
    fn error_for_too_many_values_gives_the_line_number() {
        for (table, line) in [
            ("a,b\n1,2\n1,2,3\n", 3),
            ("a;b\r\n1;2\r\n1;2;3\r\n", 3),
            ("a,b\r\n\r\n1,2\r\n\r\n1,2,3", 5),
        ] {
            let error = error_message(table, "");
            let expected = format!("Line {line} has 3 values, but the first line has 2");
            assert!(error.contains(&expected), "{table}: {error}");
        }
    }
}
