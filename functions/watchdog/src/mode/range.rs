//! Parses the `Range` header (RFC 9110, section 14.2).

/// The requested part of a file whose length is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Range {
    /// The whole content. Also used for unsupported units and multiple ranges, because a full response is always valid.
    Whole,
    /// An inclusive byte range.
    Part { first: u64, last: u64 },
    /// The range starts beyond the end of the content.
    Unsatisfiable,
}

impl Range {
    /// Parses `bytes=0-99`, `bytes=100-` or `bytes=-50` for content of `length` bytes.
    pub(super) fn parse(text: &str, length: u64) -> Self {
        Self::parse_single(text, length).unwrap_or(Self::Whole)
    }

    fn parse_single(text: &str, length: u64) -> Option<Self> {
        let (first, last) = text.strip_prefix("bytes=")?.trim().split_once('-')?;
        if length == 0 {
            return None;
        }
        let last_byte = length - 1;
        if first.is_empty() {
            let count: u64 = last.parse().ok()?;
            return Some(match count {
                0 => Self::Unsatisfiable,
                count => Self::Part {
                    first: length.saturating_sub(count),
                    last: last_byte,
                },
            });
        }
        let first: u64 = first.parse().ok()?;
        let last = match last {
            "" => u64::MAX,
            last => last.parse().ok()?,
        };
        if last < first {
            return None;
        }
        Some(if first > last_byte {
            Self::Unsatisfiable
        } else {
            Self::Part {
                first,
                last: last.min(last_byte),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_range_is_clamped_to_the_file_size() {
        let part = |first, last| Range::Part { first, last };
        for (text, expected) in [
            ("bytes=0-0", part(0, 0)),
            ("bytes=10-19", part(10, 19)),
            ("bytes=10-", part(10, 99)),
            ("bytes=10-1000", part(10, 99)),
            ("bytes=-10", part(90, 99)),
            ("bytes=-1000", part(0, 99)),
            ("bytes=100-", Range::Unsatisfiable),
            ("bytes=-0", Range::Unsatisfiable),
            ("bytes=0-1,5-6", Range::Whole),
            ("bytes=5-4", Range::Whole),
            ("bytes=x-", Range::Whole),
            ("lines=0-1", Range::Whole),
            ("", Range::Whole),
        ] {
            assert_eq!(Range::parse(text, 100), expected, "{text}");
        }
    }

    #[test]
    fn range_header_is_ignored_for_an_empty_file() {
        assert_eq!(Range::parse("bytes=0-", 0), Range::Whole);
    }
}
