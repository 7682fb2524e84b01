//! Serves the current backup to nodes that have a USB stick, if USB backups are enabled.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{
    Message, NodeId, Reason, Timestamp,
    backup::{EXTENSION, Footer, StickReport, UNAVAILABLE_HEADER, Unavailable},
    message,
    text::unhex,
};
use axum::{
    Json,
    response::{IntoResponse, Response},
};
use cluster::{Action, BackupAction, State};
use http::{HeaderMap, Method, StatusCode, header};
use parking_lot::Mutex;
use zeroize::Zeroizing;

use super::{Backups, apps::Omissions, file::PassphraseKey, make::Key, wheels::incomplete};
use crate::{
    http::{ApiError, NodeRequest},
    leader::{Vault, VaultError},
    problems::{record_app_backup, record_backup_result},
};

/// The encryption context under which the USB backup key is stored in the state.
pub(super) const KEY_PURPOSE: &str = "the key of backups to USB sticks";

/// The length of each stored key. The key for Bramble's native format comes first. The one for the `age` format follows,
/// but may be missing until the passphrase is set again.
pub(super) const KEY_BYTES: usize = 32;

/// How long a node has to mount its USB stick or cancel the download before any app is paused.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The apps and the time of the backup that each node is saving.
pub(super) type Unconfirmed = Arc<Mutex<BTreeMap<NodeId, (Vec<String>, Timestamp)>>>;

/// Returns the current backup for GET. For any other method, records the node's report about its USB stick.
pub(super) async fn serve(backups: Backups, request: NodeRequest) -> Response {
    let from = request.from;
    if request.http.method() == Method::GET {
        backups
            .bramble
            .memory()
            .sticks_seen
            .insert(from, backups.bramble.clock.now());
        let headers = request.http.headers().clone();
        return current_backup(&backups, from, headers)
            .await
            .unwrap_or_else(|error| {
                let (status, reason) = error.into_parts();
                (status, Json(Reason::from(reason))).into_response()
            });
    }
    let Ok(report) = request.decode::<StickReport>().await else {
        return StatusCode::BAD_REQUEST.into_response();
    };
    let sent = backups.unconfirmed.lock().remove(&from);
    if let Some((mut apps, at)) = sent.filter(|_| report.saved) {
        apps.retain(|app| !report.missing_apps.contains(app));
        record_app_backup(&backups.bramble, apps, at).await;
    }
    let state = backups.bramble.state();
    let mut text = describe_report(&state.node_name(from), &report);
    if report.lacks_files {
        let advice = message!(
            "backup.stick-lacks-files",
            "Download a backup to see which files are missing."
        );
        text = Message::join(" ", [text, incomplete(), advice]);
    }
    let failure = (report.problem.is_some() || report.lacks_files).then(|| text.clone());
    let note = Action::Backup(BackupAction::note_with_missing_apps(
        text,
        Some(from),
        report.saved,
        report.missing_apps,
    ));
    drop(state);
    backups.bramble.propose_and_log(note).await;
    record_backup_result(&backups.bramble, from, failure).await;
    StatusCode::NO_CONTENT.into_response()
}

/// Returns the current backup, followed by a [`Footer`].
async fn current_backup(backups: &Backups, from: NodeId, headers: HeaderMap) -> Result<Response, ApiError> {
    let Some((own, age)) = keys(&backups.vault, &backups.bramble.state())? else {
        return Ok(StatusCode::NOT_FOUND.into_response());
    };
    // A node that does not send this header would save the footer as part of the file.
    let Some(unavailable) = headers.get(UNAVAILABLE_HEADER) else {
        return Ok(StatusCode::BAD_REQUEST.into_response());
    };
    let unavailable = Unavailable::parse(unavailable.as_bytes());
    let select = || {
        backups.select_apps(&Omissions {
            unavailable_apps: unavailable == Unavailable::Skip,
            ..Omissions::default()
        })
    };
    let missing_apps = backups.apps.restoring();
    let can_retry = || unavailable == Unavailable::Retry && missing_apps.is_empty() && select().is_ok();
    // If the USB stick already has today's backup, do not create another, because that would pause the apps.
    let latest = headers.get(header::IF_NONE_MATCH);
    if latest.is_some_and(|latest| latest == backups.name().as_str()) && !can_retry() {
        return Ok(StatusCode::NOT_MODIFIED.into_response());
    }
    let mut apps = select()?;
    apps.footer = Some(Footer {
        missing_apps,
        lacks_files: false,
    });
    apps.grace = GRACE_PERIOD;
    let contents = (apps.complete_apps(), backups.bramble.clock.wall());
    backups.unconfirmed.lock().insert(from, contents);
    let has_apps = !apps.is_empty();
    let key = match age {
        Some(age) if has_apps => Key::Age(age),
        _ => Key::Native(own),
    };
    let (name, file) = backups.back_up(&key, apps).await?;
    let echoed_header = [(UNAVAILABLE_HEADER, unavailable.as_str())];
    Ok((has_apps.then_some([(header::ETAG, name)]), echoed_header, file).into_response())
}

/// Returns the USB backup keys for Bramble's native format and the `age` format, or `None` if USB backups are disabled.
fn keys(vault: &Vault, state: &State) -> Result<Option<(PassphraseKey, Option<PassphraseKey>)>, VaultError> {
    let Some(sticks) = state.sticks() else {
        return Ok(None);
    };
    let keys = vault.open_for(state, KEY_PURPOSE, &sticks.key)?;
    let salt = unhex(&sticks.salt).and_then(|salt| salt.try_into().ok());
    let salt = salt.ok_or(VaultError::Sealed)?;
    let mut keys = keys.as_chunks::<KEY_BYTES>().0.iter().map(|key| PassphraseKey {
        salt,
        key: Zeroizing::new(*key),
    });
    Ok(Some((keys.next().ok_or(VaultError::Sealed)?, keys.next())))
}

fn describe_report(node: &str, report: &StickReport) -> Message {
    let file = format!("{}{EXTENSION}", report.name);
    match (&report.problem, report.saved) {
        (Some(problem), _) => message!(
            "backup.stick-not-saved",
            "No backup was saved to the USB stick in {node}: {problem}.",
            node,
            problem
        ),
        (None, true) if !report.missing_apps.is_empty() => message!(
            "backup.stick-saved-without",
            "The USB stick in {node} can be removed: {file} was saved to it, but without a complete copy of these apps: {apps}. Any earlier backup that they need stays on the stick.",
            node,
            file,
            apps = report.missing_apps.join(", ")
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
    fn usb_backup_event_describes_the_outcome() {
        let mut report = StickReport {
            name: "class-4b-2026-11-21".to_owned(),
            saved: true,
            ..StickReport::default()
        };
        let saved = describe_report("pi-4b-7f2a", &report);
        assert_eq!(
            saved,
            "The USB stick in pi-4b-7f2a can be removed: class-4b-2026-11-21.bramble was saved to it."
        );
        report.missing_apps = vec!["shop".to_owned()];
        assert!(describe_report("pi-4b-7f2a", &report).contains("copy of these apps: shop."));
        report.saved = false;
        assert!(describe_report("pi-4b-7f2a", &report).contains("can be removed"));
        report.problem = Some("it is full".into());
        let full = describe_report("pi-4b-7f2a", &report);
        assert!(full.ends_with("pi-4b-7f2a: it is full."), "{full}");
    }
}
