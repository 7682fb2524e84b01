//! Tools that process each line: wc, nl, cut, uniq.

use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead, BufWriter, Write};

use lexopt::prelude::{Short, Value};

use super::{Failure, Streams, next_line, strip_newline};
use crate::args;

/// The counts of `wc` for one file.
#[derive(Default, Clone, Copy)]
struct Counts {
    lines: u64,
    words: u64,
    characters: u64,
    bytes: u64,
}

pub(super) fn wc(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let mut parser = args::parser(arguments);
    let (mut names, mut flags) = (Vec::new(), String::new());
    while let Some(argument) = parser.next()? {
        match argument {
            Value(name) => names.push(name),
            Short(flag @ ('l' | 'w' | 'c' | 'm')) => flags.push(flag),
            other => return Err(other.unexpected().into()),
        }
    }
    if flags.is_empty() {
        flags.push_str("lwc");
    }
    // As in GNU wc, a single number has no padding and several are aligned in columns.
    let width = if flags.len() == 1 && names.len() < 2 { 0 } else { 7 };
    let mut total = Counts::default();
    streams.for_each_file(&names, |name, input, output| {
        let counts = count(input)?;
        total.lines += counts.lines;
        total.words += counts.words;
        total.characters += counts.characters;
        total.bytes += counts.bytes;
        let name = if names.is_empty() {
            String::new()
        } else {
            format!(" {}", name.to_string_lossy())
        };
        print_counts(counts, &flags, width, &name, output)
    })?;
    if names.len() > 1 {
        print_counts(total, &flags, width, " total", &mut streams.output)?;
    }
    streams.output.flush()?;
    Ok(0)
}

fn count(input: &mut impl BufRead) -> Result<Counts, Failure> {
    let mut counts = Counts::default();
    let mut in_word = false;
    loop {
        let read = input.fill_buf()?;
        if read.is_empty() {
            return Ok(counts);
        }
        for byte in read {
            counts.lines += u64::from(*byte == b'\n');
            // Skip UTF-8 continuation bytes, which start with the bits 10.
            counts.characters += u64::from(byte & 0xc0 != 0x80);
            let is_space = matches!(byte, b' ' | b'\t'..=b'\r');
            counts.words += u64::from(!is_space && !in_word);
            in_word = !is_space;
        }
        let length = read.len();
        counts.bytes += length as u64;
        input.consume(length);
    }
}

fn print_counts(
    counts: Counts,
    flags: &str,
    width: usize,
    name: &str,
    output: &mut BufWriter<File>,
) -> Result<(), Failure> {
    let columns = [
        ('l', counts.lines),
        ('w', counts.words),
        ('m', counts.characters),
        ('c', counts.bytes),
    ];
    let chosen = columns.iter().filter(|(flag, _)| flags.contains(*flag));
    let texts: Vec<String> = chosen.map(|(_, number)| format!("{number:width$}")).collect();
    writeln!(output, "{}{name}", texts.join(" "))?;
    Ok(())
}

pub(super) fn nl(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let mut parser = args::parser(arguments);
    let (mut names, mut all) = (Vec::new(), false);
    while let Some(argument) = parser.next()? {
        match argument {
            Value(name) => names.push(name),
            Short('b') => {
                all = match args::text(&mut parser)?.as_str() {
                    "a" => true,
                    "t" => false,
                    other => return Err(Failure::Usage(format!("-b must be a or t, not `{other}`"))),
                }
            }
            other => return Err(other.unexpected().into()),
        }
    }
    let mut number = 0;
    streams.for_each_line(&names, |line, _, output| {
        if line.is_empty() && !all {
            output.write_all(b"       ")?;
        } else {
            number += 1;
            write!(output, "{number:6}\t")?;
        }
        output.write_all(line)?;
        output.write_all(b"\n")?;
        Ok(true)
    })?;
    streams.output.flush()?;
    Ok(0)
}

/// Inclusive, one-based ranges, such as `1,3-5,7-`.
struct Ranges(Vec<(usize, usize)>);

impl Ranges {
    fn parse(list: &str) -> Result<Self, Failure> {
        let end = |text: &str, open| {
            if text.is_empty() {
                Ok(open)
            } else {
                args::parse(text)
            }
        };
        let ranges = list.split(',').map(|range| {
            let (first, last) = match range.split_once('-') {
                Some((first, last)) => (end(first, 1)?, end(last, usize::MAX)?),
                None => (args::parse(range)?, args::parse(range)?),
            };
            match first {
                0 => Err(Failure::Usage(format!("`{list}`: positions start at 1"))),
                _ => Ok((first, last)),
            }
        });
        Ok(Self(ranges.collect::<Result<_, _>>()?))
    }

    fn contains(&self, position: usize) -> bool {
        self.0
            .iter()
            .any(|(first, last)| (*first..=*last).contains(&position))
    }
}

/// The unit by which `cut` cuts lines.
enum Unit {
    Bytes,
    Characters,
    Fields,
}

pub(super) fn cut(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let mut parser = args::parser(arguments);
    let (mut names, mut selection, mut delimiter, mut only_delimited) = (Vec::new(), None, b'\t', false);
    while let Some(argument) = parser.next()? {
        let unit = match argument {
            Value(name) => {
                names.push(name);
                continue;
            }
            Short('d') => {
                let text = args::text(&mut parser)?;
                let [byte] = text.as_bytes() else {
                    return Err(Failure::Usage(format!(
                        "the delimiter must be a single character, not `{text}`"
                    )));
                };
                delimiter = *byte;
                continue;
            }
            Short('s') => {
                only_delimited = true;
                continue;
            }
            Short('b') => Unit::Bytes,
            Short('c') => Unit::Characters,
            Short('f') => Unit::Fields,
            other => return Err(other.unexpected().into()),
        };
        selection = Some((unit, Ranges::parse(&args::text(&mut parser)?)?));
    }
    let (unit, ranges) = selection
        .ok_or_else(|| Failure::Usage("specify fields, characters or bytes with -f, -c or -b".to_owned()))?;
    streams.for_each_line(&names, |line, _, output| {
        let selected: Vec<u8> = match unit {
            Unit::Bytes => select(line.iter().copied().map(|byte| [byte]), &ranges).concat(),
            Unit::Characters => {
                let text = String::from_utf8_lossy(line);
                select(text.chars(), &ranges)
                    .into_iter()
                    .collect::<String>()
                    .into_bytes()
            }
            Unit::Fields if line.contains(&delimiter) => {
                select(line.split(|byte| *byte == delimiter), &ranges).join(&delimiter)
            }
            Unit::Fields if only_delimited => return Ok(true),
            Unit::Fields => line.to_vec(),
        };
        output.write_all(&selected)?;
        output.write_all(b"\n")?;
        Ok(true)
    })?;
    streams.output.flush()?;
    Ok(0)
}

fn select<T>(items: impl Iterator<Item = T>, ranges: &Ranges) -> Vec<T> {
    items
        .enumerate()
        .filter(|(index, _)| ranges.contains(index + 1))
        .map(|(_, item)| item)
        .collect()
}

/// Selects which groups of equal lines `uniq` prints, and in what format.
#[derive(Default)]
struct UniqOptions {
    count: bool,
    only_repeated: bool,
    only_single: bool,
    ignore_case: bool,
}

pub(super) fn uniq(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let mut parser = args::parser(arguments);
    let (mut names, mut options) = (Vec::new(), UniqOptions::default());
    while let Some(argument) = parser.next()? {
        match argument {
            Value(name) => names.push(name),
            Short('c') => options.count = true,
            Short('d') => options.only_repeated = true,
            Short('u') => options.only_single = true,
            Short('i') => options.ignore_case = true,
            other => return Err(other.unexpected().into()),
        }
    }
    streams.for_each_file(&names, |_, input, output| {
        let (mut first, mut line, mut times) = (Vec::new(), Vec::new(), 0);
        while next_line(input, &mut line)? {
            let (known, new) = (strip_newline(&first), strip_newline(&line));
            let same = if options.ignore_case {
                known.eq_ignore_ascii_case(new)
            } else {
                known == new
            };
            if times > 0 && same {
                times += 1;
                continue;
            }
            options.print(known, times, output)?;
            std::mem::swap(&mut first, &mut line);
            times = 1;
        }
        options.print(strip_newline(&first), times, output)
    })?;
    streams.output.flush()?;
    Ok(0)
}

impl UniqOptions {
    fn print(&self, line: &[u8], times: u64, output: &mut BufWriter<File>) -> Result<(), Failure> {
        if times == 0 || (self.only_repeated && times == 1) || (self.only_single && times > 1) {
            return Ok(());
        }
        if self.count {
            write!(output, "{times:7} ")?;
        }
        output.write_all(line)?;
        output.write_all(b"\n")?;
        Ok(())
    }
}
