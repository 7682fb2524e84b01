//! Provides local functions with their secrets.
//!
//! ```text
//! <home>/env.openfaas-fn/api-key   every replica of `env` here finds it as /var/openfaas/secrets/api-key
//! ```

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use api::{
    FunctionName, Message, NodeId,
    functions::secrets::{
        MAX_SECRET_BYTES, SECRETS_PATH, SecretBytes, SecretsRequest, SecretsResponse, check_name,
    },
    leader::sync::DesiredReplica,
    message,
};

use crate::{
    engine::{EngineError, publish_file},
    files::{FunctionFiles, Kind, Needed, in_memory},
};

/// The version of a secret that a replica names, but that no longer exists. The replica keeps the value that it has.
const REMOVED: u64 = 0;

/// Secrets as files.
#[derive(Debug)]
pub(crate) struct SecretFiles;

/// The secrets of this node.
pub(crate) type Secrets = FunctionFiles<SecretFiles>;

/// Returns the directory that holds the secrets of the functions on `node`.
pub fn home(node: NodeId) -> PathBuf {
    in_memory(node).join("secrets")
}

/// Returns the secrets that the desired replicas use.
pub(crate) fn wanted<'a>(desired: impl Iterator<Item = &'a DesiredReplica>) -> Needed<SecretFiles> {
    let mut wanted = Needed::<SecretFiles>::new();
    for replica in desired.filter(|replica| !replica.spec.secrets.is_empty()) {
        let versions = wanted.entry(replica.spec.name.clone()).or_default();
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
    pub(crate) async fn ensure(&self, desired: &DesiredReplica) -> Result<(), EngineError> {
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
        self.fetch(&desired.spec.name, &desired.secrets).await
    }
}

impl Kind for SecretFiles {
    const NAME: &'static str = "secrets";
    const PATH: &'static str = SECRETS_PATH;
    /// Large enough for several secrets of the maximum size, encoded as two hex digits per byte.
    const MAX_RESPONSE_BYTES: usize = 16 * MAX_SECRET_BYTES;
    /// The version of each secret, by name.
    type Versions = BTreeMap<String, u64>;
    type Request = SecretsRequest;
    type Response = SecretsResponse;

    fn request(function: FunctionName) -> SecretsRequest {
        SecretsRequest { function }
    }

    fn versions(response: &SecretsResponse) -> Self::Versions {
        let secrets = response.secrets.iter();
        secrets
            .map(|(name, secret)| (name.clone(), secret.version))
            .collect()
    }

    fn secrets(response: &SecretsResponse) -> Option<Vec<SecretBytes>> {
        Some(
            response
                .secrets
                .values()
                .map(|secret| secret.value.clone())
                .collect(),
        )
    }

    fn unavailable() -> Message {
        message!(
            "replicas.secrets-unavailable",
            "its secrets cannot be fetched because no controller is responding; retrying"
        )
    }

    fn unwritable(path: &Path) -> Message {
        message!(
            "replicas.secrets-unwritable",
            "failed to store secrets in {path}",
            path = path.display()
        )
    }

    fn missing(wanted: &Self::Versions, present: &Self::Versions) -> Option<Message> {
        let is_missing =
            |(name, version): &(&String, &u64)| present.get(*name).unwrap_or(&REMOVED) < *version;
        let missing = wanted.iter().find(is_missing);
        missing.map(|(name, _)| {
            message!(
                "replicas.secret-pending",
                "the secret {name} has not reached this Pi yet; retrying",
                name
            )
        })
    }

    fn has_surplus(wanted: &Self::Versions, present: &Self::Versions) -> bool {
        present.keys().any(|name| !wanted.contains_key(name))
    }

    /// Replaces each file atomically.
    fn write(directory: &Path, response: &SecretsResponse) -> io::Result<()> {
        let secrets = &response.secrets;
        for (name, secret) in secrets {
            check_name(name).map_err(io::Error::other)?;
            publish_file(&directory.join(name), &secret.value.0)?;
        }
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let name = entry.file_name();
            if !name.to_str().is_some_and(|name| secrets.contains_key(name)) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use std::os::unix::fs::MetadataExt;

    use api::functions::secrets::DecryptedSecret;

    use super::*;

    fn write(directory: &Path, pairs: &[(&str, &str)]) -> io::Result<()> {
        let secret = |(name, value): &(&str, &str)| {
            let value = SecretBytes(value.as_bytes().to_vec());
            ((*name).to_owned(), DecryptedSecret { version: 1, value })
        };
        let secrets = pairs.iter().map(secret).collect();
        SecretFiles::write(directory, &SecretsResponse { secrets })
    }

    #[test]
    fn secrets_are_updated_without_replacing_the_mounted_directory() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        write(directory, &[("a", "1"), ("b", "2")]).unwrap();
        let inode = fs::metadata(directory).unwrap().ino();
        write(directory, &[("a", "other")]).unwrap();
        assert_eq!(fs::metadata(directory).unwrap().ino(), inode);
        assert_eq!(fs::read_to_string(directory.join("a")).unwrap(), "other");
        assert_eq!(fs::read_dir(directory).unwrap().count(), 1);
        // A function can read its own secrets as any user, even if the node's umask denies other users all access.
        let mode = fs::metadata(directory.join("a")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o444);
    }

    #[test]
    fn path_traversal_in_a_secret_name_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        assert!(write(directory.path(), &[("../../evil", "1")]).is_err());
    }

    #[test]
    fn secret_counts_as_missing_until_the_wanted_version_arrives() {
        let versions = |version| BTreeMap::from([("api-key".to_owned(), version)]);
        let missing = |present| SecretFiles::missing(&versions(7), &present);
        let reason = Some("the secret api-key has not reached this Pi yet; retrying");
        assert_eq!(missing(BTreeMap::new()).as_deref(), reason);
        assert_eq!(missing(versions(6)).as_deref(), reason);
        assert_eq!(missing(versions(8)), None);
    }
}
