//! Counts a job's items and renders its progress bar. Performs no I/O.

const BAR_WIDTH: u64 = 30;

/// Counts the items in JSON input without storing them. Validation is left to the node that coordinates the job.
#[derive(Debug, Default)]
pub(super) struct ItemCounter {
    lines: u64,
    /// The number of elements in the most recent top-level JSON array.
    elements: Option<u64>,
    depth: u64,
    in_line: bool,
    in_element: bool,
    in_string: bool,
    is_escaped: bool,
}

impl ItemCounter {
    /// Counts the items in the next chunk of input.
    pub(super) fn add(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                _ if self.in_string => (self.in_string, self.is_escaped) = (byte != b'"', byte == b'\\'),
                b'\n' if self.depth == 0 => self.in_line = false,
                b',' if self.depth == 1 => self.in_element = false,
                b']' | b'}' => self.depth = self.depth.saturating_sub(1),
                _ if byte.is_ascii_graphic() => self.add_to_value(byte),
                _ => {}
            }
        }
    }

    fn add_to_value(&mut self, byte: u8) {
        if !self.in_line {
            self.in_line = true;
            self.lines += 1;
            self.elements = (byte == b'[').then_some(0);
        } else if !self.in_element {
            self.in_element = true;
            self.elements = self.elements.map(|count| count + 1);
        }
        self.in_string = byte == b'"';
        self.depth += u64::from(matches!(byte, b'[' | b'{'));
    }

    /// The number of top-level JSON values.
    pub(super) fn lines(&self) -> u64 {
        self.lines
    }

    /// The number of elements, if the input is a single array.
    pub(super) fn array_length(&self) -> Option<u64> {
        self.elements.filter(|_| self.lines == 1)
    }
}

/// Counts of the job results received so far.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) done: u64,
    pub(super) failed: u64,
}

impl Progress {
    /// Returns the progress line, which has a bar once the `total` is known.
    pub(super) fn line(&self, total: Option<u64>, seconds: u64) -> String {
        let Self { done, failed } = self;
        let count = total.map_or(done.to_string(), |total| {
            let cell = |n| if n * total <= done * BAR_WIDTH { '#' } else { '-' };
            format!(
                "[{}] {done} of {total}",
                (1..=BAR_WIDTH).map(cell).collect::<String>()
            )
        });
        match failed {
            0 => format!("{count} done, {seconds} s"),
            _ => format!("{count} done, {failed} failed, {seconds} s"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_counted_in_json_arrays_and_json_lines() {
        for (input, lines, array_length) in [
            ("", 0, None),
            ("[ ]", 1, Some(0)),
            ("\u{feff}[\n10,\n[2, 3],\n{\"a\": 1, \"b\": 2}]\n", 1, Some(3)),
            (r#"["a,\"]", "\\", ""]"#, 1, Some(3)),
            ("10\r\n\r\n\"[\"\r\n3", 3, None),
            ("[1, 2, 3]\n[4]\n", 2, None),
        ] {
            let mut counter = ItemCounter::default();
            input.bytes().for_each(|byte| counter.add(&[byte]));
            assert_eq!(
                (counter.lines(), counter.array_length()),
                (lines, array_length),
                "{input}"
            );
        }
    }

    #[test]
    fn progress_bar_appears_once_the_total_is_known() {
        assert_eq!(
            Progress { done: 2, failed: 1 }.line(None, 3),
            "2 done, 1 failed, 3 s"
        );
        assert_eq!(
            Progress { done: 2, failed: 0 }.line(Some(6), 3),
            "[##########--------------------] 2 of 6 done, 3 s"
        );
    }
}
