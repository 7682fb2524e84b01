//! The query parameters of a function, which the portal shows as controls. `api::functions::store::StoreOption` documents the
//! fields.

use serde::Serialize;

#[derive(Debug, Clone, Copy, Default, Serialize)]
#[serde(rename_all = "lowercase")]
enum Control {
    Select,
    Checkbox,
    Integer,
    Number,
    Date,
    #[default]
    Text,
}

/// One query parameter.
#[derive(Debug, Default, Serialize)]
pub(super) struct Parameter {
    name: &'static str,
    label: &'static str,
    #[serde(rename = "type")]
    control: Control,
    #[serde(skip_serializing_if = "Option::is_none")]
    default: Option<&'static str>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    choices: &'static [&'static str],
    #[serde(skip_serializing_if = "Option::is_none")]
    min: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    example: Option<&'static str>,
}

impl Parameter {
    fn new(name: &'static str, label: &'static str, control: Control) -> Self {
        Self {
            name,
            label,
            control,
            ..Self::default()
        }
    }

    /// Sets the value that the function uses if the parameter is omitted.
    pub(super) fn or(mut self, default: &'static str) -> Self {
        self.default = Some(default);
        self
    }
}

/// A parameter with a fixed list of choices.
pub(super) fn select(name: &'static str, label: &'static str, choices: &'static [&'static str]) -> Parameter {
    Parameter {
        choices,
        ..Parameter::new(name, label, Control::Select)
    }
}

/// A parameter with two choices. The first means off, and is the default.
pub(super) fn checkbox(
    name: &'static str,
    label: &'static str,
    choices: &'static [&'static str; 2],
) -> Parameter {
    Parameter {
        choices,
        ..Parameter::new(name, label, Control::Checkbox)
    }
    .or(choices[0])
}

/// A whole number.
pub(super) fn integer(name: &'static str, label: &'static str, min: i32, max: i32) -> Parameter {
    Parameter {
        control: Control::Integer,
        ..number(name, label, min.into(), max.into())
    }
}

/// A number that may have decimals.
pub(super) fn number(name: &'static str, label: &'static str, min: f64, max: f64) -> Parameter {
    Parameter {
        min: Some(min),
        max: Some(max),
        ..Parameter::new(name, label, Control::Number)
    }
}

/// A date such as `example`.
pub(super) fn date(name: &'static str, label: &'static str, example: &'static str) -> Parameter {
    Parameter {
        control: Control::Date,
        ..text(name, label, example)
    }
}

/// Free text such as `example`.
pub(super) fn text(name: &'static str, label: &'static str, example: &'static str) -> Parameter {
    Parameter {
        example: Some(example),
        ..Parameter::new(name, label, Control::Text)
    }
}
