//! The input format of most fuzz targets: content for the parser, a `%%` line, and then bytes that the target uses in
//! place of random numbers.

const SEPARATOR: &[u8] = b"\n%%\n";

/// Splits a fuzz input into the content for the parser and the bytes for `Choices`.
pub(crate) fn split(input: &[u8]) -> (&[u8], Choices<'_>) {
    match input
        .windows(SEPARATOR.len())
        .rposition(|bytes| bytes == SEPARATOR)
    {
        Some(at) => (&input[..at], Choices(&input[at + SEPARATOR.len()..])),
        None => (input, Choices(&[])),
    }
}

/// Input bytes that a fuzz target uses in place of random numbers. Once the bytes run out, every choice is 0.
#[derive(Clone, Debug)]
pub(crate) struct Choices<'a>(pub(crate) &'a [u8]);

impl Choices<'_> {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn byte(&mut self) -> u8 {
        self.0.split_off_first().copied().unwrap_or(0)
    }

    /// Returns a number below `bound`.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        let high = if bound > 256 { self.byte() } else { 0 };
        usize::from(u16::from_be_bytes([high, self.byte()])) % bound.max(1)
    }

    /// Damages `bytes` in one place: flips bits, zeroes a range, or cuts off the end.
    pub(crate) fn damage(&mut self, bytes: &mut Vec<u8>) {
        if self.is_empty() || bytes.is_empty() {
            return;
        }
        let (kind, offset) = (self.below(4), self.below(bytes.len()));
        match kind {
            0 => bytes.truncate(offset),
            1 => {
                let length = self.below(bytes.len() - offset);
                bytes[offset..=offset + length].fill(0);
            }
            _ => bytes[offset] ^= self.byte(),
        }
    }
}
