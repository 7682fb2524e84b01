//! State transitions for updates.

use crate::state::apply::Change;
use crate::{
    state::outcome::Refusal,
    updates::{Update, UpdateChange},
};

impl Change<'_> {
    /// Ignores changes that refer to an earlier update.
    pub(crate) fn change_update(&mut self, change: UpdateChange) -> Result<(), Refusal> {
        match change {
            UpdateChange::Start { version, source } => {
                self.state.updates.latest = Some(Update {
                    number: self.revision,
                    version,
                    source,
                    turn: None,
                    stopped: None,
                });
                self.record(None, None, format!("All Pis are to run Bramble {version}."));
            }
            UpdateChange::Turn { number, node } => {
                let found = self.state.node(node).ok_or(Refusal::NoSuchNode(node))?;
                let name = found.facts.name.clone();
                if let Some(update) = self.update(number) {
                    update.turn = Some(node);
                    let version = update.version;
                    self.record(None, Some(node), format!("{name} gets Bramble {version}."));
                }
            }
            UpdateChange::Stop { number, reason } => {
                if let Some(update) = self.update(number) {
                    update.stopped = Some(reason.clone());
                    let version = update.version;
                    self.record(
                        None,
                        None,
                        format!("The update to Bramble {version} stopped: {reason}."),
                    );
                }
            }
            UpdateChange::SetAddress { address } => self.state.updates.address = address,
        }
        Ok(())
    }

    /// The latest update, if it has this number.
    fn update(&mut self, number: u64) -> Option<&mut Update> {
        let latest = self.state.updates.latest.as_mut();
        latest.filter(|update| update.number == number)
    }
}
