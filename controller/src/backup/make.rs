//! Creates a backup and streams it piece by piece.

use std::io;

use api::{secrets::SecretBytes, text::hex, versioned::encode};
use axum::body::Body;
use bytes::Bytes;
use cluster::{
    State,
    backup::{self, Item},
    kv::Value,
    settings::SavedSetting,
};
use futures_util::{Stream, stream};
use sha2::{Digest, Sha256};
use tokio::{sync::mpsc, task::yield_now};
use zeroize::Zeroizing;

use super::{
    About, Backups, Record,
    file::{PassphraseKey, Sealer},
    stick,
    wheels::Pieces,
};
use crate::{
    leader::VaultError,
    packages::open_index,
    queue::places,
    settings::https::{GIVEN_PURPOSE, open_chain},
};

/// The number of pieces buffered for the receiver.
const WAITING: usize = 4;

impl Backups {
    /// Creates a backup encrypted with `key`. Returns its file name without the extension, and its content.
    pub(super) async fn back_up(&self, key: &PassphraseKey) -> Result<(String, Body), VaultError> {
        let state = self.bramble.state();
        let items = backup::items(&state);
        let name = format!("{}-{}", state.name(), self.bramble.clock.local(&state).date());
        let (mut sealer, head) = Sealer::begin(key, name.clone(), fingerprint(&items).await)?;
        let about = Record::About(About {
            bramble: state.name().to_owned(),
            at: self.bramble.clock.wall(),
            revision: state.revision(),
            images: backup::images(&state),
        });
        let wheels = items.iter().filter_map(|item| match item {
            Item::Wheel { sha256, .. } => Some(sha256.clone()),
            _ => None,
        });
        let wheels: Vec<String> = wheels.collect();
        let items = items.into_iter().map(|item| self.record(&state, item));
        let records = items.collect::<Result<Vec<Record>, _>>()?;
        let calls = places(&state);
        // An `Arc` that is held while a command is applied costs a copy of the state.
        drop(state);

        let (give, take) = mpsc::channel(WAITING);
        let (queue, packages) = (self.queue.clone(), self.packages.clone());
        let write = async move {
            give.send(Bytes::from(head)).await.ok()?;
            for record in [about].into_iter().chain(records) {
                send(&give, sealer.add(&line(&record))).await?;
            }
            for sha256 in wheels {
                let mut pieces = Pieces::of(&packages, &sha256).await;
                while let Some(record) = pieces.next().await {
                    send(&give, sealer.add(&line(&record))).await?;
                }
            }
            for (call, file, place) in calls {
                let Some(request) = queue.stored_request(&file, place).await else {
                    continue;
                };
                let request = Value::from(&request[..]);
                send(&give, sealer.add(&line(&Record::Call { call, request }))).await?;
            }
            send(&give, sealer.end()).await?;
            // Marks the end of the backup.
            give.send(Bytes::new()).await.ok()
        };
        // Stops early if the receiver disconnects.
        tokio::spawn(write);
        Ok((name, Body::from_stream(pieces(take))))
    }

    /// Converts an item to its form in the file.
    fn record(&self, state: &State, item: Item) -> Result<Record, VaultError> {
        Ok(match item {
            Item::Secret { name, .. } => {
                let value = self.vault.open(state, &name)?.unwrap_or_default();
                let value = SecretBytes(value.to_vec());
                Record::Secret { name, value }
            }
            Item::Setting(SavedSetting::Sticks(sticks)) => {
                let key = self.vault.open_for(state, stick::KEY_PURPOSE, &sticks.key)?;
                Record::Sticks {
                    salt: sticks.salt,
                    key: SecretBytes(key.to_vec()),
                }
            }
            Item::Setting(SavedSetting::Certificate(given)) => {
                Record::Certificate(open_chain(&self.vault, state, GIVEN_PURPOSE, &given)?)
            }
            Item::PackageIndex(index) => {
                let urls = open_index(&self.vault, state, &index)?;
                Record::PackageIndex(SecretBytes(urls.join("\n").into_bytes()))
            }
            item => Record::Item(item),
        })
    }
}

/// Returns a hash that changes when the items do. It reveals no secrets, because the items contain them only in encrypted form.
async fn fingerprint(items: &[Item]) -> String {
    let mut hasher = Sha256::new();
    for item in items {
        hasher.update(serde_json::to_vec(item).expect("our own types have string keys"));
        // For a large bramble, this takes a second on a small Pi.
        yield_now().await;
    }
    hex(&hasher.finalize()[..8])
}

fn line(record: &Record) -> Zeroizing<Vec<u8>> {
    let mut line = Zeroizing::new(encode(record));
    line.push(b'\n');
    line
}

/// Sends a piece unless it is empty. Returns `None` if the receiver has disconnected.
async fn send(give: &mpsc::Sender<Bytes>, piece: Vec<u8>) -> Option<()> {
    match piece.is_empty() {
        true => Some(()),
        false => give.send(piece.into()).await.ok(),
    }
}

/// Streams the pieces until an empty one arrives. If none does, the response is aborted, so that a partial backup
/// cannot be mistaken for a complete one.
fn pieces(take: mpsc::Receiver<Bytes>) -> impl Stream<Item = io::Result<Bytes>> + Send {
    stream::unfold(Some(take), |take| async move {
        let mut take: mpsc::Receiver<Bytes> = take?;
        match take.recv().await {
            Some(piece) if piece.is_empty() => None,
            Some(piece) => Some((Ok(piece), Some(take))),
            None => Some((Err(io::ErrorKind::BrokenPipe.into()), None)),
        }
    })
}
