//! Reads registry credentials from secrets in the format that `docker login` writes.
//!
//! The function's own secrets are searched first, then the secret named [`SECRET`] in its namespace. Using the
//! namespace's secret keeps the credentials hidden from the function's code.

use api::{
    FunctionName,
    functions::images::{Reference, RegistryCredentials},
    ids::DEFAULT_NAMESPACE,
    text,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use cluster::{State, functions::secrets::SecretName};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::leader::Vault;

/// The name of the secret that holds registry credentials for all functions in a namespace.
pub(crate) const SECRET: &str = "registry";

/// Decrypts secrets.
pub(crate) trait OpenSecret: std::fmt::Debug + Send + Sync {
    /// Returns the value of a secret, or `None` if it does not exist.
    fn open(&self, state: &State, namespace: &str, name: &str) -> Option<Zeroizing<Vec<u8>>>;
}

/// Returns the credentials for pulling the image of `function`, if there are any.
pub(crate) fn for_function(
    secrets: &dyn OpenSecret,
    state: &State,
    function: &FunctionName,
    image: &Reference,
) -> Option<RegistryCredentials> {
    let own_secrets = state.function(function).map(|function| &function.spec.secrets);
    let names = own_secrets
        .into_iter()
        .flatten()
        .map(String::as_str)
        .chain([SECRET]);
    names
        .filter_map(|name| secrets.open(state, function.namespace(), name))
        .find_map(|config| find(&config, image.registry()))
}

/// Returns the credentials for pulling an app's image. Apps have no namespace, so they use the default namespace's
/// credentials.
pub(crate) fn for_apps(
    secrets: &dyn OpenSecret,
    state: &State,
    image: &Reference,
) -> Option<RegistryCredentials> {
    find(&secrets.open(state, DEFAULT_NAMESPACE, SECRET)?, image.registry())
}

/// Returns whether `config` is a Docker `config.json` without passwords. Docker Desktop writes such files, because it
/// uses the computer's credential store.
pub(crate) fn lacks_passwords(config: &[u8]) -> bool {
    let Some(config) = read(config) else {
        return false;
    };
    let entries = config.get("auths").and_then(Value::as_object);
    let mut entries = entries
        .into_iter()
        .flat_map(|entries| entries.values())
        .peekable();
    let has_logins = entries.peek().is_some()
        || ["credsStore", "credHelpers"]
            .iter()
            .any(|key| config.get(key).is_some());
    has_logins && !entries.any(|entry| credentials(entry).is_some())
}

fn read(config: &[u8]) -> Option<Value> {
    serde_json::from_str(&Zeroizing::new(text::decode(config).0)).ok()
}

/// Finds the credentials for `registry` in `config`, a Docker `config.json`.
fn find(config: &[u8], registry: &str) -> Option<RegistryCredentials> {
    let config = read(config)?;
    let auths = config.get("auths")?.as_object()?;
    let entry = auths.iter().find(|(name, _)| host_of(name) == host_of(registry));
    credentials(entry?.1)
}

/// Returns an entry's user name and password, if it has both.
fn credentials(entry: &Value) -> Option<RegistryCredentials> {
    let text = |name: &str| {
        let text = entry.get(name).and_then(Value::as_str);
        text.filter(|text| !text.is_empty()).map(str::to_owned)
    };
    if let (Some(username), Some(password)) = (text("username"), text("password")) {
        return Some(RegistryCredentials { username, password });
    }
    let decoded = Zeroizing::new(STANDARD.decode(text("auth")?.trim()).ok()?);
    let decoded = std::str::from_utf8(&decoded).ok()?.trim_end_matches('\0');
    let (username, password) = decoded.split_once(':')?;
    (!password.is_empty()).then(|| RegistryCredentials {
        username: username.to_owned(),
        password: password.to_owned(),
    })
}

/// Returns the normalised registry host of an entry. Docker writes Docker Hub as `https://index.docker.io/v1/`.
fn host_of(name: &str) -> &str {
    let name = name.trim_start_matches("https://").trim_start_matches("http://");
    match name.split('/').next().unwrap_or_default() {
        "index.docker.io" | "registry-1.docker.io" => "docker.io",
        host => host,
    }
}

impl OpenSecret for Vault {
    fn open(&self, state: &State, namespace: &str, name: &str) -> Option<Zeroizing<Vec<u8>>> {
        Self::open(self, state, &SecretName::new(namespace, name))
            .ok()
            .flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(config: &str, registry: &str) -> Option<(String, String)> {
        find(config.as_bytes(), registry).map(|found| (found.username, found.password))
    }

    #[test]
    fn credentials_are_read_from_a_docker_config_file() {
        let config = r#"{"auths":{"ghcr.io":{"auth":"YWRhOmxvdmU6bGFjZQ=="},
            "https://index.docker.io/v1/":{"username":"bob","password":"s"},
            "localhost:5000":{}},"credsStore":"x"}"#;
        let pair = |user: &str, password: &str| Some((user.to_owned(), password.to_owned()));
        assert_eq!(login(config, "ghcr.io"), pair("ada", "love:lace"));
        assert_eq!(login(config, "docker.io"), pair("bob", "s"));
        assert_eq!(login(config, "localhost:5000"), None);
        assert_eq!(login(config, "quay.io"), None);
    }

    #[test]
    fn docker_config_may_start_with_a_byte_order_mark() {
        let config = "\u{feff}{\"auths\":{\"ghcr.io\":{\"auth\":\"YWRhOmxvdmU6bGFjZQ==\"}}}";
        assert!(login(config, "ghcr.io").is_some());
    }

    #[test]
    fn docker_config_without_passwords_is_detected() {
        for config in [
            r#"{"auths":{"https://index.docker.io/v1/":{}},"credsStore":"desktop"}"#,
            r#"{"credHelpers":{"ghcr.io":"osxkeychain"}}"#,
            r#"{"auths":{"ghcr.io":{"auth":"YWRhOg=="}}}"#,
        ] {
            assert!(lacks_passwords(config.as_bytes()), "{config}");
        }
        for other in [
            r#"{"auths":{"quay.io":{},"ghcr.io":{"auth":"YWRhOmxvdmU6bGFjZQ=="}},"credsStore":"desktop"}"#,
            r#"{"auths":{}}"#,
            r#"{"a":1}"#,
            "[]",
            "s3cret",
        ] {
            assert!(!lacks_passwords(other.as_bytes()), "{other}");
        }
    }

    #[test]
    fn malformed_docker_config_yields_no_credentials() {
        for config in [
            "",
            "[]",
            r#"{"auths":[]}"#,
            r#"{"auths":{"ghcr.io":{"auth":"!"}}}"#,
            r#"{"auths":{"ghcr.io":{"auth":"YWRh"}}}"#,
        ] {
            assert_eq!(login(config, "ghcr.io"), None, "{config}");
        }
    }
}
