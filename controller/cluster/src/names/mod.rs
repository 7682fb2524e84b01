//! Decides whether and how the bramble's `.local` name may change. The nodes publish it, and report conflicts.

#[cfg(test)]
mod tests;

use api::{
    Message, NodeId, message,
    names::{LocalName, LocalNameSetting, NameReport, is_host_name},
};

use crate::{leader::memory::LeaderMemory, state::State};

/// The highest numeric suffix of an automatically chosen name. Without a limit, a network device that claims every name
/// would cause endless writes.
const MAX_NUMBER: u32 = 30;

/// The longest label of a host name.
const MAX_LENGTH: usize = 63;

fn is_node_name(state: &State, name: &str) -> bool {
    name == "localhost" || state.nodes().values().any(|node| node.facts.name == name)
}

fn report(memory: &LeaderMemory, node: NodeId) -> Option<&NameReport> {
    memory.reports.vitals(node)?.name.as_ref()
}

/// Returns a new name for the bramble if a node has reported that the current name is already in use.
pub fn automatic_name(state: &State, memory: &LeaderMemory) -> Option<LocalName> {
    let mut reports = state.nodes().keys().filter_map(|node| report(memory, *node));
    reports.find_map(|report| next_name(state, report))
}

fn next_name(state: &State, report: &NameReport) -> Option<LocalName> {
    let taken = report.taken.as_deref()?;
    let current = state.local_name().map_or(&report.card, |local| &local.name);
    let may_rename = state.settings.may_rename && !state.is_modified_by_user();
    // A report about an earlier name is stale.
    if !may_rename || taken != current || !is_host_name(&report.card) {
        return None;
    }
    let numbered = |number: u32| {
        let suffix = format!("-{number}");
        let stem = &report.card[..report.card.len().min(MAX_LENGTH - suffix.len())];
        format!("{stem}{suffix}")
    };
    let first = (2..=MAX_NUMBER)
        .find(|number| numbered(*number) == taken)
        .map_or(2, |number| number + 1);
    let name = (first..=MAX_NUMBER)
        .map(numbered)
        .find(|name| !is_node_name(state, name))?;
    Some(LocalName {
        name,
        replaces: Some(report.card.clone()),
    })
}

/// The reason why an admin cannot give the bramble a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RenameError {
    /// The text is not a valid name.
    Invalid(Message),
    /// The bramble's current state does not allow the rename.
    Conflict(Message),
}

/// Checks the name that an admin typed, which may be a full URL. Empty text reverts to the name that is configured on
/// the SD cards.
///
/// # Errors
/// Fails if the name is invalid or belongs to a node.
pub fn chosen_name(state: &State, typed: &str) -> Result<Option<LocalName>, RenameError> {
    let address = typed.trim().to_ascii_lowercase();
    if address.is_empty() {
        return Ok(None);
    }
    let host = address
        .trim_start_matches("http://")
        .trim_start_matches("https://")
        .trim_end_matches('/');
    let name = host.strip_suffix(".local").unwrap_or(host);
    if !is_host_name(name) {
        return Err(RenameError::Invalid(message!(
            "names.invalid",
            "{name} is not a valid name; use up to 63 letters, digits and hyphens, such as class-4b",
            name = format!("{typed:.80}")
        )));
    }
    if is_node_name(state, name) {
        return Err(RenameError::Conflict(message!(
            "names.used-by-node",
            "{name} is already the name of a Pi; choose another name",
            name
        )));
    }
    Ok(Some(LocalName {
        name: name.to_owned(),
        replaces: None,
    }))
}

/// Returns the `.local` name setting that is in effect on `node`.
pub fn setting(state: &State, memory: &LeaderMemory, node: NodeId) -> LocalNameSetting {
    let usual = report(memory, node).map_or(state.name(), |report| &report.card);
    let local = state.local_name().filter(|local| local.overrides(usual));
    LocalNameSetting {
        name: local.map(|local| local.name.clone()),
        usual: usual.to_owned(),
        is_automatic: local.is_some_and(|local| local.replaces.is_some()),
    }
}
