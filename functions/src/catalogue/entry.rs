//! An entry in the catalogue.

use std::collections::BTreeMap;
use std::ops::Not;

use serde::Serialize;

use super::example::{Example, get};
use super::options::Parameter;

/// How requests reach a function: through the watchdog's `serializing` mode, or directly through the image's own entry
/// point.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Mode {
    Serializing,
    Direct,
}

/// The category of a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Category {
    Text,
    Pictures,
    Numbers,
    Network,
    Machine,
    Pages,
}

impl Category {
    /// Returns the category's display name.
    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Text => "Text",
            Self::Pictures => "Pictures",
            Self::Numbers => "Numbers",
            Self::Network => "Network",
            Self::Machine => "System",
            Self::Pages => "Web pages",
        }
    }
}

/// One built-in function, with the data for its image and for its entry in the store.
#[derive(Debug, Serialize)]
pub(super) struct Function {
    pub(super) name: &'static str,
    title: &'static str,
    pub(super) sentence: &'static str,
    pub(super) category: Category,
    /// The command that the watchdog runs, or `None` in `direct` mode.
    #[serde(skip_serializing_if = "Option::is_none")]
    fprocess: Option<&'static str>,
    mode: Mode,
    /// The image's entry point. Set only in `direct` mode.
    #[serde(skip_serializing_if = "Option::is_none")]
    entrypoint: Option<Vec<&'static str>>,
    /// Extra environment variables for the function's image.
    env: BTreeMap<&'static str, &'static str>,
    /// The annotations to deploy the function with.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    annotations: BTreeMap<&'static str, &'static str>,
    /// The environment variable that sets the port, which defaults to 8080.
    port_env: &'static str,
    /// The suggested memory limit of a replica.
    memory: &'static str,
    /// Whether the function works with a read-only root file system.
    read_only_root: bool,
    /// Whether the function is hidden from the store and from `functions list`.
    #[serde(skip_serializing_if = "Not::not")]
    pub(super) hidden: bool,
    /// What the image needs from the host: `python3` with its standard library, `sh` or `zoneinfo`.
    #[serde(skip_serializing_if = "Option::is_none")]
    needs: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    example: Option<Example>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    options: Vec<Parameter>,
    /// The icon's SVG source.
    icon: &'static str,
}

/// The icon of the function called `$name`.
macro_rules! icon {
    ($name:literal) => {
        include_str!(concat!("../../icons/", $name, ".svg"))
    };
}
pub(super) use icon;

/// The setting that shortens the watchdog's 30-second wait before shutdown. That wait is unnecessary, because a replica
/// is removed from the routes before it is stopped.
const FAST_SHUTDOWN: (&str, &str) = ("healthcheck_interval", "1s");

/// The default memory limit, which is several times what a simple function uses.
const DEFAULT_MEMORY: &str = "16Mi";

impl Function {
    /// Describes a function for which the watchdog starts `fprocess` on each request. The root file system is writable,
    /// because the watchdog creates a lock file.
    pub(super) fn process(
        name: &'static str,
        texts: [&'static str; 2],
        icon: &'static str,
        fprocess: &'static str,
        example: Example,
    ) -> Self {
        Self {
            name,
            title: texts[0],
            sentence: texts[1],
            category: Category::Machine,
            fprocess: Some(fprocess),
            mode: Mode::Serializing,
            entrypoint: None,
            env: BTreeMap::from([FAST_SHUTDOWN]),
            annotations: BTreeMap::new(),
            port_env: "port",
            memory: DEFAULT_MEMORY,
            read_only_root: false,
            hidden: false,
            needs: None,
            example: Some(example),
            options: Vec::new(),
            icon,
        }
    }

    /// Describes a function with its own HTTP server.
    pub(super) fn server(
        name: &'static str,
        texts: [&'static str; 2],
        icon: &'static str,
        example: Example,
    ) -> Self {
        Self {
            fprocess: None,
            mode: Mode::Direct,
            entrypoint: Some(vec!["functions", "serve", name]),
            env: BTreeMap::new(),
            read_only_root: true,
            ..Self::process(name, texts, icon, "", example)
        }
    }

    /// Describes a language runtime for users' source code. The watchdog appends the source folder's path to
    /// `fprocess`.
    pub(super) fn runtime(
        name: &'static str,
        texts: [&'static str; 2],
        icon: &'static str,
        fprocess: &'static str,
    ) -> Self {
        let runtime = Self {
            fprocess: None,
            mode: Mode::Direct,
            entrypoint: Some(vec!["fwatchdog"]),
            hidden: true,
            example: None,
            ..Self::process(name, texts, icon, "", get(""))
        };
        runtime
            .env("mode", "source")
            .env("fprocess", fprocess)
            // Output is logged without a prefix.
            .env("prefix_logs", "false")
            // A long write timeout leaves `exec_timeout` as the only limit on a call's duration.
            .env("exec_timeout", "10s")
            .env("write_timeout", "10m")
            .memory("128Mi")
    }

    /// Declares a query parameter that the function accepts.
    pub(super) fn option(mut self, parameter: Parameter) -> Self {
        self.options.push(parameter);
        self
    }

    /// Declares that the image needs this program from the host.
    pub(super) fn needs(mut self, program: &'static str) -> Self {
        self.needs = Some(program);
        self
    }

    /// Adds an environment variable to the image.
    pub(super) fn env(mut self, name: &'static str, value: &'static str) -> Self {
        self.env.insert(name, value);
        self
    }

    /// Requests a comma-separated list of devices from the node.
    pub(super) fn devices(mut self, devices: &'static str) -> Self {
        self.annotations.insert("bramble.devices", devices);
        self
    }

    /// Declares that the function responds with plain text.
    pub(super) fn text(self) -> Self {
        self.env("content_type", super::example::TEXT)
    }

    /// Sets a higher memory limit than the small default.
    pub(super) fn memory(mut self, memory: &'static str) -> Self {
        self.memory = memory;
        self
    }

    pub(super) fn in_category(mut self, category: Category) -> Self {
        self.category = category;
        self
    }
}

/// The output of `functions list --json`.
#[derive(Debug, Serialize)]
pub(super) struct Table {
    pub(super) v: u32,
    pub(super) functions: Vec<Function>,
    /// The names of the built-in tools. Each image has links with these names to this executable, so that any
    /// `fprocess` can run the tools.
    pub(super) tools: Vec<&'static str>,
}
