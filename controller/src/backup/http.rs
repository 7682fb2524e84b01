//! `/api/v1/backup` and `/api/v1/restore`.

use std::io::BufReader;

use api::{backup::ENDING, text::hex, v1};
use axum::{
    Extension, Json,
    body::{Body, Bytes},
    extract::{Query, State},
    response::{IntoResponse, Response},
};
use cluster::{
    BackupAction, SettingsAction, backup,
    settings::sticks::{SavedBackup, StickBackups},
};
use http::{HeaderMap, StatusCode, header};
use percent_encoding::percent_decode_str;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    file::{Head, PassphraseKey},
    stick,
};
use crate::{
    Controller, VaultError,
    access::auth::SignedIn,
    http::{ApiError, V1Error, read},
};

/// Shortest passphrase, in characters: as for the join key, which can be guessed offline as well.
const SHORTEST: usize = api::settings::SHORTEST_JOIN_KEY;

/// The key of a new passphrase.
async fn new_key(
    controller: &Controller,
    headers: &HeaderMap,
    passphrase: &str,
) -> Result<PassphraseKey, ApiError> {
    let letters = passphrase.trim().chars().count();
    if letters < SHORTEST {
        return Err(ApiError::bad_request(format!(
            "the passphrase has {letters} characters and needs at least {SHORTEST}, because whoever finds the backup can try as many as they \
             like: take four or five random words"
        )));
    }
    if passphrase.len() > password::LONGEST {
        let words = format!(
            "the passphrase may have {} characters at the most",
            password::LONGEST
        );
        return Err(ApiError::bad_request(words));
    }
    let mut salt = [0; 16];
    getrandom::fill(&mut salt).map_err(|_| VaultError::Random)?;
    key(controller, headers, passphrase, salt).await
}

async fn key(
    controller: &Controller,
    headers: &HeaderMap,
    passphrase: &str,
    salt: [u8; 16],
) -> Result<PassphraseKey, ApiError> {
    let key = controller.auth.key(passphrase, salt).await;
    let key = key.map_err(|error| ApiError::from_auth(error, headers))?;
    Ok(PassphraseKey { salt, key })
}

/// POST `/api/v1/backup`: a new backup.
pub(crate) async fn make(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, V1Error> {
    let v1::NewBackup { passphrase } = read(&body)?;
    let key = new_key(&controller, &headers, &passphrase).await?;
    let (name, file) = controller.back_up(&key).await?;
    let note = BackupAction::NoteBackup {
        text: "A backup was made.".to_owned(),
        node: None,
        saved: false,
    };
    // Without a leader nothing can be noted, and a backup is wanted all the more.
    tokio::spawn(async move { _ = controller.change(&user, note).await });
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream".to_owned()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=\"{name}{ENDING}\""),
        ),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    Ok((headers, file).into_response())
}

/// The query of `/api/v1/restore`.
#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct Confirmation {
    /// Whether to add to a bramble that is in use; without it, the answer 428 tells what would happen.
    #[serde(default)]
    confirmed: bool,
}

/// POST `/api/v1/restore`: adds what a backup holds and this bramble lacks.
pub(crate) async fn restore(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Query(Confirmation { confirmed }): Query<Confirmation>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<v1::Restored>, V1Error> {
    let passphrase = headers
        .get(v1::PASSPHRASE_HEADER)
        .and_then(|value| value.to_str().ok());
    let passphrase = passphrase.and_then(|text| percent_decode_str(text).decode_utf8().ok());
    let passphrase = passphrase.ok_or_else(|| {
        ApiError::bad_request(
            "the passphrase is missing: the header X-Bramble-Passphrase has it, percent-encoded",
        )
    })?;
    let length = headers.get(header::CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
    let file = controller.receive_backup(length, body).await?;
    let head = Head::read(&mut BufReader::new(&file))?;
    let key = key(&controller, &headers, &passphrase, head.salt()?).await?;
    // Goes on if the client is gone: queued calls come back only together with their functions.
    let restored = tokio::spawn(async move { controller.restore(&user, file, key, confirmed).await });
    let restored = restored
        .await
        .unwrap_or_else(|error| Err(ApiError::unavailable(error.to_string())));
    Ok(Json(restored?))
}

/// GET `/api/v1/backup/settings`: backups to USB sticks, and what backups lack.
pub(crate) async fn settings(State(controller): State<Controller>) -> Json<v1::BackupSettings> {
    let state = controller.state();
    let last = |last: &SavedBackup| v1::LastBackup {
        at: last.at.to_rfc3339(),
        node: last.node.clone(),
    };
    Json(v1::BackupSettings {
        usb: state.sticks().is_some(),
        last: state.sticks().and_then(|sticks| sticks.last.as_ref()).map(last),
        images: backup::images(&state).into_iter().collect(),
    })
}

/// PUT `/api/v1/backup/settings`: switches backups to USB sticks on or off.
pub(crate) async fn change_settings(
    State(controller): State<Controller>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::ChangeBackups { usb, passphrase } = read(&body)?;
    let sticks = match (usb, passphrase) {
        (false, _) => None,
        (true, None) if controller.state().sticks().is_some() => return Ok(StatusCode::NO_CONTENT),
        (true, None) => {
            return Err(ApiError::bad_request("choose the passphrase that opens these backups").into());
        }
        (true, Some(passphrase)) => {
            let key = new_key(&controller, &headers, &passphrase).await?;
            let sealed = controller
                .vault
                .seal_for(&controller.state(), stick::KEY_PURPOSE, &*key.key);
            Some(StickBackups {
                salt: hex(&key.salt),
                key: sealed?,
                last: None,
            })
        }
    };
    controller
        .change(&user, SettingsAction::SetStickBackups { sticks })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
