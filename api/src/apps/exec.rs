//! Running a command in a service's container. The client exchanges input and output with the command through a
//! [stream](crate::streams).

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{encoding::versioned::Versioned, streams::TerminalSize};

/// The path prefix for running a command. It is followed by the id (generation) of the app's volume copy. The request
/// holds an [`Exec`] that must name the service, and the connection is upgraded to a stream.
pub const EXEC_PREFIX: &str = "/v1/apps/exec/";

/// The size limit for an [`Exec`].
pub const MAX_EXEC_BYTES: usize = 1 << 20;

/// A command to run in a service's container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Exec {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The service to run the command in. Optional if the app has only one service.
    pub service: Option<String>,
    /// The user, or `user:group`. The default is the service's user.
    pub user: Option<String>,
    /// The working directory. The default is that of the service.
    pub workdir: Option<String>,
    /// Additional environment variables.
    pub env: BTreeMap<String, String>,
    /// Whether the client sends standard input. This needs the header `Upgrade: bramble-stream`.
    pub stdin: bool,
    /// Gives the command a terminal of this size.
    pub terminal: Option<TerminalSize>,
}

impl Versioned for Exec {
    const NAME: &'static str = "app command";
    const VERSION: u32 = 1;
}
