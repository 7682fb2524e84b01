//! `sh -c`: a minimal shell for one-liners.
//!
//! Supports words, single and double quotes, `\`, `$NAME`, `${NAME}`, pipes, `;`, newlines, `&&` and `||`. Unsupported
//! syntax (redirections, substitutions, globs, control structures) is rejected with an error that names it.
//!
//! Parsing does no I/O. [`sh`] runs the result through [`pipeline`].

use std::ffi::OsString;

use super::{Failure, Streams, pipeline};
use crate::args;

/// The condition for running a pipeline, based on the previous pipeline's exit status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum When {
    Always,
    AfterSuccess,
    AfterFailure,
}

/// A parsed pipeline, in which each stage is a list of words.
#[derive(Debug, PartialEq, Eq)]
struct Pipeline {
    when: When,
    stages: Vec<Vec<String>>,
}

/// The tool `sh`. With `-n`, it only checks the syntax.
///
/// # Errors
/// When the line cannot be parsed or a command cannot be started.
pub(crate) fn sh(arguments: Vec<OsString>, _: Streams) -> Result<u8, Failure> {
    let mut words = args::all_utf8(arguments)?;
    if words.first().is_some_and(|word| word == "-n") {
        return commands(words.split_off(1)).map(|_| 0);
    }
    let line = line_to_run(words)?;
    let mut status = 0;
    for pipeline in parse(&line, &|name| std::env::var(name).ok())? {
        let runs = match pipeline.when {
            When::Always => true,
            When::AfterSuccess => status == 0,
            When::AfterFailure => status != 0,
        };
        if runs {
            let stages = pipeline.stages.into_iter();
            let stages = stages.map(|stage| stage.into_iter().map(OsString::from).collect());
            status = pipeline::run(stages.collect())?;
        }
    }
    Ok(status)
}

/// Returns the commands that `sh` with these arguments always runs, whatever the variables are.
///
/// # Errors
/// When the line cannot be parsed.
pub(super) fn commands(arguments: Vec<String>) -> Result<Vec<String>, Failure> {
    const UNKNOWN: &str = "\0";
    let pipelines = parse(&line_to_run(arguments)?, &|_| Some(UNKNOWN.to_owned()))?;
    let certain = pipelines
        .into_iter()
        .filter(|pipeline| pipeline.when == When::Always);
    let stages = certain.flat_map(|pipeline| pipeline.stages);
    let names = stages.filter_map(|stage| stage.into_iter().next());
    Ok(names.filter(|name| !name.contains(UNKNOWN)).collect())
}

fn line_to_run(arguments: Vec<String>) -> Result<String, Failure> {
    let mut words = arguments.into_iter();
    if words.next().as_deref() != Some("-c") {
        return Err(Failure::Usage("only `sh -c 'COMMANDS'` is supported".to_owned()));
    }
    Ok(command_line(words.collect()))
}

/// Returns the command line to run. The watchdog splits `fprocess` at spaces and ignores quotes, so `sh -c 'cat | rev'`
/// arrives as `'cat`, `|`, `rev'`. Such words are rejoined and unquoted.
fn command_line(words: Vec<String>) -> String {
    let joined = words.join(" ");
    for quote in ['\'', '"'] {
        let inner = joined
            .strip_prefix(quote)
            .and_then(|rest| rest.strip_suffix(quote));
        if let Some(inner) = inner.filter(|inner| !inner.contains(quote)) {
            return inner.to_owned();
        }
    }
    words.into_iter().next().unwrap_or_default()
}

/// Parses a line into pipelines. `variable` looks up `$NAME`, and unset variables expand to nothing.
fn parse(line: &str, variable: &dyn Fn(&str) -> Option<String>) -> Result<Vec<Pipeline>, Failure> {
    let mut parser = Parser {
        pipelines: Vec::new(),
        when: When::Always,
        stages: Vec::new(),
        words: Vec::new(),
        word: None,
    };
    let mut rest = line;
    while let Some(letter) = rest.chars().next() {
        let after = &rest[letter.len_utf8()..];
        rest = match letter {
            ' ' | '\t' => {
                parser.end_word();
                after
            }
            '#' if parser.word.is_none() => &rest[rest.find('\n').unwrap_or(rest.len())..],
            ';' | '\n' => {
                parser.end_pipeline(When::Always)?;
                after
            }
            '&' if after.starts_with('&') => {
                parser.end_pipeline(When::AfterSuccess)?;
                &after[1..]
            }
            '|' if after.starts_with('|') => {
                parser.end_pipeline(When::AfterFailure)?;
                &after[1..]
            }
            '|' => {
                parser.end_stage()?;
                after
            }
            '\'' => {
                let end = after.find('\'').ok_or_else(|| unterminated("'"))?;
                parser.word().push_str(&after[..end]);
                &after[end + 1..]
            }
            '"' => double_quoted(after, parser.word(), variable)?,
            '\\' => {
                let escaped = after.chars().next().ok_or_else(|| unterminated("\\"))?;
                parser.word().push(escaped);
                &after[escaped.len_utf8()..]
            }
            '$' => {
                let (value, after) = expand_variable(after, variable)?;
                parser.add_split(&value);
                after
            }
            '<' | '>' | '&' | '`' | '(' | ')' | '*' | '?' | '[' | '{' | '}' => {
                return Err(Failure::Usage(format!(
                    "`{letter}` is not supported here; quote it if it is meant as text"
                )));
            }
            other => {
                parser.word().push(other);
                after
            }
        };
    }
    parser.end_pipeline(When::Always)?;
    Ok(parser.pipelines)
}

struct Parser {
    pipelines: Vec<Pipeline>,
    /// The condition for running the pipeline that is currently being parsed.
    when: When,
    stages: Vec<Vec<String>>,
    words: Vec<String>,
    word: Option<String>,
}

impl Parser {
    fn word(&mut self) -> &mut String {
        self.word.get_or_insert_default()
    }

    fn end_word(&mut self) {
        self.words.extend(self.word.take());
    }

    fn end_stage(&mut self) -> Result<(), Failure> {
        self.end_word();
        if self.words.is_empty() {
            return Err(Failure::Usage("a command is missing".to_owned()));
        }
        self.stages.push(std::mem::take(&mut self.words));
        Ok(())
    }

    fn end_pipeline(&mut self, next: When) -> Result<(), Failure> {
        self.end_word();
        // `;` and newlines may follow each other; a pipe, `&&` and `||` need a command on both sides.
        let is_empty = self.words.is_empty() && self.stages.is_empty();
        if !(is_empty && self.when == When::Always && next == When::Always) {
            self.end_stage()?;
            let stages = std::mem::take(&mut self.stages);
            self.pipelines.push(Pipeline {
                when: self.when,
                stages,
            });
        }
        self.when = next;
        Ok(())
    }

    /// Adds the value of an unquoted variable, splitting it at whitespace.
    fn add_split(&mut self, value: &str) {
        let mut fields = value.split_whitespace().peekable();
        if value.starts_with(char::is_whitespace) {
            self.end_word();
        }
        while let Some(field) = fields.next() {
            self.word().push_str(field);
            if fields.peek().is_some() || value.ends_with(char::is_whitespace) {
                self.end_word();
            }
        }
    }
}

/// Appends the text up to the closing double quote to `word`, and returns the text after that quote.
fn double_quoted<'a>(
    text: &'a str,
    word: &mut String,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<&'a str, Failure> {
    let mut rest = text;
    while let Some(letter) = rest.chars().next() {
        let after = &rest[letter.len_utf8()..];
        rest = match letter {
            '"' => return Ok(after),
            '\\' if after.starts_with(['"', '\\', '$', '`']) => {
                word.push_str(&after[..1]);
                &after[1..]
            }
            '$' => {
                let (value, after) = expand_variable(after, variable)?;
                word.push_str(&value);
                after
            }
            '`' => return Err(Failure::Usage("` is not supported".to_owned())),
            other => {
                word.push(other);
                after
            }
        };
    }
    Err(unterminated("\""))
}

/// Expands the variable at the start of `text`, and returns its value and the remaining text.
fn expand_variable<'a>(
    text: &'a str,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<(String, &'a str), Failure> {
    if text.starts_with('(') {
        return Err(Failure::Usage("$(…) is not supported".to_owned()));
    }
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    if let Some(inside) = text.strip_prefix('{') {
        let end = inside.find('}').ok_or_else(|| unterminated("${"))?;
        let name = &inside[..end];
        if name.is_empty() || !name.chars().all(is_name) {
            return Err(Failure::Usage(format!("${{{name}}} is not supported")));
        }
        return Ok((variable(name).unwrap_or_default(), &inside[end + 1..]));
    }
    let length = text.find(|letter| !is_name(letter)).unwrap_or(text.len());
    match length {
        0 => Ok(("$".to_owned(), text)),
        _ => Ok((variable(&text[..length]).unwrap_or_default(), &text[length..])),
    }
}

fn unterminated(token: &str) -> Failure {
    Failure::Usage(format!("unterminated {token}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<Vec<Pipeline>, Failure> {
        let variable = |name: &str| match name {
            "NAME" => Some("pi".to_owned()),
            "TWO" => Some("a  b".to_owned()),
            _ => None,
        };
        parse(line, &variable)
    }

    fn words(line: &str) -> Vec<String> {
        parsed(line).unwrap().remove(0).stages.remove(0)
    }

    #[test]
    fn words_are_split_at_unquoted_whitespace() {
        assert_eq!(words("echo a  b"), ["echo", "a", "b"]);
        assert_eq!(words(r#"echo 'a  b' "c d" e\ f"#), ["echo", "a  b", "c d", "e f"]);
        assert_eq!(words(r#"echo "" ''"#), ["echo", "", ""]);
        assert_eq!(words("echo 'a|b;c&&d'"), ["echo", "a|b;c&&d"]);
        assert_eq!(words("echo a # b"), ["echo", "a"]);
    }

    #[test]
    fn variables_are_expanded_except_in_single_quotes() {
        assert_eq!(
            words(r#"echo $NAME-1 ${NAME}x "$NAME" '$NAME' $"#),
            ["echo", "pi-1", "pix", "pi", "$NAME", "$"]
        );
        assert_eq!(
            words(r#"echo $TWO "$TWO" x${TWO}y $UNSET"#),
            ["echo", "a", "b", "a  b", "xa", "by"]
        );
    }

    #[test]
    fn pipes_and_conditional_operators_are_parsed() {
        let pipeline = |when, stages: &[&str]| Pipeline {
            when,
            stages: stages.iter().map(|word| vec![(*word).to_owned()]).collect(),
        };
        assert_eq!(
            parsed("a | b && c || d; e\n").unwrap(),
            [
                pipeline(When::Always, &["a", "b"]),
                pipeline(When::AfterSuccess, &["c"]),
                pipeline(When::AfterFailure, &["d"]),
                pipeline(When::Always, &["e"]),
            ]
        );
    }

    #[test]
    fn error_names_the_unsupported_syntax() {
        for (line, part) in [
            ("cat > /etc/passwd", ">"),
            ("echo $(date)", "$(…)"),
            ("echo `date`", "`"),
            ("sleep 1 &", "&"),
            ("ls *", "*"),
            ("| cat", "missing"),
            ("cat |", "missing"),
            ("a && ", "missing"),
            ("echo 'a", "unterminated '"),
        ] {
            let message = parsed(line).unwrap_err().to_string();
            assert!(message.contains(part), "{line}: {message}");
        }
    }

    #[test]
    fn quoted_arguments_that_the_watchdog_split_are_rejoined() {
        let split = ["'cat", "|", "rev'"].map(str::to_owned).to_vec();
        assert_eq!(command_line(split), "cat | rev");
        assert_eq!(
            command_line(vec!["echo $0".to_owned(), "name".to_owned()]),
            "echo $0"
        );
        assert_eq!(command_line(vec!["'a' 'b'".to_owned()]), "'a' 'b'");
    }
}
