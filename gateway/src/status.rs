//! The leader's description of a function that has no ready replica.

use api::Message;

#[derive(Clone, Debug)]
pub(crate) struct Status {
    pub(crate) text: Message,
    /// Whether the text says why the function has failed.
    pub(crate) is_for_owners: bool,
}
