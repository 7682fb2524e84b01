//! The headers of one message, stored in their wire format.
//!
//! A proxy looks up about thirty header names per message, almost all of which are absent, and just forwards the other
//! headers. To make those look-ups fast, each name hashes to one bit of a 64-bit filter, and the header lines are
//! searched only if that bit is set.

pub mod name;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, fmt, ops::Range};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};

use name::{CONNECTION, CONTENT_LENGTH, HOP_BY_HOP};

/// Spare capacity for the headers that a proxy adds.
const SPARE_LINES: usize = 6;
const SPARE_BYTES: usize = 256;

/// A static header name, with its precomputed bit in the look-up filter of [`Headers`].
#[derive(Clone, Copy, Debug)]
pub struct Name {
    text: &'static str,
    bit: u64,
}

impl Name {
    /// Creates a header name. `text` must be lower case.
    pub const fn new(text: &'static str) -> Self {
        Self {
            text,
            bit: bit_of(text.as_bytes()),
        }
    }

    /// The name, in lower case.
    pub const fn as_str(self) -> &'static str {
        self.text
    }
}

const fn bit_of(name: &[u8]) -> u64 {
    let (length, Some(last)) = (name.len(), name.last()) else {
        return 1;
    };
    1 << ((5 * length + *last as usize + 3 * name[length / 2] as usize) % 64)
}

/// An ordered list of headers, with lower-case names.
#[derive(Clone, Default)]
pub struct Headers {
    /// The `name: value\r\n` text of every line, including lines that were removed or replaced.
    text: Vec<u8>,
    lines: Vec<Line>,
    /// The look-up filter, in which each header name sets one bit. Removing a header does not clear its bit.
    bits: u64,
}

/// The position of one header in the text.
#[derive(Clone, Copy)]
struct Line {
    bit: u64,
    start: usize,
    colon: usize,
    end: usize,
}

impl Line {
    fn name(&self) -> Range<usize> {
        self.start..self.colon
    }

    fn value(&self) -> Range<usize> {
        self.colon + 2..self.end - 2
    }

    #[inline]
    fn has_name(&self, name: Name, text: &[u8]) -> bool {
        self.bit == name.bit && text[self.name()] == *name.text.as_bytes()
    }

    fn has_any_name(&self, names: &[Name], text: &[u8]) -> bool {
        names.iter().any(|name| self.has_name(*name, text))
    }
}

#[inline]
fn bits_of(names: &[Name]) -> u64 {
    names.iter().fold(0, |bits, name| bits | name.bit)
}

impl Headers {
    fn with_capacity(lines: usize, bytes: usize) -> Self {
        Self {
            text: Vec::with_capacity(bytes + SPARE_BYTES),
            lines: Vec::with_capacity(lines + SPARE_LINES),
            bits: 0,
        }
    }

    /// Builds the list from the headers that httparse parsed out of `head`.
    pub(crate) fn from_parsed(fields: &[httparse::Header<'_>], head: &[u8]) -> Self {
        let offset_of = |part: &[u8]| part.as_ptr().addr().wrapping_sub(head.as_ptr().addr());
        let first = fields
            .first()
            .map_or(head.len(), |first| offset_of(first.name.as_bytes()));
        let lines = &head[first..];
        let mut headers = Self::with_capacity(fields.len(), lines.len());
        headers.text.extend_from_slice(lines);
        for &httparse::Header { name, value } in fields {
            let start = offset_of(name.as_bytes()) - first;
            let colon = start + name.len();
            let end = colon + 2 + value.len() + 2;
            // Almost every line is already in canonical form, and can be indexed in place.
            if offset_of(value) == first + colon + 2
                && lines[colon + 1] == b' '
                && lines.get(end - 2..end) == Some(b"\r\n")
            {
                headers.index(start, colon, end);
            } else {
                headers.push(name, value);
            }
        }
        headers
    }

    fn push(&mut self, name: &str, value: &[u8]) {
        let start = self.text.len();
        for part in [name.as_bytes(), b": ", value, b"\r\n"] {
            self.text.extend_from_slice(part);
        }
        self.index(start, start + name.len(), self.text.len());
    }

    /// Indexes a line that is already in `text`, and converts its name to lower case.
    #[inline(always)]
    fn index(&mut self, start: usize, colon: usize, end: usize) {
        let name = &mut self.text[start..colon];
        // Converting eight bytes at a time is as fast as converting one.
        match name.last_chunk_mut::<8>() {
            Some(last) => last.make_ascii_lowercase(),
            None => name.make_ascii_lowercase(),
        }
        for letters in name.as_chunks_mut::<8>().0 {
            letters.make_ascii_lowercase();
        }
        let bit = bit_of(name);
        self.push_line(Line {
            bit,
            start,
            colon,
            end,
        });
    }

    /// Adds a header called `name`. The `write` callback appends the header's value to the text buffer.
    #[inline(always)]
    fn add(&mut self, name: Name, write: impl FnOnce(&mut Vec<u8>)) {
        let start = self.text.len();
        self.text.extend_from_slice(name.text.as_bytes());
        self.text.extend_from_slice(b": ");
        write(&mut self.text);
        self.text.extend_from_slice(b"\r\n");
        self.push_line(Line {
            bit: name.bit,
            start,
            colon: start + name.text.len(),
            end: self.text.len(),
        });
    }

    #[inline]
    fn push_line(&mut self, line: Line) {
        self.lines.push(line);
        self.bits |= line.bit;
    }

    /// Appends a header. `value` must not contain line breaks, so it should come from another header or from trusted
    /// code.
    #[inline(always)]
    pub fn append(&mut self, name: Name, value: impl AsRef<[u8]>) {
        debug_assert!(HeaderValue::from_bytes(value.as_ref()).is_ok());
        self.add(name, |text| text.extend_from_slice(value.as_ref()));
    }

    /// Like [`Self::append`], but replaces any headers with this name.
    #[inline(always)]
    pub fn insert(&mut self, name: Name, value: impl AsRef<[u8]>) {
        self.remove(&[name]);
        self.append(name, value);
    }

    /// Copies the first value of the header `from` into a new header `to`. Returns `false` if `from` is absent.
    pub fn copy(&mut self, from: Name, to: Name) -> bool {
        let value = self.lines(from).next().map(Line::value);
        let copied = value.map(|value| self.add(to, |text| text.extend_from_within(value)));
        copied.is_some()
    }

    #[inline]
    fn lines(&self, name: Name) -> impl DoubleEndedIterator<Item = &Line> {
        let searched = if self.bits & name.bit == 0 {
            &[][..]
        } else {
            &self.lines
        };
        searched
            .iter()
            .filter(move |line| line.has_name(name, &self.text))
    }

    /// Returns the values of all headers with this name.
    #[inline]
    pub fn get_all(&self, name: Name) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.lines(name).map(|line| &self.text[line.value()])
    }

    /// Returns the value of the first header with this name.
    #[inline]
    pub fn get(&self, name: Name) -> Option<&[u8]> {
        self.get_all(name).next()
    }

    /// Whether there is a header with this name.
    #[inline]
    pub fn contains(&self, name: Name) -> bool {
        self.lines(name).next().is_some()
    }

    /// Returns the comma-separated tokens in all headers with this name.
    pub fn tokens(&self, name: Name) -> impl DoubleEndedIterator<Item = &[u8]> {
        let words = self
            .get_all(name)
            .flat_map(|value| value.split(|byte| *byte == b','));
        words.map(<[u8]>::trim_ascii)
    }

    /// Returns whether any header with this name lists `token`, ignoring case.
    #[inline]
    pub fn has_token(&self, name: Name, token: &str) -> bool {
        self.contains(name)
            && self
                .tokens(name)
                .any(|candidate| candidate.eq_ignore_ascii_case(token.as_bytes()))
    }

    /// Returns `Content-Length` if it occurs exactly once and is a valid number.
    pub(crate) fn content_length(&self) -> Option<u64> {
        let mut lengths = self.get_all(CONTENT_LENGTH);
        parse_decimal(lengths.next()?).filter(|_| lengths.next().is_none())
    }

    /// Removes all headers with these names.
    #[inline]
    pub fn remove(&mut self, names: &[Name]) {
        if self.bits & bits_of(names) != 0 {
            self.remove_present(names);
        }
    }

    fn remove_present(&mut self, names: &[Name]) {
        let (bits, text) = (bits_of(names), &self.text);
        self.lines
            .retain(|line| line.bit & bits == 0 || !line.has_any_name(names, text));
    }

    /// Removes the headers with this name whose value matches `predicate`.
    #[inline]
    pub fn remove_if(&mut self, name: Name, predicate: impl Fn(&[u8]) -> bool) {
        if self.bits & name.bit != 0 {
            let text = &self.text;
            self.lines
                .retain(|line| !(line.has_name(name, text) && predicate(&text[line.value()])));
        }
    }

    /// Removes hop-by-hop headers, including those listed in `Connection`.
    pub fn remove_hop_by_hop(&mut self) {
        let is_standard =
            |token: &&[u8]| token.eq_ignore_ascii_case(b"keep-alive") || token.eq_ignore_ascii_case(b"close");
        if self.get_all(CONNECTION).any(|value| !is_standard(&value)) {
            let named = self.tokens(CONNECTION).filter(|token| !is_standard(token));
            let named: BTreeSet<_> = named.map(<[u8]>::to_ascii_lowercase).collect();
            let text = &self.text;
            self.lines.retain(|line| !named.contains(&text[line.name()]));
        }
        self.remove(&HOP_BY_HOP);
    }

    /// Returns the number of headers.
    pub(crate) fn count(&self) -> usize {
        self.lines.len()
    }

    /// Returns an upper bound on the serialised size, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.text.len()
    }

    /// Appends all header lines to `out`, skipping the names in `except`.
    #[inline]
    pub(crate) fn write(&self, except: &[Name], out: &mut Vec<u8>) {
        let bits = bits_of(except);
        // Adjacent lines are copied together.
        let mut run = 0..0;
        for line in &self.lines {
            if line.bit & bits != 0 && line.has_any_name(except, &self.text) {
                continue;
            }
            if line.start != run.end {
                out.extend_from_slice(&self.text[run]);
                run = line.start..line.start;
            }
            run.end = line.end;
        }
        out.extend_from_slice(&self.text[run]);
    }
}

/// Parses a number of 1 to 18 digits. The limit excludes the largest `u64` values, which hyper uses as sentinels.
pub(crate) fn parse_decimal(digits: &[u8]) -> Option<u64> {
    let is_number = (1..=18).contains(&digits.len()) && digits.iter().all(u8::is_ascii_digit);
    is_number.then(|| {
        digits
            .iter()
            .fold(0, |sum, digit| 10 * sum + u64::from(digit - b'0'))
    })
}

/// Appends one header's line to `out`.
#[inline(always)]
pub(crate) fn write_line(name: Name, value: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(name.text.as_bytes());
    out.extend_from_slice(b": ");
    out.extend_from_slice(value);
    out.extend_from_slice(b"\r\n");
}

impl fmt::Debug for Headers {
    /// Prints only the names, because values may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self.lines.iter().map(|line| &self.text[line.name()]);
        f.debug_list()
            .entries(names.map(String::from_utf8_lossy))
            .finish()
    }
}

impl From<&HeaderMap> for Headers {
    fn from(map: &HeaderMap) -> Self {
        let bytes = map
            .iter()
            .map(|(name, value)| name.as_str().len() + value.len() + 4);
        let mut headers = Self::with_capacity(map.len(), bytes.sum());
        for (name, value) in map {
            headers.push(name.as_str(), value.as_bytes());
        }
        headers
    }
}

impl From<Headers> for HeaderMap {
    /// Skips headers that exceed the limits of a `HeaderMap`, which are 64 KiB per name and 32,768 entries.
    fn from(headers: Headers) -> Self {
        let text = Bytes::from(headers.text);
        let mut map = Self::try_with_capacity(headers.lines.len() + 2).unwrap_or_default();
        for line in headers.lines {
            if let Ok(name) = HeaderName::from_lowercase(&text[line.name()])
                && let Ok(value) = HeaderValue::from_maybe_shared(text.slice(line.value()))
            {
                _ = map.try_append(name, value);
            }
        }
        map
    }
}
