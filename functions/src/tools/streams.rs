//! Tools that copy their input, whole or in part: cat, head, tail, tac, rev, tee, yes.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};

use lexopt::prelude::{Long, Short, Value};

use super::{Failure, Streams, next_line, open, strip_newline};
use crate::args;

pub(super) fn cat(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let mut parser = args::parser(arguments);
    let (mut names, mut number) = (Vec::new(), false);
    while let Some(argument) = parser.next()? {
        match argument {
            Value(name) => names.push(name),
            Short('n') => number = true,
            Short('u') => {}
            other => return Err(other.unexpected().into()),
        }
    }
    if number {
        streams.for_each_line(&names, |line, number, output| {
            write!(output, "{number:6}\t")?;
            output.write_all(line)?;
            output.write_all(b"\n")?;
            Ok(true)
        })?;
        streams.output.flush()?;
        return Ok(0);
    }
    // Bypass the buffers, so that the kernel can copy the bytes with splice.
    let mut output = streams.output.get_ref();
    if names.is_empty() {
        names.push("-".into());
    }
    for name in names {
        if name == "-" {
            io::copy(&mut streams.input.get_ref(), &mut output)?;
        } else {
            io::copy(&mut open(&name)?.get_ref(), &mut output)?;
        }
    }
    Ok(0)
}

/// The part of the input that `head` and `tail` keep.
#[derive(Clone, Copy)]
struct Amount {
    number: u64,
    in_bytes: bool,
    /// Set for `head -n -3` (all but the last three lines) and `tail -n +3` (from the third line onwards).
    from_other_end: bool,
}

/// Parses the options of `head` and `tail`: `-n N`, `-c N` and `-N`. If the number starts with the character
/// `other_end`, it counts from the opposite end of the input.
fn amount(arguments: Vec<OsString>, other_end: char) -> Result<(Amount, Vec<OsString>), Failure> {
    let mut parser = args::parser(arguments);
    let mut amount = Amount {
        number: 10,
        in_bytes: false,
        from_other_end: false,
    };
    let (mut names, mut digits) = (Vec::new(), String::new());
    while let Some(argument) = parser.next()? {
        let in_bytes = match argument {
            Short('n') | Long("lines") => false,
            Short('c') | Long("bytes") => true,
            Short(digit @ '0'..='9') => {
                digits.push(digit);
                amount.number = args::parse(&digits)?;
                continue;
            }
            Short('q') => continue,
            Value(name) => {
                names.push(name);
                continue;
            }
            other => return Err(other.unexpected().into()),
        };
        let text = args::text(&mut parser)?;
        let from_other_end = text.starts_with(other_end);
        amount = Amount {
            number: args::parse(text.trim_start_matches(['-', '+']))?,
            in_bytes,
            from_other_end,
        };
    }
    Ok((amount, names))
}

pub(super) fn head(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let (amount, names) = amount(arguments, '-')?;
    streams.for_each_file(&names, |_, input, output| {
        match (amount.in_bytes, amount.from_other_end) {
            (true, false) => _ = io::copy(&mut input.take(amount.number), output)?,
            (true, true) => {
                let mut all = Vec::new();
                input.read_to_end(&mut all)?;
                output.write_all(&all[..all.len().saturating_sub(to_index(amount.number))])?;
            }
            (false, false) => {
                let mut line = Vec::new();
                let mut remaining = amount.number;
                while remaining > 0 && next_line(input, &mut line)? {
                    output.write_all(&line)?;
                    remaining -= 1;
                }
            }
            (false, true) => {
                let lines = all_lines(input)?;
                lines
                    .iter()
                    .take(lines.len().saturating_sub(to_index(amount.number)))
                    .try_for_each(|line| output.write_all(line))?;
            }
        }
        Ok(())
    })?;
    streams.output.flush()?;
    Ok(0)
}

pub(super) fn tail(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let (amount, names) = amount(arguments, '+')?;
    streams.for_each_file(&names, |_, input, output| {
        if amount.in_bytes {
            tail_bytes(amount, input, output)
        } else {
            tail_lines(amount, input, output)
        }
    })?;
    streams.output.flush()?;
    Ok(0)
}

fn tail_bytes(
    amount: Amount,
    input: &mut BufReader<File>,
    output: &mut BufWriter<File>,
) -> Result<(), Failure> {
    if amount.from_other_end {
        io::copy(&mut input.take(amount.number.saturating_sub(1)), &mut io::sink())?;
        io::copy(input, output)?;
        return Ok(());
    }
    let mut all = Vec::new();
    input.read_to_end(&mut all)?;
    output.write_all(&all[all.len().saturating_sub(to_index(amount.number))..])?;
    Ok(())
}

fn tail_lines(
    amount: Amount,
    input: &mut BufReader<File>,
    output: &mut BufWriter<File>,
) -> Result<(), Failure> {
    let mut line = Vec::new();
    if amount.from_other_end {
        let mut number = 0;
        while next_line(input, &mut line)? {
            number += 1;
            if number >= amount.number {
                output.write_all(&line)?;
            }
        }
        return Ok(());
    }
    let mut last = VecDeque::new();
    while next_line(input, &mut line)? {
        last.push_back(std::mem::take(&mut line));
        if last.len() > to_index(amount.number) {
            last.pop_front();
        }
    }
    last.iter().try_for_each(|line| output.write_all(line))?;
    Ok(())
}

/// Converts a count to an index, saturating at `usize::MAX`. This is safe because no input is that long.
fn to_index(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

fn all_lines(input: &mut impl BufRead) -> io::Result<Vec<Vec<u8>>> {
    let mut lines = Vec::new();
    let mut line = Vec::new();
    while next_line(input, &mut line)? {
        lines.push(std::mem::take(&mut line));
    }
    Ok(lines)
}

pub(super) fn tac(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    streams.for_each_file(&arguments, |_, input, output| {
        all_lines(input)?
            .iter()
            .rev()
            .try_for_each(|line| output.write_all(line))?;
        Ok(())
    })?;
    streams.output.flush()?;
    Ok(0)
}

pub(super) fn rev(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    streams.for_each_file(&arguments, |_, input, output| {
        let mut line = Vec::new();
        while next_line(input, &mut line)? {
            // Do not move a Windows line ending or a leading \r, so that applying `rev` twice restores the input.
            let before = line.iter().take_while(|byte| **byte == b'\r').count();
            let text = &strip_newline(&line)[before..];
            let text = &text[..text
                .iter()
                .rposition(|byte| *byte != b'\r')
                .map_or(0, |last| last + 1)];
            output.write_all(&line[..before])?;
            output.write_all(&reversed(text))?;
            output.write_all(&line[before + text.len()..])?;
        }
        Ok(())
    })?;
    streams.output.flush()?;
    Ok(0)
}

/// Reverses a line by characters if it is UTF-8, and otherwise by bytes. A line that is valid UTF-8 only when reversed
/// is left unchanged, so that reversing twice always restores the original.
fn reversed(line: &[u8]) -> Vec<u8> {
    if let Ok(text) = std::str::from_utf8(line) {
        return text.chars().rev().collect::<String>().into_bytes();
    }
    let backwards: Vec<u8> = line.iter().rev().copied().collect();
    match std::str::from_utf8(&backwards) {
        Ok(_) => line.to_vec(),
        Err(_) => backwards,
    }
}

pub(super) fn tee(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let mut parser = args::parser(arguments);
    let (mut names, mut append) = (Vec::new(), false);
    while let Some(argument) = parser.next()? {
        match argument {
            Value(name) => names.push(name),
            Short('a') => append = true,
            other => return Err(other.unexpected().into()),
        }
    }
    let mut files = Vec::new();
    for name in names {
        let opened = OpenOptions::new()
            .create(true)
            .write(true)
            .append(append)
            .truncate(!append)
            .open(&name);
        files.push(opened.map_err(|source| Failure::File {
            name: name.to_string_lossy().into_owned(),
            source,
        })?);
    }
    loop {
        let chunk = streams.input.fill_buf()?;
        if chunk.is_empty() {
            break;
        }
        for file in &mut files {
            file.write_all(chunk)?;
        }
        streams.output.get_mut().write_all(chunk)?;
        let length = chunk.len();
        streams.input.consume(length);
    }
    Ok(0)
}

pub(super) fn yes(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let words = args::all_utf8(arguments)?;
    let line = if words.is_empty() {
        "y".to_owned()
    } else {
        words.join(" ")
    };
    loop {
        writeln!(streams.output, "{line}")?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reversing_a_line_twice_restores_it() {
        for line in [
            &b"abc"[..],
            "h\u{e9}llo \u{1f353}".as_bytes(),
            b"\xa9\xc3",
            b"\xff\x00\xfe",
            b"a\xffb",
            b"",
        ] {
            assert_eq!(reversed(&reversed(line)), line, "{line:?}");
        }
        // Check all two-byte lines, and three-byte lines that end in a UTF-8 boundary value.
        for first in 0..=255 {
            for second in 0..=255 {
                assert_eq!(reversed(&reversed(&[first, second])), [first, second]);
                for third in [0x41, 0x7f, 0x80, 0xa9, 0xbf, 0xc3, 0xe2, 0xf0, 0xff] {
                    assert_eq!(
                        reversed(&reversed(&[first, second, third])),
                        [first, second, third]
                    );
                }
            }
        }
    }

    #[test]
    fn characters_are_reversed_rather_than_bytes() {
        assert_eq!(reversed("h\u{e9}llo".as_bytes()), "oll\u{e9}h".as_bytes());
    }
}
