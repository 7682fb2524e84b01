//! Provides local functions with their secrets.
//!
//! ```text
//! <home>/env.openfaas-fn@5/api-key   the replicas of version 5 of `env` find it as /var/openfaas/secrets/api-key
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use api::{
    Message, NodeId,
    functions::secrets::{MAX_SECRET_BYTES, SECRETS_PATH, SecretsRequest, SecretsResponse, check_name},
    leader::sync::DesiredReplica,
    message,
};

use super::{
    FunctionFiles, Needed, Store,
    follow::{Kind, Shortfall},
    home_of, masks,
    store::Target,
};
use crate::{
    engine::{EngineError, Progress, publish_file},
    folders::{FunctionVersion, entries},
};

/// Large enough for several secrets of the maximum size, encoded as two hex digits per byte.
const MAX_RESPONSE_BYTES: usize = 16 * MAX_SECRET_BYTES;

/// The version of a secret that a replica names, but that no longer exists. The replica keeps the value that it has.
const REMOVED: u64 = 0;

/// The version of each secret, by name.
type Versions = BTreeMap<String, u64>;

/// Returns the versions whose replicas are still shutting down, or `None` if that is unknown.
type Leaving = dyn Fn() -> Option<BTreeSet<FunctionVersion>> + Send + Sync;

/// Secrets as files.
#[derive(Clone)]
pub(crate) struct SecretFiles {
    store: Store,
    leaving: Arc<Leaving>,
}

/// The secrets of this node.
pub(crate) type Secrets = FunctionFiles<SecretFiles>;

/// Returns the directory that holds the secrets of the functions on `node`.
pub fn home(node: NodeId) -> PathBuf {
    home_of(node, "secrets")
}

/// Returns the secrets that the desired replicas use.
pub(crate) fn wanted<'a>(desired: impl Iterator<Item = &'a DesiredReplica>) -> Needed<SecretFiles> {
    let mut wanted = Needed::<SecretFiles>::new();
    for replica in desired.filter(|replica| !replica.spec.secrets.is_empty()) {
        let versions = wanted.entry(FunctionVersion::of(replica)).or_default();
        for name in &replica.spec.secrets {
            let newest = versions.entry(name.clone()).or_default();
            *newest = (*newest).max(replica.secrets.get(name).copied().unwrap_or(REMOVED));
        }
    }
    wanted
}

impl Secrets {
    /// Ensures that every secret that `desired` names is present.
    ///
    /// # Errors
    /// Fails if a secret was removed or is currently unavailable.
    pub(crate) async fn ensure(
        &self,
        desired: &DesiredReplica,
        progress: &Progress,
    ) -> Result<(), EngineError> {
        if desired.spec.secrets.is_empty() {
            return Ok(());
        }
        if let Some(gone) = desired
            .spec
            .secrets
            .iter()
            .find(|name| !desired.secrets.contains_key(*name))
        {
            return Err(EngineError::Refused(message!(
                "replicas.secret-removed",
                "the secret {name} was removed; create it again, or deploy the function without it",
                name = gone
            )));
        }
        self.wait_for(&FunctionVersion::of(desired), progress).await
    }
}

impl SecretFiles {
    pub(crate) fn new(store: Store, leaving: Arc<Leaving>) -> Self {
        Self { store, leaving }
    }
}

impl Kind for SecretFiles {
    const NAME: &'static str = "secrets";
    type Order = Versions;

    fn store(&self) -> &Store {
        &self.store
    }

    async fn update(&self, target: &Target, wanted: &Versions) -> Result<(), Shortfall> {
        let request = SecretsRequest {
            function: target.owner.function.clone(),
        };
        let response = self
            .store
            .download(SECRETS_PATH, &request, MAX_RESPONSE_BYTES)
            .await;
        let response: SecretsResponse = response.ok_or_else(|| {
            Shortfall::Fails(message!(
                "replicas.secrets-unavailable",
                "its secrets cannot be fetched because no controller is responding; retrying"
            ))
        })?;
        let missing = missing(wanted, &response);
        // A fallback restarts without the secrets that its update has withdrawn. Its old replicas may still need them.
        let keeps_surplus = (self.leaving)().is_none_or(|leaving| leaving.contains(&target.owner));
        let (store, names) = (self.store.clone(), wanted.clone());
        let written = self.store.write(target, move |directory, _| {
            let values = response.secrets.values().map(|secret| secret.value.clone());
            masks::add(
                &store.home,
                store.gateway.masks(),
                &request.function,
                values.collect(),
            )?;
            write(directory, &names, &response, keeps_surplus)
        });
        written.await.map_err(|error| {
            let what = message!(
                "replicas.secrets-unwritable",
                "failed to store secrets in {path}",
                path = self.store.home.display()
            );
            Shortfall::Fails(Message::join(": ", [what, error.to_string().into()]))
        })?;
        match missing {
            Some(reason) => Err(Shortfall::Fails(reason)),
            None if surplus(&target.owner.folder(&self.store.home), wanted).is_empty() => Ok(()),
            None => Err(Shortfall::Tolerable),
        }
    }
}

/// Returns the reason to show if `response` lacks a secret or has an outdated one.
fn missing(wanted: &Versions, response: &SecretsResponse) -> Option<Message> {
    let present = |name: &String| {
        response
            .secrets
            .get(name)
            .map_or(REMOVED, |secret| secret.version)
    };
    let (name, _) = wanted.iter().find(|(name, version)| present(name) < **version)?;
    Some(message!(
        "replicas.secret-pending",
        "the secret {name} has not reached this Pi yet; retrying",
        name
    ))
}

/// Replaces each `wanted` file atomically. The `response` also has the secrets of the function's other versions.
fn write(
    directory: &Path,
    wanted: &Versions,
    response: &SecretsResponse,
    keeps_surplus: bool,
) -> io::Result<()> {
    for (name, secret) in &response.secrets {
        if wanted.contains_key(name) {
            check_name(name).map_err(io::Error::other)?;
            publish_file(&directory.join(name), &secret.value.0)?;
        }
    }
    if keeps_surplus {
        return Ok(());
    }
    surplus(directory, wanted).iter().try_for_each(fs::remove_file)
}

/// Returns the files in `directory` that are not `wanted`.
fn surplus(directory: &Path, wanted: &Versions) -> Vec<PathBuf> {
    let mut files = entries(directory);
    files.retain(|file| !wanted.keys().any(|name| file.ends_with(name)));
    files
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    use api::functions::secrets::{DecryptedSecret, SecretBytes};

    use super::*;

    fn response(pairs: &[(&str, &str)]) -> SecretsResponse {
        let secret = |(name, value): &(&str, &str)| {
            let value = SecretBytes(value.as_bytes().to_vec());
            ((*name).to_owned(), DecryptedSecret { version: 7, value })
        };
        let secrets = pairs.iter().map(secret).collect();
        SecretsResponse { secrets }
    }

    fn names(names: &[&str]) -> Versions {
        names.iter().map(|name| ((*name).to_owned(), 7)).collect()
    }

    #[test]
    fn secrets_are_updated_without_replacing_the_mounted_directory() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        write(
            directory,
            &names(&["a", "b"]),
            &response(&[("a", "1"), ("b", "2")]),
            false,
        )
        .unwrap();
        let inode = fs::metadata(directory).unwrap().ino();
        for (keeps_surplus, files) in [(true, 2), (false, 1)] {
            write(
                directory,
                &names(&["a"]),
                &response(&[("a", "other")]),
                keeps_surplus,
            )
            .unwrap();
            assert_eq!(entries(directory).len(), files);
        }
        assert_eq!(fs::metadata(directory).unwrap().ino(), inode);
        assert_eq!(fs::read_to_string(directory.join("a")).unwrap(), "other");
        // A function can read its own secrets as any user, even if the node's umask denies other users all access.
        let mode = fs::metadata(directory.join("a")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o444);
    }

    #[test]
    fn version_neither_sees_the_secrets_of_its_update_nor_loses_its_own() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        for granted in [response(&[("old", "1"), ("new", "2")]), response(&[("new", "2")])] {
            write(directory, &names(&["old"]), &granted, false).unwrap();
            assert_eq!(entries(directory), [directory.join("old")]);
        }
    }

    #[test]
    fn path_traversal_in_a_secret_name_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let evil = "../../evil";
        assert!(
            write(
                directory.path(),
                &names(&[evil]),
                &response(&[(evil, "1")]),
                false
            )
            .is_err()
        );
    }

    #[test]
    fn secret_counts_as_missing_until_the_wanted_version_arrives() {
        let wanted = |version| Versions::from([("api-key".to_owned(), version)]);
        let sent = response(&[("api-key", "1")]);
        let reason = Some("the secret api-key has not reached this Pi yet; retrying");
        assert_eq!(missing(&wanted(7), &response(&[])).as_deref(), reason);
        assert_eq!(missing(&wanted(8), &sent).as_deref(), reason);
        assert_eq!(missing(&wanted(6), &sent), None);
    }
}
