//! The format of `.env` and `env_file`.

use api::message;

use crate::{reader::Reader, yaml::Node};

impl Reader<'_> {
    /// Parses the variables in an env `file`. Errors are reported at `at`, the Compose setting that names the file.
    pub(crate) fn variables_in(&mut self, at: &Node, file: &[u8]) -> Vec<(String, String)> {
        self.dotenv(at, &text::decode_verbatim(file).0)
            .unwrap_or_else(|line| {
                self.refuse(
                at,
                message!(
                    "compose.invalid-env-file",
                    "line {line} of this file of variables is invalid; use NAME=value, and close all quotes",
                    line
                ),
            );
                Vec::new()
            })
    }

    /// Returns the variables in `text`, or the number of the first invalid line.
    fn dotenv(&mut self, at: &Node, text: &str) -> Result<Vec<(String, String)>, u32> {
        let (mut variables, mut defined_here) = (Vec::new(), Vec::new());
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        for (name, template) in assignments(text.trim_start_matches('\u{feff}'))? {
            let value = match template {
                Some(template) => self.expand_privately(at, &template),
                None => self.variable(at, name),
            };
            let Some(value) = value else { continue };
            // Let later lines of the env file refer to this variable, unless the project defines a variable of the same
            // name.
            if !self.values.contains_key(name) || defined_here.binary_search(&name).is_ok() {
                if let Err(index) = defined_here.binary_search(&name) {
                    defined_here.insert(index, name);
                }
                self.values.insert(name.to_owned(), value.clone());
            }
            variables.push((name.to_owned(), value));
        }
        for name in defined_here {
            self.values.remove(name);
        }
        Ok(variables)
    }

    /// Expands the variables in `template`. Unless the template uses `${…}`, an unknown variable is reported without
    /// its name, because text after a `$` may be part of a password.
    fn expand_privately(&mut self, at: &Node, template: &str) -> Option<String> {
        let braced = template.contains("${");
        let is_unset = |rest: &str| {
            let name = rest
                .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                .next()
                .unwrap_or_default();
            name.starts_with(|c: char| !c.is_ascii_digit()) && !self.values.contains_key(name)
        };
        if !braced && template.replace("$$", "").split('$').skip(1).any(is_unset) {
            self.refuse(at, message!("compose.dollar-in-env-file", "a value in this file of variables has a $ that is not followed by a known variable; put the value in single quotes"));
            return None;
        }
        self.expand(at, template, 0)
    }
}

/// Splits a file into names and values. In the values, `$$` stands for a literal dollar sign.
fn assignments(text: &str) -> Result<Vec<(&str, Option<String>)>, u32> {
    let (mut found, mut lines) = (Vec::new(), text.lines().zip(1..));
    while let Some((line, number)) = lines.next() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let line = line
            .strip_prefix("export ")
            .or(line.strip_prefix("export\t"))
            .unwrap_or(line);
        let (name, value) = line
            .split_once(['=', ':'])
            .map_or((line, None), |(name, value)| (name, Some(value)));
        let name = name.trim();
        if name.is_empty()
            || line.contains('\0')
            || !name.chars().all(|c| c.is_alphanumeric() || "_.-[]".contains(c))
        {
            return Err(number);
        }
        let value = value
            .map(str::trim_start)
            .map(|value| match value.chars().next() {
                Some(quote @ ('"' | '\'')) => {
                    quoted(quote, &value[1..], lines.by_ref().map(|(line, _)| line)).ok_or(number)
                }
                _ => Ok(value.split(" #").next().unwrap_or(value).trim_end().to_owned()),
            });
        found.push((name, value.transpose()?));
    }
    Ok(found)
}

/// Reads up to the closing quote, which may be on a later line.
fn quoted<'a>(quote: char, first: &'a str, more: impl Iterator<Item = &'a str>) -> Option<String> {
    let mut chars = first
        .chars()
        .chain(more.flat_map(|line| "\n".chars().chain(line.chars())));
    let mut value = String::new();
    let literal = |value: &mut String, c| {
        if c == '$' {
            value.push_str("$$")
        } else {
            value.push(c)
        }
    };
    loop {
        match chars.next()? {
            c if c == quote => return Some(value),
            '\\' => match (chars.next()?, quote) {
                (c, _) if c == quote => value.push(c),
                ('n', '"') => value.push('\n'),
                ('r', '"') => value.push('\r'),
                ('t', '"') => value.push('\t'),
                (c @ ('\\' | '$'), '"') => literal(&mut value, c),
                (c, _) => {
                    value.push('\\');
                    literal(&mut value, c);
                }
            },
            c if quote == '\'' => literal(&mut value, c),
            c => value.push(c),
        }
    }
}
