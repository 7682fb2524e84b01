//! Describes actions for the node's log, which outlives a class and therefore must not name pupils or their work.

use cluster::{Action, PlacementAction};

/// Whether the description of `action` never names a user, a namespace or a function.
pub(super) fn is_impersonal(action: &Action) -> bool {
    matches!(
        action,
        Action::App(_)
            | Action::Node(_)
            | Action::Placement(PlacementAction::Assign { .. } | PlacementAction::ReplicaPhases { .. })
            | Action::Replacement(_)
            | Action::Settings(_)
            | Action::Update(_)
    )
}

/// Returns the description of an impersonal action, and only the stored name of any other, such as `rescale`.
pub(super) fn describe(action: &Action) -> String {
    if is_impersonal(action) {
        return action.to_string();
    }
    let stored = serde_json::to_value(action).unwrap_or_default();
    let name = stored.as_object().and_then(|fields| fields.keys().next());
    name.map(String::as_str)
        .or(stored.as_str())
        .unwrap_or_default()
        .to_owned()
}
