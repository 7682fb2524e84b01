//! A stack file that was sent by itself: without its folder, and without the environment of whoever wrote it.

use std::{cell::RefCell, collections::BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{NO_FUNCTIONS, Stack, StackFunction, unused_keys};
use crate::{MessageId, fit::MAX_FUNCTIONS, openfaas::FunctionDeployment, yaml};

/// Longest stack file that a bramble reads, in bytes.
pub const MAX_STACK_BYTES: usize = 128 << 10;

/// Answer of POST `/api/v1/stack`: what a stack file says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StackListing {
    /// Its text, whatever encoding it had.
    pub text: String,
    /// Why it cannot be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The message id of `problem`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem_i18n: Option<MessageId>,
    /// What had to be guessed, and what looks like a typing error.
    pub notes: Vec<String>,
    /// The message ids of `notes`, in the same order, for translation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes_i18n: Vec<Option<MessageId>>,
    /// The names in its `${…}`. None of them has a value, so their defaults count.
    pub variables: BTreeSet<String>,
    /// Its functions, by name.
    pub functions: Vec<ListedFunction>,
}

/// One function of a stack file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ListedFunction {
    /// What deploys it.
    pub deployment: FunctionDeployment,
    /// The folder from which its image is to be built.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handler: Option<String>,
    /// Files with more of its environment, which `deployment` lacks.
    pub environment_files: Vec<String>,
}

impl StackListing {
    /// Reads the bytes of a stack file, and nothing else.
    pub fn of(bytes: &[u8]) -> Self {
        let (text, guesses) = yaml::understood(bytes);
        let guesses = guesses.into_iter().map(str::to_owned);
        let notes = guesses.chain(unused_keys(&text)).collect();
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
            problem_i18n: None,
            notes,
            notes_i18n: Vec::new(),
            variables: variables.into_inner(),
            functions,
        }
    }
}

fn functions(stack: Stack) -> Result<Vec<ListedFunction>, String> {
    let all = stack.functions();
    match all.len() {
        0 => Err(NO_FUNCTIONS.to_owned()),
        1..=MAX_FUNCTIONS => Ok(all.into_iter().map(listed).collect()),
        _ => Err(format!(
            "the stack file has more than {MAX_FUNCTIONS} functions: split it"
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
