//! The protocol between a controller and the node that builds an image.
//!
//! The request is one line with the [`BuildOrder`], followed by the build context as a tar archive. The response has
//! one [`BuildEvent`] per line, and ends with [`BuildEvent::Built`] or [`BuildEvent::Failed`].
//!
//! The `controller` crate handles users' build requests, and `agent` runs the builds.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    Message, MessageId,
    encoding::versioned::{DecodeError, Versioned, decode, encode},
    functions::images::HeldImage,
};

/// Path on the node-to-node port where a node builds an image for a controller.
pub const BUILD_PATH: &str = "/v1/images/build";

/// The maximum length of a line of build output, in bytes. Longer lines are split, because `faas-cli` reads JSON lines
/// of up to 64 KiB, and JSON escaping can turn one byte into six.
pub const MAX_LINE_BYTES: usize = 8 << 10;

/// A controller's request to build an image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BuildOrder {
    /// The name for the new image.
    pub name: String,
    /// Values for the Dockerfile's `ARG`s.
    #[serde(default)]
    pub args: BTreeMap<String, String>,
    /// The built-in images that the Dockerfile uses. The node creates them first.
    #[serde(default)]
    pub built_in: BTreeSet<String>,
}

impl Versioned for BuildOrder {
    const NAME: &'static str = "build order";
    const VERSION: u32 = 1;
}

/// A progress report from the node that is building.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BuildEvent {
    /// A line of the builder's output, at most [`MAX_LINE_BYTES`] long.
    Log(String),
    /// The build produced this image.
    Built(HeldImage),
    /// The build failed for this reason.
    Failed(Message),
}

impl Versioned for BuildEvent {
    const NAME: &'static str = "build status";
    const VERSION: u32 = 1;
}

/// The translation id of a failure message. The id is sent in the JSON envelope, because the failure in the body is a
/// plain string.
#[derive(Deserialize)]
struct FailureId {
    failed_i18n: MessageId,
}

impl BuildEvent {
    /// Encodes one line of the response, without the line break. Unlike [`encode`], this keeps a failure's message id.
    pub fn to_line(&self) -> Vec<u8> {
        let line = encode(self);
        let Self::Failed(reason) = self else { return line };
        let with_id = reason.id().and_then(|id| {
            let mut envelope: serde_json::Map<_, _> = serde_json::from_slice(&line).ok()?;
            envelope.insert("failed_i18n".to_owned(), serde_json::to_value(id).ok()?);
            serde_json::to_vec(&envelope).ok()
        });
        with_id.unwrap_or(line)
    }

    /// Decodes one line of the response.
    ///
    /// # Errors
    /// Fails in the same cases as [`decode`].
    pub fn from_line(line: &[u8]) -> Result<Self, DecodeError> {
        Ok(match decode(line)? {
            Self::Failed(reason) => {
                let id = serde_json::from_slice::<FailureId>(line).ok();
                Self::Failed(Message::from_parts(reason, id.map(|id| id.failed_i18n)))
            }
            event => event,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_failure_keeps_its_translation_id() {
        let reason = crate::message!("example.full", "the card is full");
        let failed = BuildEvent::Failed(reason.clone());
        let line = failed.to_line();

        assert_eq!(decode::<BuildEvent>(&line).unwrap(), failed);
        assert!(
            matches!(BuildEvent::from_line(&line), Ok(BuildEvent::Failed(read)) if read.id() == reason.id())
        );
        assert_eq!(BuildEvent::from_line(&encode(&failed)).unwrap(), failed);
    }
}
