//! State transitions for updates.

use api::{
    NodeId, message,
    queue::events::EventKind,
    updates::{Architecture, Version},
};

use crate::{
    state::{
        activity::{About, Kind},
        apply::Change,
        message_ids::stored,
        outcome::Refusal,
    },
    updates::{Update, UpdateChange},
};

impl Change<'_> {
    /// Applies `change`, unless it refers to an earlier update.
    pub(crate) fn change_update(&mut self, change: UpdateChange) -> Result<(), Refusal> {
        match change {
            UpdateChange::Start { version, source } => self.start_update(version, None, source),
            UpdateChange::StartSystem {
                version,
                architecture,
                source,
            } => self.start_update(version, Some(architecture), source),
            UpdateChange::Turn { number, node } => {
                let found = self.state.node(node).ok_or(Refusal::NoSuchNode(node))?;
                let name = found.facts.name.clone();
                if let Some(update) = self.update(number) {
                    update.turn = Some(node);
                    let version = update.version;
                    let text = match update.system {
                        Some(_) => message!(
                            "updates.node-system-turn",
                            "{name} is updating to system {version}.",
                            name,
                            version
                        ),
                        None => message!(
                            "updates.node-turn",
                            "{name} is updating to Bramble {version}.",
                            name,
                            version
                        ),
                    };
                    self.record(Kind::Update, About::node(node), text);
                }
            }
            UpdateChange::Stop { number, reason } => {
                if let Some(update) = self.update(number) {
                    update.stopped = Some(stored(reason.clone()));
                    let version = update.version;
                    let text = message!(
                        "updates.stopped",
                        "The update to Bramble {version} stopped: {reason}.",
                        version,
                        reason
                    );
                    self.emit(EventKind::UpdateStopped, None, None, &text);
                    self.record(Kind::Update, About::bramble(), text);
                }
            }
            UpdateChange::SetAddress { address } => self.state.updates.address = address,
        }
        Ok(())
    }

    fn start_update(&mut self, version: Version, system: Option<Architecture>, source: NodeId) {
        self.state.updates.latest = Some(Update {
            number: self.revision,
            version,
            system,
            source,
            turn: None,
            stopped: None,
        });
        let text = match system {
            Some(architecture) => message!(
                "updates.system-started",
                "An update to system {version} ({architecture}) was started.",
                version,
                architecture = architecture.name()
            ),
            None => message!(
                "updates.started",
                "An update of all Pis to Bramble {version} was started.",
                version
            ),
        };
        self.emit(EventKind::UpdateStarted, None, None, &text);
        self.record(Kind::Update, About::bramble(), text);
    }

    /// The latest update, if it has this number.
    fn update(&mut self, number: u64) -> Option<&mut Update> {
        let latest = self.state.updates.latest.as_mut();
        latest.filter(|update| update.number == number)
    }
}
