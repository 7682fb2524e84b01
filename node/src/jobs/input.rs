//! Splits a JSON array or JSON lines into items, as the bytes arrive.

use api::{
    jobs::{JobFailure, MAX_ITEM_BYTES},
    message,
};
use bytes::{Buf, Bytes, BytesMut};
use serde_json::value::RawValue;

/// How much input is read ahead. Many clients send their whole request before they read any of the response.
const READ_AHEAD: usize = 2 << 20;

/// How many bytes are examined to tell a single JSON array from JSON lines that each hold an array.
const SNIFF_BYTES: usize = 16 << 10;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// One item, as the function receives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Item {
    pub(super) index: u64,
    pub(super) content_type: &'static str,
    pub(super) body: Bytes,
    /// The number of workers that crashed or became unreachable while running this item.
    pub(super) losses: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Format {
    #[default]
    Unknown,
    Lines,
    Array,
    AfterArray,
}

/// The state of the scan for the end of the current item. The scan resumes when more bytes arrive.
#[derive(Debug, Default)]
struct Scan {
    at: usize,
    depth: usize,
    in_string: bool,
}

impl Scan {
    /// Returns the position of the byte that ends the item.
    fn find_end(&mut self, bytes: &[u8], format: Format) -> Option<usize> {
        loop {
            match *bytes.get(self.at)? {
                b'\n' if format == Format::Lines => break,
                _ if format == Format::Lines => {}
                b'"' => self.in_string = !self.in_string,
                b'\\' if self.in_string => self.at += 1,
                _ if self.in_string => {}
                b',' | b']' if self.depth == 0 => break,
                b'[' | b'{' => self.depth += 1,
                b']' | b'}' => self.depth = self.depth.saturating_sub(1),
                _ => {}
            }
            self.at += 1;
        }
        Some(std::mem::take(self).at)
    }
}

/// The part of a job's input that has not been given to workers yet.
#[derive(Debug, Default)]
pub(super) struct Input {
    content_type: String,
    buffer: BytesMut,
    is_complete: bool,
    format: Format,
    scan: Scan,
    count: u64,
    /// The next item. Parsing stays one item ahead, so that the end of the input or a parse error is detected early.
    next: Option<Item>,
    end: Option<Result<u64, JobFailure>>,
}

impl Input {
    pub(super) fn new(content_type: &str) -> Self {
        Self {
            content_type: super::result::media_type(content_type),
            ..Self::default()
        }
    }

    pub(super) fn wants_bytes(&self) -> bool {
        !self.is_complete && self.end.is_none() && self.buffer.len() < READ_AHEAD
    }

    /// Appends `bytes` to the input. `None` marks the end of the request body.
    pub(super) fn push(&mut self, bytes: Option<&[u8]>) {
        self.is_complete = bytes.is_none();
        self.buffer.extend_from_slice(bytes.unwrap_or_default());
        self.advance();
    }

    pub(super) fn has_item(&self) -> bool {
        self.next.is_some()
    }

    pub(super) fn take(&mut self) -> Option<Item> {
        let item = self.next.take()?;
        self.advance();
        Some(item)
    }

    /// Returns the total number of items, or the error that ended the input. Returns `None` until all valid items have
    /// been taken.
    pub(super) fn end(&self) -> Option<&Result<u64, JobFailure>> {
        self.end.as_ref()
    }

    fn advance(&mut self) {
        if self.next.is_some() || self.end.is_some() {
            return;
        }
        match self.parse() {
            Ok(None) if self.is_complete => self.end = Some(Ok(self.count)),
            Ok(next) => self.next = next,
            Err(failure) => self.end = Some(Err(failure)),
        }
    }

    fn parse(&mut self) -> Result<Option<Item>, JobFailure> {
        if self.format == Format::Unknown && self.buffer.starts_with(BYTE_ORDER_MARK) {
            self.buffer.advance(BYTE_ORDER_MARK.len());
        }
        self.buffer
            .advance(self.buffer.len() - self.buffer.trim_ascii_start().len());
        let is_cut_off = self.is_complete && self.format == Format::Array;
        match self.format {
            _ if self.buffer.is_empty() && !is_cut_off => return Ok(None),
            Format::Unknown => {
                let Some(format) = self.sniff() else {
                    return Ok(None);
                };
                self.format = format;
                self.buffer.advance(usize::from(format == Format::Array));
                return self.parse();
            }
            Format::AfterArray => {
                let message = message!(
                    "jobs.text-after-array",
                    "there is more input after the array; to send one array per line, use the content type \
                     application/x-ndjson"
                );
                return Err(JobFailure::new(400, message));
            }
            Format::Lines | Format::Array => {}
        }
        let end = self.scan.find_end(&self.buffer, self.format);
        let length = end.unwrap_or(self.buffer.len());
        if length > MAX_ITEM_BYTES {
            let message = message!(
                "jobs.item-too-large",
                "item {index} is larger than {size} MiB; split it into smaller items",
                index = self.count,
                size = MAX_ITEM_BYTES >> 20
            );
            return Err(JobFailure::new(413, message));
        }
        if end.is_none() && is_cut_off {
            let message = message!(
                "jobs.array-not-closed",
                "the input ends inside its array; check for a missing quote or ]"
            );
            return Err(JobFailure::new(400, message));
        }
        if end.is_none() && !self.is_complete {
            return Ok(None);
        }
        let text = self.buffer.split_to(length);
        if end.is_some() && self.buffer.get_u8() == b']' {
            self.format = Format::AfterArray;
            if text.is_empty() && self.count == 0 {
                return self.parse();
            }
        }
        let item = item(self.count, &text)?;
        self.count += 1;
        Ok(Some(item))
    }

    /// Detects the format. Returns `None` if more input is needed.
    fn sniff(&self) -> Option<Format> {
        if !self.is_complete && BYTE_ORDER_MARK.starts_with(&self.buffer) {
            return None;
        }
        if self.buffer[0] != b'['
            || self.content_type.ends_with("ndjson")
            || self.content_type.contains("jsonl")
        {
            return Some(Format::Lines);
        }
        if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
            let (line, rest) = self.buffer.split_at(end);
            if serde_json::from_slice::<&RawValue>(line).is_err() {
                return Some(Format::Array);
            }
            if !rest.trim_ascii().is_empty() {
                return Some(Format::Lines);
            }
        }
        let is_certain =
            self.is_complete || self.buffer.len() > SNIFF_BYTES || self.content_type == "application/json";
        is_certain.then_some(Format::Array)
    }
}

fn item(index: u64, text: &[u8]) -> Result<Item, JobFailure> {
    let parsed = match text.first() {
        Some(b'"') => serde_json::from_slice::<String>(text).map(|text| ("text/plain; charset=utf-8", text)),
        _ => {
            serde_json::from_slice::<&RawValue>(text).map(|json| ("application/json", json.get().to_owned()))
        }
    };
    let (content_type, body) = parsed.map_err(|error| {
        let message = message!(
            "jobs.invalid-item",
            "item {index} is not valid JSON ({error}); send a JSON array or one JSON value per line, with text in \
             double quotes",
            index,
            error
        );
        JobFailure::new(400, message)
    })?;
    Ok(Item {
        index,
        content_type,
        body: body.into(),
        losses: 0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds `text` to the parser in chunks. Returns the items, and the HTTP status of the parse error if there is one.
    fn split(content_type: &str, text: &[u8], chunk_size: usize) -> (Vec<String>, Option<u16>) {
        let (mut input, mut items) = (Input::new(content_type), Vec::new());
        for bytes in text.chunks(chunk_size).map(Some).chain([None]) {
            input.push(bytes);
            while let Some(item) = input.take() {
                items.push(String::from_utf8(item.body.into()).unwrap());
            }
        }
        (
            items,
            input.end().unwrap().as_ref().err().map(|failure| failure.status),
        )
    }

    #[test]
    fn items_are_parsed_regardless_of_chunk_boundaries() {
        let cases: [(&str, &[&str], Option<u16>); 12] = [
            (" \n", &[], None),
            ("[ ]\n", &[], None),
            (
                r#"[1, "a,\"]\\", {"b": [2, "}"]} ,""]"#,
                &["1", r#"a,"]\"#, r#"{"b": [2, "}"]}"#, ""],
                None,
            ),
            ("\u{feff}[\r\n [1],\r\n null\r\n]\r\n", &["[1]", "null"], None),
            (
                "1\r\n\n\"ü\"\n123456789012345678901234567890",
                &["1", "ü", "123456789012345678901234567890"],
                None,
            ),
            ("[1,2]\n[3]\n", &["[1,2]", "[3]"], None),
            ("1\nhello\n2", &["1"], Some(400)),
            ("[1,2", &["1"], Some(400)),
            ("[1,]", &["1"], Some(400)),
            ("[1] 2", &["1"], Some(400)),
            ("[,1]", &[], Some(400)),
            ("[", &[], Some(400)),
        ];
        for (text, expected, status) in cases {
            for chunk_size in 1..=text.len() {
                let (items, failure) = split("", text.as_bytes(), chunk_size);
                assert!(
                    items == expected && failure == status,
                    "{text:?} in chunks of {chunk_size}: {items:?}, {failure:?}"
                );
            }
        }
        assert_eq!(split("application/x-ndjson", b"[1,2]", 1).0, ["[1,2]"]);
    }

    #[test]
    fn randomly_edited_input_is_accepted_only_if_it_is_valid_json() {
        let mut random = fastrand::Rng::with_seed(1);
        for _ in 0..5000 {
            let mut text = br#"[1,"a\"",[2,{"b":[]}],"\\",true]"#.to_vec();
            for _ in 0..random.u8(1..3) {
                let at = random.usize(1..text.len());
                text[at] = *random.choice(b"[]{},\"\\ 1\xff").unwrap();
            }
            let expected = serde_json::from_slice::<Vec<serde_json::Value>>(&text);
            let (items, failure) = split("application/json", &text, random.usize(1..9));
            assert_eq!(
                failure.is_none().then_some(items.len()),
                expected.ok().map(|all| all.len()),
                "{text:?}"
            );
        }
    }

    #[test]
    fn item_size_and_read_ahead_are_limited() {
        let mut input = Input::new("");
        input.push(Some(&vec![b'1'; MAX_ITEM_BYTES + 1]));
        assert!(matches!(input.end(), Some(Err(JobFailure { status: 413, .. }))));
        let mut input = Input::new("");
        input.push(Some(&b"1\n".repeat(READ_AHEAD)));
        assert!(input.has_item() && !input.wants_bytes());
    }
}
