//! Parses the table of built-in functions that `functions list --json` prints.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::Need;

/// The version of the table that this program reads.
const VERSION: u32 = 1;

/// The whole output of `functions list --json`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Table {
    v: u32,
    /// The functions.
    pub functions: Vec<Function>,
    /// The names of the built-in tools. In an image, each name is a link to the `functions` binary, so that any
    /// `fprocess` can find the tools.
    pub tools: Vec<String>,
}

/// One built-in function.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Function {
    /// The function's name, which is also its image name after `bramble/`.
    pub name: String,
    /// The display name.
    pub title: String,
    /// A one-sentence description.
    pub sentence: String,
    /// The command that the watchdog runs; absent if the function serves HTTP itself.
    #[serde(default)]
    pub fprocess: Option<String>,
    /// How requests reach the function.
    pub mode: Mode,
    /// The command that runs instead of the watchdog.
    #[serde(default)]
    pub entrypoint: Option<Vec<String>>,
    /// The environment variables of the function's image.
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    /// The environment variable that sets the function's port.
    #[serde(default = "port")]
    pub port_env: String,
    /// Whether this entry is a runtime for users' code. Runtimes are not listed in the function store.
    #[serde(default)]
    pub hidden: bool,
    /// The host program that the function needs, if any.
    #[serde(default)]
    pub needs: Option<Need>,
}

fn port() -> String {
    "port".to_owned()
}

/// How requests reach a built-in function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// The watchdog runs a process per request.
    Serializing,
    /// The watchdog hands requests to a server that it runs.
    Http,
    /// The function serves HTTP itself.
    Direct,
}

impl Mode {
    /// Returns the watchdog's name for this mode, or `None` if there is no watchdog.
    pub fn watchdog_name(self) -> Option<&'static str> {
        match self {
            Self::Serializing => Some("serializing"),
            Self::Http => Some("http"),
            Self::Direct => None,
        }
    }
}

impl Table {
    /// Reads the table.
    ///
    /// # Errors
    /// Fails if the table is malformed or has an unsupported version.
    pub fn parse(json: &[u8]) -> Result<Self, serde_json::Error> {
        let table: Self = serde_json::from_slice(json)?;
        if table.v == VERSION {
            Ok(table)
        } else {
            let text = format!("the table has version {}; expected {VERSION}", table.v);
            Err(serde::de::Error::custom(text))
        }
    }
}

impl Function {
    /// Returns the function's command and environment, excluding anything that a deployment adds.
    pub fn command_and_env(&self) -> (Vec<String>, BTreeMap<String, String>) {
        let mut env = self.env.clone();
        if let Some(mode) = self.mode.watchdog_name() {
            env.insert("mode".to_owned(), mode.to_owned());
            env.insert("fprocess".to_owned(), self.fprocess.clone().unwrap_or_default());
            return (vec!["fwatchdog".to_owned()], env);
        }
        (self.entrypoint.clone().unwrap_or_default(), env)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = r#"{"v":1,"functions":[
        {"name":"env","title":"Environment","sentence":"Prints it.","fprocess":"env","mode":"serializing","env":{"a":"b"}},
        {"name":"echo","title":"Echo","sentence":"Says it again.","mode":"direct","entrypoint":["functions","run","echo"],
         "hidden":true,"needs":"python3"}],
        "tools":["cat","env"]}"#;

    #[test]
    fn built_in_function_table_is_parsed() {
        let table = Table::parse(TABLE.as_bytes()).unwrap();
        let (program, env) = table.functions[0].command_and_env();
        assert_eq!(program, ["fwatchdog"]);
        let get = |name: &str| env.get(name).map(String::as_str);
        assert_eq!(
            (get("fprocess"), get("mode"), get("a")),
            (Some("env"), Some("serializing"), Some("b"))
        );
        let (program, env) = table.functions[1].command_and_env();
        assert_eq!(program, ["functions", "run", "echo"]);
        assert!(env.is_empty());
        let needs = |function: &Function| (function.hidden, function.needs);
        assert_eq!(
            (needs(&table.functions[0]), needs(&table.functions[1])),
            ((false, None), (true, Some(Need::Python3)))
        );
    }

    #[test]
    fn newer_table_version_is_rejected() {
        let future = TABLE.replace("\"v\":1", "\"v\":2");
        assert!(
            Table::parse(future.as_bytes())
                .unwrap_err()
                .to_string()
                .contains("version 2")
        );
    }
}
