//! Parses and formats the W3C Trace Context `traceparent` header.

use std::fmt;

/// The flag with which a caller asks for a timeline.
const SAMPLED: u8 = 0x01;

/// The flags that version 00 defines: sampled, and random trace id.
const KNOWN_FLAGS: u8 = 0x03;

/// Identifies one step of a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct SpanId {
    trace: u128,
    span: u64,
}

/// A valid `traceparent` with the sampled flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TraceParent {
    pub(super) id: SpanId,
    flags: u8,
}

impl TraceParent {
    /// Parses a request's `traceparent` headers. Returns `None` unless there is exactly one, and it is valid and sampled.
    pub(super) fn sampled<'a>(mut values: impl Iterator<Item = &'a [u8]>) -> Option<Self> {
        let value = values.next().filter(|_| values.next().is_none())?;
        let mut fields = str::from_utf8(value).ok()?.split('-');
        let mut field = |digits| hex(fields.next()?, digits);
        let (version, trace, span, flags) = (field(2)?, field(32)?, field(16)?, field(2)?);
        // Later versions may append fields.
        let is_valid = version != 0xff && (version > 0 || fields.next().is_none()) && trace != 0 && span != 0;
        let (span, flags) = (u64::try_from(span).ok()?, u8::try_from(flags).ok()? & KNOWN_FLAGS);
        let id = SpanId { trace, span };
        (is_valid && flags & SAMPLED != 0).then_some(Self { id, flags })
    }

    /// Returns the header for another step of the same trace. `span` must not be zero.
    pub(super) fn child(mut self, span: u64) -> Self {
        self.id.span = span;
        self
    }
}

impl fmt::Display for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SpanId { trace, span } = self.id;
        write!(f, "00-{trace:032x}-{span:016x}-{:02x}", self.flags)
    }
}

fn hex(text: &str, digits: usize) -> Option<u128> {
    let is_hex = text.len() == digits && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    u128::from_str_radix(text, 16).ok().filter(|_| is_hex)
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDS: &str = "0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331";

    fn parse(values: &[&str]) -> Option<TraceParent> {
        TraceParent::sampled(values.iter().map(|value| value.as_bytes()))
    }

    #[test]
    fn child_span_keeps_the_trace_id_and_known_flags() {
        for (value, flags) in [
            (format!("00-{IDS}-01"), "01"),
            (format!("00-{IDS}-ff"), "03"),
            (format!("cc-{IDS}-01-later"), "01"),
        ] {
            let child = parse(&[&value]).unwrap().child(7);
            assert_eq!(
                child.to_string(),
                format!("00-{}-0000000000000007-{flags}", &IDS[..32])
            );
        }
    }

    #[test]
    fn invalid_or_unsampled_traceparent_is_ignored() {
        let valid = format!("00-{IDS}-01");
        for value in [
            String::new(),
            format!("00-{IDS}-00"),
            format!("00-{IDS}-02"),
            format!("00-{IDS}-+1"),
            format!("00-{IDS}-1"),
            format!("00-{IDS}-01-more"),
            format!("ff-{IDS}-01"),
            format!("cc-{IDS}-01.later"),
            format!("00-{:032}-b7ad6b7169203331-01", 0),
            format!("00-{}-{:016}-01", &IDS[..32], 0),
            valid.to_uppercase(),
        ] {
            assert_eq!(parse(&[&value]), None, "{value}");
        }
        assert_eq!(parse(&[&valid, &valid]), None);
    }
}
