//! Parses typed values. If a value has the wrong type, the method that reads it records an error and returns `None` or
//! an empty result.

use std::{collections::BTreeMap, str::FromStr};

use api::{Cpu, Memory, message};

use crate::{
    messages::expected,
    paths,
    reader::Reader,
    yaml::{Node, Value},
};

impl Reader<'_> {
    pub(crate) fn invalid<T>(&mut self, at: &Node, example: &str) -> Option<T> {
        if !matches!(at.value, Value::Unknown) {
            self.refuse(at, expected(example));
        }
        None
    }

    /// Reads a scalar with `parse`.
    pub(crate) fn parsed<'n, T>(
        &mut self,
        at: &'n Node,
        example: &str,
        parse: impl FnOnce(&'n str) -> Option<T>,
    ) -> Option<T> {
        at.as_str()
            .filter(|text| !text.contains('\0'))
            .and_then(parse)
            .or_else(|| self.invalid(at, example))
    }

    pub(crate) fn text<'n>(&mut self, at: &'n Node) -> Option<&'n str> {
        self.parsed(at, "\"text\"", Some)
    }

    /// Reads a string, treating an empty one as unset.
    pub(crate) fn string(&mut self, at: &Node) -> Option<String> {
        self.text(at).filter(|text| !text.is_empty()).map(str::to_owned)
    }

    pub(crate) fn name(&mut self, at: &Node) -> Option<String> {
        self.parsed(at, "my-name", |name| {
            paths::is_name(name).then(|| name.to_owned())
        })
    }

    pub(crate) fn flag(&mut self, at: &Node) -> bool {
        let flag = self.parsed(at, "true", |text| match text.to_ascii_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Some(true),
            "false" | "no" | "n" | "off" => Some(false),
            _ => None,
        });
        flag.unwrap_or(false)
    }

    pub(crate) fn number<T: FromStr>(&mut self, at: &Node) -> Option<T> {
        self.parsed(at, "3", |text| text.parse().ok())
    }

    pub(crate) fn millis(&mut self, at: &Node) -> Option<u64> {
        // The duration must fit Docker's representation, a 63-bit count of nanoseconds.
        let fits = |millis: &u64| *millis < 1 << 43;
        self.parsed(at, "1m30s", |text| {
            u64::try_from(text::duration::parse(text)?.as_millis())
                .ok()
                .filter(fits)
        })
    }

    /// Reads a size. Its units are powers of 1024, and 0 means unset.
    pub(crate) fn memory(&mut self, at: &Node) -> Option<Memory> {
        let memory = self.parsed(at, "256m", |text| {
            let text = text.to_ascii_lowercase();
            let text = text
                .strip_suffix("ib")
                .or(text.strip_suffix('b'))
                .unwrap_or(&text);
            let number = text.trim_end_matches(['k', 'm', 'g', 't']);
            let power = ["", "k", "m", "g", "t"]
                .iter()
                .position(|unit| *unit == &text[number.len()..])?;
            scaled(number.trim_end(), 1 << (10 * power)).filter(|bytes| *bytes < 1 << 50)
        });
        memory.filter(|bytes| *bytes > 0).map(Memory::from_bytes)
    }

    pub(crate) fn cpus(&mut self, at: &Node) -> Option<Cpu> {
        let millis = self.parsed(at, "0.5", |text| u32::try_from(scaled(text, 1000)?).ok());
        millis.filter(|millis| *millis > 0).map(Cpu::from_millis)
    }

    pub(crate) fn list<'n>(&mut self, at: &'n Node) -> &'n [Node] {
        match &at.value {
            Value::List(list) => list,
            Value::Null => &[],
            _ => self.invalid(at, "[a, b]").unwrap_or_default(),
        }
    }

    /// Reads a list. A single scalar is treated as a list of one item.
    pub(crate) fn one_or_more<'n>(&mut self, at: &'n Node) -> &'n [Node] {
        if at.as_str().is_some() {
            std::slice::from_ref(at)
        } else {
            self.list(at)
        }
    }

    pub(crate) fn strings(&mut self, at: &Node) -> Vec<String> {
        self.one_or_more(at)
            .iter()
            .filter_map(|item| self.text(item).map(str::to_owned))
            .collect()
    }

    /// Returns the entries of a mapping whose keys the user chooses.
    pub(crate) fn entries<'n>(&mut self, at: &'n Node) -> Vec<(&'n str, &'n Node)> {
        match &at.value {
            Value::Map(map) => map.iter().map(|(key, node)| (key.as_str(), node)).collect(),
            Value::Null => Vec::new(),
            _ => self.invalid(at, "key: value").unwrap_or_default(),
        }
    }

    /// Returns the settings in a mapping, without `x-` extension keys. Settings that have no value are reported and
    /// left out.
    pub(crate) fn settings<'n>(&mut self, at: &'n Node) -> Vec<(&'n str, &'n Node)> {
        let mut entries = self.entries(at);
        entries.retain(|(key, _)| !key.starts_with("x-"));
        for (_, node) in entries.iter().filter(|(_, node)| node.is_null()) {
            self.ignore(node, message!("compose.empty", "this key has no value"));
        }
        entries.retain(|(_, node)| !node.is_null());
        entries
    }

    /// If `at` is a mapping, rejects every key that is not listed in `known`.
    pub(crate) fn only_keys(&mut self, at: &Node, known: &[&str]) {
        if at.is_map() {
            for (key, node) in self.settings(at) {
                if !known.contains(&key) {
                    self.unknown(node);
                }
            }
        }
    }

    /// Reads a mapping, or a list of `NAME=VALUE`.
    pub(crate) fn pairs<'n>(&mut self, at: &'n Node) -> Vec<(&'n Node, &'n str, Option<&'n str>)> {
        if at.is_map() {
            let entries = self.entries(at).into_iter();
            return entries
                .filter_map(|(name, node)| {
                    Some((
                        node,
                        name,
                        if node.is_null() {
                            None
                        } else {
                            Some(self.text(node)?)
                        },
                    ))
                })
                .collect();
        }
        let split = |text: &'n str| {
            text.split_once('=')
                .map_or((text, None), |(name, value)| (name, Some(value)))
        };
        let items = self.list(at).iter();
        items
            .filter_map(|item| {
                self.parsed(item, "NAME=value", |text| Some(split(text)))
                    .map(|(name, value)| (item, name, value))
            })
            .collect()
    }

    /// Reads variables for a container or a build. A variable listed without a value inherits the project variable of
    /// the same name, if there is one.
    pub(crate) fn environment(&mut self, at: &Node) -> BTreeMap<String, Option<String>> {
        let mut variables = BTreeMap::new();
        for (node, name, value) in self.pairs(at) {
            if name.is_empty() || name.contains('=') {
                self.invalid::<()>(node, "NAME=value");
                continue;
            }
            let value = value.map(str::to_owned).or_else(|| {
                let value = self.variable(node, name);
                if value.is_none() {
                    self.ignore(
                        node,
                        message!(
                            "compose.not-passed",
                            "this variable has no value, so it is not set"
                        ),
                    );
                }
                value
            });
            variables.insert(name.to_owned(), value);
        }
        variables
    }

    /// Reads a path in a container.
    pub(crate) fn target(&mut self, at: &Node, path: &str) -> Option<String> {
        let path = paths::normalise(path);
        if path
            .strip_prefix('/')
            .is_some_and(|rest| paths::is_inside(rest.trim_start_matches('~')))
        {
            return Some(path);
        }
        self.refuse(
            at,
            message!(
                "compose.invalid-target",
                "the path in the container must be absolute, such as /data"
            ),
        );
        None
    }
}

/// Multiplies a decimal number by `unit`, and rounds down.
fn scaled(number: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    u64::try_from(digits.checked_mul(unit.into())? / divisor).ok()
}

/// Splits a command into words as Compose does, stopping at any shell operator. The returned flag is false if an
/// operator cut the command short. Returns `None` if a quote is left open.
pub(crate) fn words(command: &str) -> Option<(Vec<String>, bool)> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut chars = command.chars();
    while let Some(c) = chars.next() {
        match (c, quote) {
            ('\\', None | Some('"')) => word.get_or_insert_default().push(match chars.next()? {
                'n' => '\n',
                't' => '\t',
                c => c,
            }),
            (';' | '&' | '|' | '<' | '>', None) => {
                // In `2>file`, the number belongs to the operator.
                words.extend(word.filter(|word| c != '>' || word.parse::<u8>().is_err()));
                return Some((words, false));
            }
            ('"' | '\'', None) => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            _ if quote == Some(c) => quote = None,
            (' ' | '\t' | '\r' | '\n', None) => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    quote.is_none().then_some((words, true))
}
