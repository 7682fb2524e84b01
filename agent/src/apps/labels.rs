//! Keeps the label of each copy, and finds the copies that the leader's orders do not name (`api::apps::copies`).

use std::{
    path::{Path, PathBuf},
    time::{SystemTime, UNIX_EPOCH},
};

use api::{
    Timestamp,
    apps::{
        File,
        copies::{CopyFolder, CopyLabel, FoundCopy, LABEL_FILE, MAX_REPORTED},
        sync::{Order, Orders},
    },
    encoding::versioned::{decode, encode},
};

use super::{
    host::{Host, Kind},
    layout::{self, DiskOperation, FOLDERS},
    storage::Storage,
};
use crate::engine::EngineError;

/// The size above which a file is not taken for a label. It allows for the longest image names of the most services.
const MAX_BYTES: usize = 16 << 10;

fn now() -> Timestamp {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_millis(since_1970.as_secs() * 1000)
}

/// Parses a label. A damaged one counts as none.
pub(super) fn parse(text: &[u8]) -> Option<CopyLabel> {
    (text.len() <= MAX_BYTES).then(|| decode(text).ok())?
}

fn read(host: &impl Host, folder: &Path) -> Option<CopyLabel> {
    let file = folder.join(LABEL_FILE);
    (host.kind(&file)? == Kind::File).then(|| parse(host.read(&file).ok()?.as_bytes()))?
}

fn write(path: PathBuf, label: &CopyLabel) -> DiskOperation {
    let content = encode(label);
    DiskOperation::WriteFile(
        path,
        File {
            content,
            ..File::default()
        },
    )
}

impl<H: Host> Storage<H> {
    pub(super) fn label(&self) -> Option<CopyLabel> {
        read(&*self.host, &self.folder().ok()?)
    }

    /// Records durably that the order's images are about to run on the copy, unless its label already says so. Fails only
    /// if the label would name other images, so that a full or read-only card does not disturb a running app.
    pub(super) async fn label_run(&self, order: &Order) -> Result<(), EngineError> {
        let (old, new) = (self.label().unwrap_or_default(), CopyLabel::of(order, now()));
        if old.has_run && old.images == new.images {
            return Ok(());
        }
        match self.replace_label(&new).await {
            Err(_) if old.images.is_empty() || old.images == new.images => Ok(()),
            written => written,
        }
    }

    /// Makes the label name no images, so that any may run on the copy.
    pub(super) async fn forget_images(&self) -> Result<(), EngineError> {
        let mut label = self.label().unwrap_or_default();
        label.images.clear();
        self.replace_label(&label).await
    }

    async fn replace_label(&self, label: &CopyLabel) -> Result<(), EngineError> {
        let to = self.folder().map_err(EngineError::Refused)?.join(LABEL_FILE);
        let from = to.with_added_extension("new");
        let layout = self.layout()?;
        let rename = DiskOperation::Rename {
            from: from.clone(),
            to,
        };
        self.apply(vec![write(from, label), layout.sync(), rename, layout.sync()])
            .await
    }

    /// Labels the folder `partial`, which is receiving the data of a copy that has the label `source`.
    pub(super) async fn label_received(&self, partial: &Path, source: CopyLabel) -> Result<(), EngineError> {
        let label = CopyLabel {
            at: now(),
            has_run: false,
            ..source
        };
        self.apply(vec![write(partial.join(LABEL_FILE), &label)]).await
    }
}

/// Returns the complete copies on the card and on `disks` that `orders` does not name.
pub(super) fn find<'a>(
    host: &impl Host,
    disks: impl Iterator<Item = &'a str>,
    orders: &Orders,
) -> Vec<FoundCopy> {
    let is_folder = |path: &Path| host.kind(path) == Some(Kind::Folder);
    let folders_in = |parent: &Path| {
        let names = host
            .list(parent)
            .into_iter()
            .filter_map(|name| name.into_string().ok());
        Vec::from_iter(names.filter(|name| is_folder(&parent.join(name))))
    };
    let mut found = Vec::new();
    for disk in [None].into_iter().chain(disks.map(Some)) {
        let root = host.mount_point(disk).map(|point| point.join(layout::ROOT));
        let Some(root) = root.filter(|root| is_folder(root)) else {
            continue;
        };
        for bramble in folders_in(&root) {
            let other = Some(bramble.as_str()).filter(|bramble| *bramble != host.bramble());
            let names = folders_in(&root.join(&bramble));
            for folder in names.iter().filter_map(|name| CopyFolder::parse(other, name)) {
                let path = root.join(&bramble).join(folder.name());
                let mut ordered = orders
                    .copies
                    .iter()
                    .filter(|(_, order)| order.disk.as_deref() == disk);
                if found.len() < MAX_REPORTED
                    && !ordered.any(|(id, order)| order.folder(*id) == folder)
                    && FOLDERS.iter().all(|name| is_folder(&path.join(name)))
                {
                    let (disk, label) = (disk.map(str::to_owned), read(host, &path));
                    found.push(FoundCopy { disk, folder, label });
                }
            }
        }
    }
    found
}
