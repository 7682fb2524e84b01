//! Parses `stack.yaml` the way `faas-cli` does, for both the command line and the portal.
//!
//! After `${…}` substitution, the text is parsed into a [`Stack`], which yields a deployment for each function. Unknown
//! keys are skipped, and [`unused_keys`] reports them.
//!
//! This module does not handle flags, or read the files and environment variables that a stack file refers to. The CLI
//! commands do that.

mod envsubst;
mod listing;
mod stray;
#[cfg(test)]
mod tests;
mod untyped;
mod unused;

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::{
    Message, ToMessage,
    encoding::yaml,
    functions::openfaas::{FunctionDeployment, FunctionResources},
    message,
    protection::StrayRule,
};

pub use listing::{ListedFunction, MAX_STACK_BYTES, StackListing};
pub use unused::unused_keys;

/// The error for a stack file without functions.
pub const NO_FUNCTIONS: &str = "the stack file has no functions";

/// The parsed contents of a stack file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Stack {
    #[serde(default, alias = "Version")]
    version: Option<String>,
    #[serde(default, alias = "Provider")]
    provider: Option<Provider>,
    #[serde(default, alias = "Functions")]
    functions: Option<BTreeMap<String, StackFunction>>,
    #[serde(default, alias = "Configuration")]
    configuration: Option<Configuration>,
}

/// The settings for building all functions of a stack file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Configuration {
    /// Project files and folders to copy into each function's folder.
    #[serde(default, alias = "Copy")]
    pub copy: Option<Vec<String>>,
    /// Templates that `faas-cli` fetches before a build.
    #[serde(default, alias = "Templates")]
    pub templates: Option<Vec<TemplateSource>>,
}

/// Where a template comes from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct TemplateSource {
    /// The template's name.
    #[serde(default, alias = "Name")]
    pub name: Option<String>,
    /// The Git repository. Defaults to the OpenFaaS template store.
    #[serde(default, alias = "Source")]
    pub source: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
struct Provider {
    #[serde(default, alias = "Name")]
    name: Option<String>,
    #[serde(default, alias = "Gateway")]
    gateway: Option<String>,
}

/// A map of strings, in which a missing value means the empty string.
pub type StringMap = BTreeMap<String, Option<String>>;

/// One function's entry in a stack file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct StackFunction {
    /// The name of the function's template.
    #[serde(default, alias = "Lang")]
    pub lang: Option<String>,
    /// The folder with the function's files.
    #[serde(default, alias = "Handler")]
    pub handler: Option<String>,
    /// Whether the image is built elsewhere.
    #[serde(default)]
    pub skip_build: Option<bool>,
    /// The Dockerfile's build arguments.
    #[serde(default)]
    pub build_args: Option<StringMap>,
    /// The template's package groups to install in the image.
    #[serde(default)]
    pub build_options: Option<Vec<String>>,
    /// Files with secrets for the build.
    #[serde(default)]
    pub build_secrets: Option<StringMap>,
    /// Whether the `platforms` key is present.
    #[serde(default, alias = "Platforms", deserialize_with = "is_present")]
    pub platforms: bool,
    /// The container image.
    #[serde(default, alias = "Image")]
    pub image: Option<String>,
    /// The watchdog's command.
    #[serde(default, alias = "Fprocess")]
    pub fprocess: Option<String>,
    /// The namespace.
    #[serde(default, alias = "Namespace")]
    pub namespace: Option<String>,
    /// Environment variables.
    #[serde(default, alias = "Environment")]
    pub environment: Option<StringMap>,
    /// Files with further variables, which override `environment`.
    #[serde(default)]
    pub environment_file: Option<Vec<String>>,
    /// Names of secrets.
    #[serde(default, alias = "Secrets")]
    pub secrets: Option<Vec<String>>,
    /// Placement constraints.
    #[serde(default, alias = "Constraints")]
    pub constraints: Option<Vec<String>>,
    /// Labels.
    #[serde(default, alias = "Labels")]
    pub labels: Option<StringMap>,
    /// Annotations.
    #[serde(default, alias = "Annotations")]
    pub annotations: Option<StringMap>,
    /// Resource limits for each replica.
    #[serde(default, alias = "Limits")]
    pub limits: Option<StackResources>,
    /// Resource requests for each replica.
    #[serde(default, alias = "Requests")]
    pub requests: Option<StackResources>,
    /// Whether a replica may write only to `/tmp`.
    #[serde(default)]
    pub readonly_root_filesystem: Option<bool>,
    /// An access rule at the wrong level of the file. The function must not be deployed if there is one.
    #[serde(skip)]
    pub stray_rule: Option<StrayRule>,
}

impl StackFunction {
    /// Returns the request that deploys this function as `name`.
    pub fn deployment(self, name: &str) -> FunctionDeployment {
        let environment = string_map(self.environment);
        FunctionDeployment {
            service: name.to_owned(),
            image: self.image.unwrap_or_default(),
            source: None,
            namespace: self.namespace.unwrap_or_default(),
            env_process: self.fprocess.filter(|process| !process.is_empty()),
            env_vars: (!environment.is_empty()).then_some(environment),
            constraints: self.constraints.filter(|list| !list.is_empty()),
            secrets: self.secrets.filter(|list| !list.is_empty()),
            // Send labels and annotations even when they are empty, as other OpenFaaS clients do.
            labels: Some(string_map(self.labels)),
            annotations: Some(string_map(self.annotations)),
            limits: self.limits.and_then(resources),
            requests: self.requests.and_then(resources),
            read_only_root_filesystem: self.readonly_root_filesystem.unwrap_or(false),
        }
    }
}

fn is_present<'de, D: serde::Deserializer<'de>>(value: D) -> Result<bool, D::Error> {
    Ok(Option::<serde::de::IgnoredAny>::deserialize(value)?.is_some())
}

fn string_map(texts: Option<StringMap>) -> BTreeMap<String, String> {
    let pairs = texts.into_iter().flatten();
    pairs
        .map(|(key, value)| (key, value.unwrap_or_default()))
        .collect()
}

fn resources(amounts: StackResources) -> Option<FunctionResources> {
    let resources = FunctionResources {
        memory: amounts.memory.unwrap_or_default(),
        cpu: amounts.cpu.unwrap_or_default(),
        ..FunctionResources::default()
    };
    (resources != FunctionResources::default()).then_some(resources)
}

/// Unparsed amounts of memory and CPU.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct StackResources {
    /// Memory.
    #[serde(default, alias = "Memory")]
    pub memory: Option<String>,
    /// CPU.
    #[serde(default, alias = "Cpu")]
    pub cpu: Option<String>,
}

/// The contents of a file listed under `environment_file`.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct EnvironmentFile {
    /// The environment.
    #[serde(default)]
    pub environment: Option<StringMap>,
}

/// A template's settings, stored alongside its files.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Template {
    /// The command that the watchdog runs in images built from this template.
    #[serde(default)]
    pub fprocess: Option<String>,
    /// The template's subfolder into which the function's files are copied.
    #[serde(default)]
    pub handler_folder: Option<String>,
    /// Packages that functions can add.
    #[serde(default)]
    pub build_options: Option<Vec<BuildOption>>,
}

/// A group of packages that a template offers.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct BuildOption {
    /// The group's name.
    pub name: String,
    /// The packages.
    #[serde(default)]
    pub packages: Vec<String>,
}

impl Stack {
    /// Parses a stack file. `environment` supplies the values for `${…}`; without it, nothing is substituted.
    ///
    /// # Errors
    /// Returns the problem, with its line number if known.
    pub fn parse(text: &str, environment: Option<&dyn Fn(&str) -> String>) -> Result<Self, Message> {
        let text = match environment {
            Some(value) => &envsubst::substitute(text, value).map_err(|error| error.message())?,
            None => text,
        };
        let mut stack: Self = yaml::read(text)?;
        match stack.version.as_deref() {
            None | Some("" | "1.0") => {}
            Some(other) => {
                return Err(message!(
                    "stack.unsupported-version",
                    "version {version} is not supported: use 1.0",
                    version = other
                ));
            }
        }
        match stack
            .provider
            .as_ref()
            .and_then(|provider| provider.name.as_deref())
        {
            Some("openfaas") => {}
            Some(other) => {
                return Err(message!(
                    "stack.wrong-provider",
                    "provider.name is `{name}`, but it must be `openfaas`",
                    name = other
                ));
            }
            None => {
                return Err(message!(
                    "stack.no-provider",
                    "provider.name is missing; it must be `openfaas`"
                ));
            }
        }
        if let Some(functions) = &mut stack.functions {
            stray::mark(text, functions)?;
        }
        Ok(stack)
    }

    /// Returns the provider's gateway URL, if set.
    pub fn gateway(&self) -> Option<&str> {
        self.provider.as_ref()?.gateway.as_deref()
    }

    /// Returns the build settings.
    pub fn configuration(&self) -> Configuration {
        self.configuration.clone().unwrap_or_default()
    }

    /// Returns the functions, by name.
    pub fn functions(self) -> BTreeMap<String, StackFunction> {
        self.functions.unwrap_or_default()
    }
}
