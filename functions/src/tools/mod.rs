//! The table of tools and their shared code for streams and file operands.
//!
//! Each tool takes its arguments and the standard streams, and returns an exit status. Tools work on bytes unless they
//! specifically handle characters, and implement the common subset of their POSIX and GNU counterparts.

mod dd;
mod digest;
mod grep;
mod helpers;
mod lines;
mod ls;
mod pattern;
pub(crate) mod pipeline;
mod print;
mod sed;
mod shell;
mod sort;
mod streams;
mod system;
mod tr;

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read as _, Write as _};
use std::os::fd::{AsFd, OwnedFd};
use std::thread;

use crate::failure::Failure;

/// The size of a tool's I/O buffers, which matches the capacity of a pipe.
const BUFFER: usize = 64 * 1024;

/// A built-in command-line tool.
pub(crate) struct Tool {
    pub(crate) name: &'static str,
    pub(crate) sentence: &'static str,
    pub(crate) run: fn(Vec<OsString>, Streams) -> Result<u8, Failure>,
}

macro_rules! tools {
    ($($name:literal $run:path, $sentence:literal;)*) => {
        /// Every tool, by name.
        pub(crate) const TOOLS: &[Tool] = &[$(Tool { name: $name, sentence: $sentence, run: $run }),*];
    };
}

tools! {
    "base64" digest::base64, "Encodes base64, or decodes it with -d.";
    "call" helpers::call, "Calls a function with the given data or its input, and prints the response (-t TYPE).";
    "cat" streams::cat, "Prints its input or the given files.";
    "cut" lines::cut, "Selects fields (-f, -d) or characters (-c, -b) from each line.";
    "date" system::date, "Prints the time in UTC, optionally in a +FORMAT.";
    "dd" dd::dd, "Copies blocks of data (if= of= bs= count= skip= seek= conv= status=).";
    "echo" print::echo, "Prints its arguments.";
    "env" system::env, "Prints the environment, or runs a command in a modified one.";
    "false" system::fail, "Fails.";
    "grep" grep::grep, "Prints lines that match a pattern (-v -i -n -c -o -q -w -x -E -F).";
    "head" streams::head, "Prints the first lines (-n) or bytes (-c).";
    "hostname" system::hostname, "Prints the name of this computer or container.";
    "kv" helpers::kv, "Uses the function's key-value store: get, set, add, delete or keys.";
    "ls" ls::ls, "Lists files (-a -A -l -h -d -r -t -S -1).";
    "md5sum" digest::md5sum, "Prints MD5 checksums.";
    "nl" lines::nl, "Numbers lines.";
    "printenv" system::printenv, "Prints all environment variables, or the given ones.";
    "printf" print::printf, "Formats and prints its arguments.";
    "publish" helpers::publish, "Publishes the given data or its input to an MQTT topic.";
    "rev" streams::rev, "Reverses each line.";
    "sed" sed::sed, "Edits all, /matching/ or numbered lines with s/…/…/, d, p and q.";
    "seq" print::seq, "Prints a sequence of numbers.";
    "sh" shell::sh, "Runs -c 'tool | tool; tool && tool', with quotes and $VARIABLES.";
    "sha256sum" digest::sha256sum, "Prints SHA-256 checksums.";
    "sha512sum" digest::sha512sum, "Prints SHA-512 checksums.";
    "sleep" system::sleep, "Waits for the given number of seconds.";
    "sort" sort::sort, "Sorts lines (-n -r -u -f -k -t).";
    "tac" streams::tac, "Prints lines in reverse order.";
    "tail" streams::tail, "Prints the last lines (-n) or bytes (-c).";
    "tee" streams::tee, "Copies its input to its output and to files.";
    "tr" tr::tr, "Translates, deletes (-d) or squeezes (-s) characters.";
    "true" system::succeed, "Succeeds.";
    "uname" system::uname, "Prints system information.";
    "uniq" lines::uniq, "Removes adjacent duplicate lines (-c -d -u -i).";
    "wc" lines::wc, "Counts lines, words and bytes.";
    "yes" streams::yes, "Prints y, or its arguments, repeatedly.";
}

/// Looks up a tool by name.
pub(crate) fn find(name: &str) -> Option<&'static Tool> {
    TOOLS.iter().find(|tool| tool.name == name)
}

/// Buffered standard input and output.
pub(crate) struct Streams {
    pub(crate) input: BufReader<File>,
    pub(crate) output: BufWriter<File>,
}

impl Streams {
    /// Opens this process's standard streams.
    ///
    /// # Errors
    /// If either is closed.
    pub(crate) fn standard() -> Result<Self, Failure> {
        let input = File::from(io::stdin().as_fd().try_clone_to_owned()?);
        let output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        Ok(Self {
            input: BufReader::with_capacity(BUFFER, input),
            output: BufWriter::with_capacity(BUFFER, output),
        })
    }

    /// Skips a byte order mark, which would otherwise be counted, reversed or hashed with the user's text. Input that
    /// is marked as UTF-16 is converted to UTF-8.
    ///
    /// # Errors
    /// If the input cannot be read.
    pub(crate) fn skip_bom(&mut self) -> io::Result<()> {
        // One read is enough, because programs write the whole mark at once.
        let start = self.input.fill_buf()?;
        if start.starts_with("\u{feff}".as_bytes()) {
            self.input.consume('\u{feff}'.len_utf8());
        } else if text::decode_with_bom(&start[..start.len() / 2 * 2]).is_some() {
            let mut bytes = Vec::new();
            self.input.read_to_end(&mut bytes)?;
            let text = text::decode_with_bom(&bytes).map_or(bytes, String::into_bytes);
            let (reader, mut writer) = io::pipe()?;
            // The thread exits once the tool has read all the text, or when the tool exits.
            thread::spawn(move || writer.write_all(&text));
            self.input = BufReader::with_capacity(BUFFER, File::from(OwnedFd::from(reader)));
        }
        Ok(())
    }

    /// Calls `each` with the name and contents of every file in `names`. An empty list or `-` means standard input.
    ///
    /// # Errors
    /// Stops at the first unreadable file or the first error from `each`.
    pub(crate) fn for_each_file(
        &mut self,
        names: &[OsString],
        mut each: impl FnMut(&OsStr, &mut BufReader<File>, &mut BufWriter<File>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if names.is_empty() {
            self.skip_bom()?;
            return each(OsStr::new("-"), &mut self.input, &mut self.output);
        }
        for name in names {
            if name == "-" {
                self.skip_bom()?;
                each(name, &mut self.input, &mut self.output)?;
            } else {
                each(name, &mut open(name)?, &mut self.output)?;
            }
        }
        Ok(())
    }

    /// Like [`Self::for_each_file`], but line by line. `each` receives a line, without the newline, and a line number
    /// that continues across files. It returns whether to keep reading.
    ///
    /// # Errors
    /// See [`Self::for_each_file`].
    pub(crate) fn for_each_line(
        &mut self,
        names: &[OsString],
        mut each: impl FnMut(&[u8], u64, &mut BufWriter<File>) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let mut number = 0;
        let mut more = true;
        let mut line = Vec::new();
        self.for_each_file(names, |_, input, output| {
            while more && next_line(input, &mut line)? {
                number += 1;
                more = each(strip_newline(&line), number, output)?;
            }
            Ok(())
        })
    }
}

/// Opens a file named as an operand.
pub(crate) fn open(name: &OsStr) -> Result<BufReader<File>, Failure> {
    let file = File::open(name).map_err(|source| Failure::File {
        name: name.to_string_lossy().into_owned(),
        source,
    })?;
    Ok(BufReader::with_capacity(BUFFER, file))
}

/// Reads the next line, including its line ending, into `line`. Returns `false` at the end of the input.
pub(crate) fn next_line(input: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<bool> {
    line.clear();
    Ok(input.read_until(b'\n', line)? > 0)
}

/// Returns the line without its final newline.
pub(crate) fn strip_newline(line: &[u8]) -> &[u8] {
    line.strip_suffix(b"\n").unwrap_or(line)
}
