//! Parses an uploaded stack file, without access to its folder or its author's environment.

use std::{cell::RefCell, collections::BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Stack, StackFunction, unused_keys};
use crate::{
    Message, ToMessage,
    encoding::yaml,
    functions::{fit::MAX_FUNCTIONS, openfaas::FunctionDeployment},
    i18n, message,
};

/// The maximum size of an uploaded stack file, in bytes.
pub const MAX_STACK_BYTES: usize = 128 << 10;

/// Response to POST `/api/v1/stack`: the contents of a stack file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StackListing {
    /// The file's text, converted to UTF-8.
    pub text: String,
    /// The reason why the file cannot be parsed.
    #[serde(flatten, with = "i18n::problem")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub problem: Option<Message>,
    /// Warnings about guessed encodings and likely typos.
    #[serde(flatten, with = "i18n::notes")]
    #[schemars(!flatten, with = "Vec<Message>")]
    pub notes: Vec<Message>,
    /// The variables used in `${…}` substitutions. The parser treats them all as unset, so their defaults apply.
    pub variables: BTreeSet<String>,
    /// The functions, sorted by name.
    pub functions: Vec<ListedFunction>,
}

/// One function of a stack file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ListedFunction {
    /// The request that deploys the function.
    pub deployment: FunctionDeployment,
    /// The folder that the image must be built from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handler: Option<String>,
    /// Files with further environment variables. `deployment` does not include those variables.
    pub environment_files: Vec<String>,
}

impl StackListing {
    /// Parses a stack file without reading any other file or the environment.
    pub fn parse(bytes: &[u8]) -> Self {
        let (text, guesses) = yaml::decode_leniently(bytes);
        let notes = guesses.into_iter().chain(unused_keys(&text)).collect();
        let variables = RefCell::new(BTreeSet::new());
        let unset = |name: &str| {
            variables.borrow_mut().insert(name.to_owned());
            String::new()
        };
        let (functions, problem) = match Stack::parse(&text, Some(&unset)).and_then(functions) {
            Ok(functions) => (functions, None),
            Err(problem) => (Vec::new(), Some(problem)),
        };
        Self {
            text,
            problem,
            notes,
            variables: variables.into_inner(),
            functions,
        }
    }
}

fn functions(stack: Stack) -> Result<Vec<ListedFunction>, Message> {
    let all = stack.functions();
    if let Some(rule) = all.values().find_map(|function| function.stray_rule.as_ref()) {
        return Err(rule.message());
    }
    match all.len() {
        0 => Err(message!("stack.no-functions", "the stack file has no functions")),
        1..=MAX_FUNCTIONS => Ok(all.into_iter().map(listed).collect()),
        _ => Err(message!(
            "stack.too-many-functions",
            "the stack file has more than {limit} functions: split it into several files",
            limit = MAX_FUNCTIONS
        )),
    }
}

fn listed((name, mut function): (String, StackFunction)) -> ListedFunction {
    ListedFunction {
        handler: function
            .handler
            .take()
            .filter(|_| function.skip_build != Some(true)),
        environment_files: function.environment_file.take().unwrap_or_default(),
        deployment: function.deployment(&name),
    }
}
