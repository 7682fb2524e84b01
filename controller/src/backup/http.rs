//! The routes for creating and restoring backups, and for the backup settings.

use std::io::BufReader;

use api::{ToMessage, backup::ENDING, message, text::hex, v1};
use axum::{
    Extension, Json,
    body::{Body, Bytes},
    extract::{Query, State},
    response::{IntoResponse, Response},
};
use cluster::{
    BackupAction, SettingsAction,
    access::permissions::Permission::ChangeNodes,
    backup,
    settings::sticks::{SavedBackup, StickBackups},
};
use http::{HeaderMap, StatusCode, header};
use percent_encoding::percent_decode_str;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    Backups,
    file::{BadBackup, Head, PassphraseKey},
    stick,
};
use crate::{
    access::auth::Auth,
    http::{ApiError, Route, SignedIn, Tag, V1Error, get, post, put, read_json},
    leader::{Bramble, Vault, VaultError},
};

/// The minimum passphrase length, in characters. It is the same as for the join key, which can also be guessed offline.
const SHORTEST: usize = api::settings::SHORTEST_JOIN_KEY;

pub(super) fn routes() -> Vec<Route<Backups>> {
    vec![
        post("/api/v1/backup", ChangeNodes, create)
            .works_without_leader()
            .doc(Tag::Backups, "Create a backup")
            .describe(|op| {
                op.json_body::<v1::NewBackup>()
                    .returns_file("application/octet-stream")
            }),
        post("/api/v1/restore", ChangeNodes, restore)
            .doc(
                Tag::Backups,
                "Restore a backup. Send the passphrase, percent-encoded, in the X-Bramble-Passphrase header",
            )
            .describe(|op| op.file_body("application/octet-stream")),
        get("/api/v1/backup/settings", ChangeNodes, settings).doc(
            Tag::Backups,
            "Get the USB backup setting, the last USB backup, and the images that backups do not include",
        ),
        put("/api/v1/backup/settings", ChangeNodes, change_settings)
            .doc(Tag::Backups, "Turn backups to USB sticks on or off")
            .describe(|op| op.json_body::<v1::ChangeBackups>()),
    ]
}

/// Derives the key for a new passphrase.
async fn new_key(auth: &Auth, headers: &HeaderMap, passphrase: &str) -> Result<PassphraseKey, ApiError> {
    let letters = passphrase.trim().chars().count();
    if letters < SHORTEST {
        return Err(ApiError::bad_request(message!(
            "backup.passphrase-too-short",
            [
                "the passphrase has 1 character but needs at least {min}, because anyone who finds the backup can \
                 make unlimited guesses; use four or five random words",
                "the passphrase has {count} characters but needs at least {min}, because anyone who finds the backup \
                 can make unlimited guesses; use four or five random words"
            ],
            min = SHORTEST,
            count = letters
        )));
    }
    if passphrase.len() > password::LONGEST {
        let reason = message!(
            "backup.passphrase-too-long",
            "the passphrase is longer than {max} characters",
            max = password::LONGEST
        );
        return Err(ApiError::bad_request(reason));
    }
    let mut salt = [0; 16];
    getrandom::fill(&mut salt).map_err(|_| VaultError::Random)?;
    key(auth, headers, passphrase, salt).await
}

async fn key(
    auth: &Auth,
    headers: &HeaderMap,
    passphrase: &str,
    salt: [u8; 16],
) -> Result<PassphraseKey, ApiError> {
    let key = auth.key(passphrase, salt).await;
    let key = key.map_err(|error| error.for_request(headers))?;
    Ok(PassphraseKey { salt, key })
}

async fn create(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    State(backups): State<Backups>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, V1Error> {
    let v1::NewBackup { passphrase, .. } = read_json(&body)?;
    let key = new_key(&auth, &headers, &passphrase).await?;
    let (name, file) = backups.back_up(&key).await?;
    let note = BackupAction::note(message!("backup.created", "A backup was created."), None, false);
    // Without a leader the backup cannot be recorded, but that is when it is needed most.
    tokio::spawn(async move { _ = bramble.change(&user, note).await });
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
struct Confirmation {
    /// Confirms restoring into a bramble that is in use. Without it, the response is 428 and describes what would be added.
    #[serde(default)]
    confirmed: bool,
}

/// Adds everything in the backup that this bramble does not have yet.
async fn restore(
    State(auth): State<Auth>,
    State(backups): State<Backups>,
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
        ApiError::bad_request(message!(
            "backup.passphrase-missing",
            "the passphrase is missing; send it, percent-encoded, in the X-Bramble-Passphrase header"
        ))
    })?;
    let length = headers.get(header::CONTENT_LENGTH);
    let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
    let file = backups.receive_backup(length, body).await?;
    let head = Head::read(&mut BufReader::new(&file))?;
    let key = key(&auth, &headers, &passphrase, head.salt()?).await?;
    // Keeps running if the client disconnects, because queued calls are only restored together with their functions.
    let restored = tokio::spawn(async move { backups.restore(&user, file, key, confirmed).await });
    let restored = restored
        .await
        .unwrap_or_else(|error| Err(ApiError::unavailable(error.to_string())));
    Ok(Json(restored?))
}

async fn settings(State(bramble): State<Bramble>) -> Json<v1::BackupSettings> {
    let state = bramble.state();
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

async fn change_settings(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    State(vault): State<Vault>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let v1::ChangeBackups { usb, passphrase } = read_json(&body)?;
    let sticks = match (usb, passphrase) {
        (false, _) => None,
        (true, None) if bramble.state().sticks().is_some() => return Ok(StatusCode::NO_CONTENT),
        (true, None) => {
            return Err(ApiError::bad_request(message!(
                "backup.passphrase-required",
                "choose a passphrase for these backups"
            ))
            .into());
        }
        (true, Some(passphrase)) => {
            let key = new_key(&auth, &headers, &passphrase).await?;
            let sealed = vault.seal_for(&bramble.state(), stick::KEY_PURPOSE, &*key.key);
            Some(StickBackups {
                salt: hex(&key.salt),
                key: sealed?,
                last: None,
            })
        }
    };
    bramble
        .change(&user, SettingsAction::SetStickBackups { sticks })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

impl From<BadBackup> for ApiError {
    fn from(error: BadBackup) -> Self {
        let status = match error {
            BadBackup::Io(_) | BadBackup::NoRoom { .. } => StatusCode::INSUFFICIENT_STORAGE,
            _ => StatusCode::BAD_REQUEST,
        };
        Self::with_status(status, error.message())
    }
}
