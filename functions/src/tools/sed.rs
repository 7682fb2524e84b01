//! The subset of `sed` that is common in one-liners: `s/old/new/2gip`, `d`, `p` and `q`. A command applies to all
//! lines, or to those selected by a line number, a pattern, `$` (the last line) or a range of these.

use std::ffi::OsString;
use std::io::{BufRead, Write};
use std::str::FromStr;

use lexopt::prelude::{Short, Value};
use regex_lite::Regex;

use super::pattern::Dialect;
use super::{Failure, Streams, next_line, strip_newline};
use crate::args;

/// Selects the lines that a command applies to.
enum Address {
    Number(u64),
    Last,
    Matching(Regex),
}

impl Address {
    fn matches(&self, line: &str, number: u64, is_last: bool) -> bool {
        match self {
            Self::Number(expected) => *expected == number,
            Self::Last => is_last,
            Self::Matching(pattern) => pattern.is_match(line),
        }
    }
}

/// The operation to apply to a selected line.
enum Action {
    Substitute(Substitution),
    Delete,
    Print,
    Quit,
}

/// `s/pattern/replacement/flags`.
struct Substitution {
    pattern: Regex,
    replacement: Vec<ReplacementPart>,
    /// The 1-based index of the first match to replace in a line.
    first: usize,
    /// Whether later matches are also replaced.
    all: bool,
    print: bool,
}

enum ReplacementPart {
    Text(String),
    /// A capture group. Group 0 is the whole match.
    Group(usize),
}

struct Command {
    from: Option<Address>,
    to: Option<Address>,
    negate: bool,
    action: Action,
    /// Whether the current line is within the address range.
    in_range: bool,
}

pub(super) fn sed(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let mut parser = args::parser(arguments);
    let (mut names, mut scripts, mut quiet, mut extended) = (Vec::new(), Vec::new(), false, false);
    while let Some(argument) = parser.next()? {
        match argument {
            Value(name) => names.push(name),
            Short('n') => quiet = true,
            Short('E' | 'r') => extended = true,
            Short('e') => scripts.push(args::text(&mut parser)?),
            other => return Err(other.unexpected().into()),
        }
    }
    if scripts.is_empty() {
        if names.is_empty() {
            return Err(Failure::Usage("a script is missing".to_owned()));
        }
        scripts.push(args::utf8(names.remove(0))?);
    }
    let script = scripts.join("\n");
    let mut commands = ScriptParser {
        rest: &script,
        extended,
    }
    .commands()?;
    let (mut line, mut number, mut quit) = (Vec::new(), 0, false);
    streams.for_each_file(&names, |_, input, output| {
        while !quit && next_line(input, &mut line)? {
            number += 1;
            let is_last = input.fill_buf()?.is_empty();
            let mut text = String::from_utf8_lossy(strip_newline(&line)).into_owned();
            let end = &line[strip_newline(&line).len()..];
            let mut deleted = false;
            for command in &mut commands {
                if !command.applies(&text, number, is_last) {
                    continue;
                }
                match &command.action {
                    Action::Substitute(substitution) => {
                        if let Some(changed) = substitution.apply(&text) {
                            text = changed;
                            if substitution.print {
                                writeln!(output, "{text}")?;
                            }
                        }
                    }
                    Action::Delete => deleted = true,
                    Action::Print => writeln!(output, "{text}")?,
                    Action::Quit => quit = true,
                }
                if deleted || quit {
                    break;
                }
            }
            if !deleted && !quiet {
                output.write_all(text.as_bytes())?;
                output.write_all(end)?;
            }
        }
        Ok(())
    })?;
    streams.output.flush()?;
    Ok(0)
}

impl Command {
    fn applies(&mut self, line: &str, number: u64, is_last: bool) -> bool {
        let selected = match (&self.from, &self.to) {
            (None, _) => true,
            (Some(address), None) => address.matches(line, number, is_last),
            (Some(_), Some(to)) if self.in_range => {
                // The range also ends if its last line number has already passed.
                let ended =
                    to.matches(line, number, is_last) || matches!(to, Address::Number(end) if *end <= number);
                self.in_range = !ended;
                !matches!(to, Address::Number(end) if *end < number)
            }
            (Some(from), Some(to)) => {
                let starts = from.matches(line, number, is_last);
                self.in_range = starts && !matches!(to, Address::Number(end) if *end <= number);
                starts
            }
        };
        selected != self.negate
    }
}

impl Substitution {
    /// Returns the line with its matches replaced, or `None` if nothing matched.
    fn apply(&self, line: &str) -> Option<String> {
        let mut changed = String::with_capacity(line.len());
        let mut copied = 0;
        let mut has_match = false;
        let limit = if self.all { usize::MAX } else { 1 };
        for captures in self.pattern.captures_iter(line).skip(self.first - 1).take(limit) {
            let whole = captures.get(0)?;
            changed.push_str(&line[copied..whole.start()]);
            for part in &self.replacement {
                match part {
                    ReplacementPart::Text(text) => changed.push_str(text),
                    ReplacementPart::Group(group) => {
                        changed.push_str(captures.get(*group).map_or("", |group| group.as_str()))
                    }
                }
            }
            copied = whole.end();
            has_match = true;
        }
        changed.push_str(&line[copied..]);
        has_match.then_some(changed)
    }
}

/// Parses a `sed` script into commands.
struct ScriptParser<'a> {
    rest: &'a str,
    extended: bool,
}

impl ScriptParser<'_> {
    fn commands(mut self) -> Result<Vec<Command>, Failure> {
        let mut commands = Vec::new();
        loop {
            self.rest = self.rest.trim_start_matches([' ', '\t', ';', '\n']);
            if self.rest.is_empty() {
                return Ok(commands);
            }
            commands.push(self.command()?);
        }
    }

    fn next(&mut self) -> Option<char> {
        let letter = self.rest.chars().next()?;
        self.rest = &self.rest[letter.len_utf8()..];
        Some(letter)
    }

    fn next_if(&mut self, expected: char) -> bool {
        let is_next = self.rest.starts_with(expected);
        if is_next {
            self.next();
        }
        is_next
    }

    fn command(&mut self) -> Result<Command, Failure> {
        let from = self.address()?;
        let to = if from.is_some() && self.next_if(',') {
            self.address()?
        } else {
            None
        };
        self.rest = self.rest.trim_start();
        let negate = self.next_if('!');
        let action = match self.next() {
            Some('d') => Action::Delete,
            Some('p') => Action::Print,
            Some('q') => Action::Quit,
            Some('s') => self.substitution()?,
            other => {
                let name = other.map_or_else(String::new, String::from);
                return Err(Failure::Usage(format!(
                    "unknown command `{name}`: use s, d, p or q"
                )));
            }
        };
        self.rest = self.rest.trim_start_matches([' ', '\t']);
        if !self.rest.is_empty() && !self.rest.starts_with([';', '\n']) {
            return Err(Failure::Usage(format!("cannot parse `{}`", self.rest)));
        }
        Ok(Command {
            from,
            to,
            negate,
            action,
            in_range: false,
        })
    }

    fn address(&mut self) -> Result<Option<Address>, Failure> {
        if self.next_if('$') {
            return Ok(Some(Address::Last));
        }
        if self.next_if('/') {
            let pattern = self.read_until('/')?;
            return Ok(Some(Address::Matching(self.dialect(false).compile(&pattern)?)));
        }
        if self.rest.starts_with(|letter: char| letter.is_ascii_digit()) {
            return Ok(Some(Address::Number(self.digits()?)));
        }
        Ok(None)
    }

    fn dialect(&self, ignore_case: bool) -> Dialect {
        Dialect {
            extended: self.extended,
            ignore_case,
            ..Dialect::default()
        }
    }

    fn substitution(&mut self) -> Result<Action, Failure> {
        let delimiter = self
            .next()
            .ok_or_else(|| Failure::Usage("s needs a pattern".to_owned()))?;
        let (pattern, replacement) = (self.read_until(delimiter)?, self.read_until(delimiter)?);
        let (mut first, mut all, mut print, mut ignore_case) = (1, false, false, false);
        loop {
            if self.next_if('g') {
                all = true;
            } else if self.next_if('p') {
                print = true;
            } else if self.next_if('i') || self.next_if('I') {
                ignore_case = true;
            } else if self.rest.starts_with(|letter: char| matches!(letter, '1'..='9')) {
                first = self.digits()?;
            } else {
                break;
            }
        }
        let pattern = self.dialect(ignore_case).compile(&pattern)?;
        let replacement = replacement_parts(&replacement);
        Ok(Action::Substitute(Substitution {
            pattern,
            replacement,
            first,
            all,
            print,
        }))
    }

    /// Parses a decimal number.
    fn digits<T: FromStr>(&mut self) -> Result<T, Failure> {
        let length = self
            .rest
            .find(|letter: char| !letter.is_ascii_digit())
            .unwrap_or(self.rest.len());
        let number = args::parse(&self.rest[..length])?;
        self.rest = &self.rest[length..];
        Ok(number)
    }

    /// Reads up to the next unescaped `delimiter`, unescaping any escaped delimiters on the way.
    fn read_until(&mut self, delimiter: char) -> Result<String, Failure> {
        let mut text = String::new();
        while let Some(letter) = self.next() {
            if letter == delimiter {
                return Ok(text);
            }
            if letter == '\\' {
                match self.next() {
                    Some(escaped) if escaped == delimiter => text.push(delimiter),
                    Some('n') => text.push('\n'),
                    Some(other) => text.extend(['\\', other]),
                    None => break,
                }
            } else {
                text.push(letter);
            }
        }
        Err(Failure::Usage(format!("the closing `{delimiter}` is missing")))
    }
}

/// Parses a replacement, in which `&` is the whole match and `\1` is the first group.
fn replacement_parts(replacement: &str) -> Vec<ReplacementPart> {
    let mut chunks = Vec::new();
    let mut text = String::new();
    let mut letters = replacement.chars();
    while let Some(letter) = letters.next() {
        let group = match letter {
            '&' => Some(0),
            '\\' => match letters.next() {
                Some(digit @ '0'..='9') => digit.to_digit(10).and_then(|group| usize::try_from(group).ok()),
                Some('t') => {
                    text.push('\t');
                    None
                }
                Some(other) => {
                    text.push(other);
                    None
                }
                None => None,
            },
            other => {
                text.push(other);
                None
            }
        };
        if let Some(group) = group {
            chunks.push(ReplacementPart::Text(std::mem::take(&mut text)));
            chunks.push(ReplacementPart::Group(group));
        }
    }
    chunks.push(ReplacementPart::Text(text));
    chunks
}
