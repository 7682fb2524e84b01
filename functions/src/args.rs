//! Small helpers around `lexopt`, which reads the tools' options.

use std::ffi::OsString;
use std::str::FromStr;

use crate::failure::Failure;

/// The path of this executable, whatever it is called in an image.
pub(crate) const THIS_PROGRAM: &str = "/proc/self/exe";

/// Returns a parser for the arguments after a tool's name.
pub(crate) fn parser(arguments: Vec<OsString>) -> lexopt::Parser {
    lexopt::Parser::from_args(arguments)
}

/// Returns the current option's value as text.
pub(crate) fn text(parser: &mut lexopt::Parser) -> Result<String, Failure> {
    utf8(parser.value()?)
}

/// Parses the current option's value.
pub(crate) fn value<T: FromStr>(parser: &mut lexopt::Parser) -> Result<T, Failure> {
    parse(&text(parser)?)
}

pub(crate) fn parse<T: FromStr>(text: &str) -> Result<T, Failure> {
    text.parse()
        .map_err(|_| Failure::Usage(format!("`{text}` is not a valid number")))
}

pub(crate) fn utf8(word: OsString) -> Result<String, Failure> {
    word.into_string()
        .map_err(|word| Failure::Usage(format!("`{}` is not valid UTF-8", word.to_string_lossy())))
}

/// Converts all arguments to strings.
pub(crate) fn all_utf8(words: Vec<OsString>) -> Result<Vec<String>, Failure> {
    words.into_iter().map(utf8).collect()
}
