//! Serves the current backup to nodes that have a USB stick, if USB backups are enabled.

use api::{
    Message,
    backup::{ENDING, StickReport},
    message,
    text::unhex,
};
use axum::response::{IntoResponse, Response};
use cluster::{Action, BackupAction, State, state::versions::controllers_without};
use http::{Method, StatusCode};
use zeroize::Zeroizing;

use super::{Backups, file::PassphraseKey};
use crate::{
    http::NodeRequest,
    leader::{Vault, VaultError},
};

/// The purpose that the encrypted key for these backups is bound to.
pub(super) const KEY_PURPOSE: &str = "the key of backups to USB sticks";

/// Returns the current backup for GET. For any other method, records the node's report about its USB stick.
pub(super) async fn serve(backups: Backups, request: NodeRequest) -> Response {
    let from = request.from;
    if request.http.method() == Method::GET {
        let key = match key(&backups.vault, &backups.bramble.state()) {
            Ok(Some(key)) => key,
            Ok(None) => return StatusCode::NOT_FOUND.into_response(),
            Err(error) => return unavailable(error),
        };
        return match backups.back_up(&key).await {
            Ok((_, file)) => Response::new(file),
            Err(error) => unavailable(error),
        };
    }
    let Ok(report) = request.decode::<StickReport>().await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    let state = backups.bramble.state();
    let text = sentence(&state.node_name(from), &report);
    let note = Action::Backup(BackupAction::note(text, Some(from), report.saved));
    let is_known = controllers_without(&state, &note).is_empty();
    drop(state);
    if is_known {
        backups.bramble.propose_and_log(note).await;
    }
    StatusCode::NO_CONTENT.into_response()
}

fn unavailable(error: VaultError) -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string()).into_response()
}

/// The key of these backups; `None` while they are switched off.
fn key(vault: &Vault, state: &State) -> Result<Option<PassphraseKey>, VaultError> {
    let Some(sticks) = state.sticks() else {
        return Ok(None);
    };
    let key = vault.open_for(state, KEY_PURPOSE, &sticks.key)?;
    let key = <[u8; 32]>::try_from(&key[..]).map(Zeroizing::new);
    let salt = unhex(&sticks.salt).and_then(|salt| salt.try_into().ok());
    match (salt, key) {
        (Some(salt), Ok(key)) => Ok(Some(PassphraseKey { salt, key })),
        _ => Err(VaultError::Sealed),
    }
}

fn sentence(node: &str, report: &StickReport) -> Message {
    let file = format!("{}{ENDING}", report.name);
    match (&report.problem, report.saved) {
        (Some(problem), _) => message!(
            "backup.stick-not-saved",
            "No backup was saved to the USB stick in {node}: {problem}.",
            node,
            problem = Message::from_parts(problem, report.problem_i18n.clone())
        ),
        (None, true) => message!(
            "backup.stick-saved",
            "The USB stick in {node} can be removed: {file} was saved to it.",
            node,
            file
        ),
        (None, false) => {
            message!(
                "backup.stick-up-to-date",
                "The USB stick in {node} can be removed: it already has the latest backup, {file}.",
                node,
                file
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_report_when_a_stick_can_be_removed_and_why_a_backup_failed() {
        let mut report = StickReport {
            name: "class-4b-2026-11-21".to_owned(),
            saved: true,
            problem: None,
            problem_i18n: None,
        };
        let saved = sentence("pi-4b-7f2a", &report);
        assert_eq!(
            saved,
            "The USB stick in pi-4b-7f2a can be removed: class-4b-2026-11-21.bramble was saved to it."
        );
        report.saved = false;
        assert!(sentence("pi-4b-7f2a", &report).contains("can be removed"));
        report.problem = Some("it is full".to_owned());
        let full = sentence("pi-4b-7f2a", &report);
        assert!(full.ends_with("pi-4b-7f2a: it is full."), "{full}");
    }
}
