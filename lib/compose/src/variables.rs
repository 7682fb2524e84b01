//! Interpolation: `$NAME`, `${NAME}` and the forms with `-`, `?` and `+`.

use api::{
    message,
    v1::{AppVariable, Verdict},
};

use crate::{
    messages::too_large,
    reader::Reader,
    yaml::{Node, Tag, Value},
};

/// The maximum nesting depth of default values, as in `${A:-${B:-x}}`.
const MAX_DEPTH: usize = 8;

impl Reader<'_> {
    /// Interpolates every scalar in `node`, and sets each YAML node's key path, such as `services.db.image`.
    pub(crate) fn interpolate(&mut self, node: &mut Node, key: String) -> Option<()> {
        node.key = key;
        self.spend(node, node.key.len())?;
        match &mut node.value {
            _ if node.tag == Some(Tag::Reset) => {}
            Value::Text(text) => {
                let written = std::mem::take(text);
                node.value = self.expand(node, &written, 0).map_or(Value::Unknown, Value::Text);
                node.written = written.chars().take(200).collect();
            }
            Value::List(list) => list
                .iter_mut()
                .try_for_each(|item| self.interpolate(item, node.key.clone()))?,
            Value::Map(map) => {
                for (name, child) in map {
                    match node.key.as_str() {
                        // Skip top-level `x-` keys. They take effect only through YAML aliases, and each alias is a
                        // copy that is interpolated where it is used.
                        "" if name.starts_with("x-") => {}
                        "" => self.interpolate(child, name.clone())?,
                        // A service's labels are ignored, so their variables need no values.
                        parent
                            if name == "labels"
                                && parent.rsplit_once('.').is_some_and(|(top, _)| top == "services") =>
                        {
                            child.key = format!("{parent}.{name}");
                        }
                        parent => self.interpolate(child, format!("{parent}.{name}"))?,
                    }
                }
            }
            Value::Null | Value::Unknown => {}
        }
        Some(())
    }

    /// Returns the value of a variable, and records that the file uses it.
    pub(crate) fn variable(&mut self, at: &Node, name: &str) -> Option<String> {
        self.spend(at, 100 + self.values.get(name).map_or(0, String::len))?;
        let value = self.values.get(name).cloned();
        self.variables
            .entry(name.to_owned())
            .or_insert_with(|| AppVariable {
                name: name.to_owned(),
                is_set: value.is_some(),
                default: None,
                hint: None,
                is_password: is_password(name),
            });
        value
    }

    /// Returns `text` with its variables substituted, or reports every error and returns `None`.
    pub(crate) fn expand(&mut self, at: &Node, text: &str, depth: usize) -> Option<String> {
        if depth > MAX_DEPTH {
            self.refuse(at, too_large());
            return None;
        }
        let (mut result, mut complete, mut rest) = (String::new(), true, text);
        while let Some((before, after)) = rest.split_once('$') {
            result.push_str(before);
            let (name, after_name) = split_name(after);
            let value;
            (value, rest) = if let Some(inner) = after.strip_prefix('{') {
                let Some(end) = closing_brace(inner) else {
                    return self.invalid_variable(at);
                };
                (self.substitute(at, &inner[..end], depth), &inner[end + 1..])
            } else if name.is_empty() {
                (Some("$".to_owned()), after.strip_prefix('$').unwrap_or(after))
            } else {
                (self.substitute(at, name, depth), after_name)
            };
            complete &= value.is_some();
            result.extend(value);
        }
        complete.then(|| result + rest)
    }

    /// Evaluates the text between `${` and `}`.
    fn substitute(&mut self, at: &Node, inner: &str, depth: usize) -> Option<String> {
        let (name, rest) = split_name(inner);
        let operation = rest.strip_prefix(':').unwrap_or(rest);
        if name.is_empty() || !(rest.is_empty() || operation.starts_with(['-', '?', '+'])) {
            return self.invalid_variable(at);
        }
        let (operator, argument) = operation.split_at(operation.len().min(1));
        let value = self
            .variable(at, name)
            .filter(|value| !(rest.starts_with(':') && value.is_empty()));
        let variable = self.variables.get_mut(name)?;
        match operator {
            "-" => _ = variable.default.get_or_insert_with(|| argument.to_owned()),
            "+" => _ = variable.default.get_or_insert_default(),
            "?" if !argument.is_empty() => variable.hint = Some(argument.to_owned()),
            _ => {}
        }
        match (operator, value) {
            ("-", None) | ("+", Some(_)) => self.expand(at, argument, depth + 1),
            ("+", None) => Some(String::new()),
            (_, Some(value)) => Some(value),
            (_, None) => {
                if self.missing.insert(name.to_owned()) {
                    let reason = message!(
                        "compose.variable-missing",
                        "the variable {name} is not set; give it a value",
                        name
                    );
                    self.report(at, Verdict::Missing, reason);
                }
                None
            }
        }
    }

    fn invalid_variable(&mut self, at: &Node) -> Option<String> {
        self.refuse(
            at,
            message!(
                "compose.invalid-variable",
                "invalid variable; use a form such as {example}, or $$ for a dollar sign",
                example = "${NAME:-default}"
            ),
        );
        None
    }
}

fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|c: char| c.is_ascii_digit()) {
        return ("", text);
    }
    text.split_at(
        text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .unwrap_or(text.len()),
    )
}

fn closing_brace(text: &str) -> Option<usize> {
    let mut open = 1_usize;
    text.bytes().position(|byte| {
        open = open + usize::from(byte == b'{') - usize::from(byte == b'}');
        open == 0
    })
}

fn is_password(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    name != "PWD"
        && [
            "PASSWORD",
            "PASSWD",
            "PASS",
            "PASSPHRASE",
            "PWD",
            "SECRET",
            "TOKEN",
            "KEY",
            "SALT",
            "SEED",
        ]
        .iter()
        .any(|end| name.ends_with(end))
}
