//! The `sort` tool. It holds the whole input in memory and supports one sort key.

use std::cmp::Ordering;
use std::ffi::OsString;
use std::io::{Read, Write};

use lexopt::prelude::{Short, Value};

use super::{Failure, Streams};
use crate::args;

/// The rules for comparing two lines.
#[derive(Default)]
struct Order {
    numeric: bool,
    reverse: bool,
    unique: bool,
    fold_case: bool,
    /// The first and last field of the sort key, 1-based and inclusive.
    key: Option<(usize, usize)>,
    /// The field separator. Defaults to whitespace.
    separator: Option<u8>,
}

pub(super) fn sort(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let mut parser = args::parser(arguments);
    let (mut names, mut order) = (Vec::new(), Order::default());
    while let Some(argument) = parser.next()? {
        match argument {
            Value(name) => names.push(name),
            Short('n' | 'g') => order.numeric = true,
            Short('r') => order.reverse = true,
            Short('u') => order.unique = true,
            Short('f') => order.fold_case = true,
            Short('k') => order.parse_key(&args::text(&mut parser)?)?,
            Short('t') => {
                let text = args::text(&mut parser)?;
                let [byte] = text.as_bytes() else {
                    return Err(Failure::Usage(format!(
                        "the separator must be a single character, not `{text}`"
                    )));
                };
                order.separator = Some(*byte);
            }
            other => return Err(other.unexpected().into()),
        }
    }
    let mut all = Vec::new();
    streams.for_each_file(&names, |_, input, _| {
        input.read_to_end(&mut all)?;
        if all.last().is_some_and(|byte| *byte != b'\n') {
            all.push(b'\n');
        }
        Ok(())
    })?;
    let mut lines: Vec<&[u8]> = all.split_inclusive(|byte| *byte == b'\n').collect();
    lines.sort_by(|a, b| order.compare(a, b));
    if order.unique {
        lines.dedup_by(|a, b| order.compare_keys(a, b) == Ordering::Equal);
    }
    for line in lines {
        streams.output.write_all(line)?;
    }
    streams.output.flush()?;
    Ok(0)
}

impl Order {
    /// Parses a key such as `2`, `2,3`, `2n` or `2,2nr`.
    fn parse_key(&mut self, text: &str) -> Result<(), Failure> {
        let options: String = text.chars().filter(char::is_ascii_alphabetic).collect();
        let digits: String = text.chars().filter(|c| !c.is_ascii_alphabetic()).collect();
        self.numeric |= options.contains('n');
        self.reverse |= options.contains('r');
        self.fold_case |= options.contains('f');
        let (first, last) = match digits.split_once(',') {
            Some((first, last)) => (args::parse(first)?, args::parse(last)?),
            None => (args::parse(&digits)?, usize::MAX),
        };
        if first == 0 {
            return Err(Failure::Usage(format!("`{text}`: fields start at 1")));
        }
        self.key = Some((first, last));
        Ok(())
    }

    fn compare(&self, a: &[u8], b: &[u8]) -> Ordering {
        let ordering = self.compare_keys(a, b);
        // Ties are broken by the whole line, so that the output does not depend on the input order.
        let ordering = if self.unique {
            ordering
        } else {
            ordering.then_with(|| a.cmp(b))
        };
        if self.reverse {
            ordering.reverse()
        } else {
            ordering
        }
    }

    fn compare_keys(&self, a: &[u8], b: &[u8]) -> Ordering {
        let (a, b) = (self.key_of(a), self.key_of(b));
        if self.numeric {
            return leading_number(a).total_cmp(&leading_number(b));
        }
        if self.fold_case {
            let upper = |byte: &u8| byte.to_ascii_uppercase();
            return a.iter().map(upper).cmp(b.iter().map(upper));
        }
        a.cmp(b)
    }

    fn key_of<'a>(&self, line: &'a [u8]) -> &'a [u8] {
        let line = line.strip_suffix(b"\n").unwrap_or(line);
        let Some((first, last)) = self.key else {
            return line;
        };
        let (mut start, mut field, mut expects_field, mut in_field) = (line.len(), 0, true, false);
        for (index, byte) in line.iter().enumerate() {
            let (is_separator, ends_field) = match self.separator {
                Some(separator) => (*byte == separator, *byte == separator),
                None => (byte.is_ascii_whitespace(), byte.is_ascii_whitespace() && in_field),
            };
            if expects_field && (self.separator.is_some() || !is_separator) {
                field += 1;
                (expects_field, in_field) = (false, true);
                if field == first {
                    start = index;
                }
            }
            if ends_field {
                if field == last {
                    return &line[start.min(index)..index];
                }
                (expects_field, in_field) = (true, false);
            }
        }
        &line[start..]
    }
}

/// Returns the number at the start of a string, or 0 if there is none.
fn leading_number(text: &[u8]) -> f64 {
    let text = text.trim_ascii_start();
    let is_part = |(index, byte): &(usize, &u8)| {
        byte.is_ascii_digit() || **byte == b'.' || (*index == 0 && **byte == b'-')
    };
    let length = text.iter().enumerate().take_while(is_part).count();
    std::str::from_utf8(&text[..length])
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(0.0)
}
