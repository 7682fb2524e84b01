//! The file of saved logins, shared with `faas-cli`: `config.yml` with a list `auths:`.
//!
//! ```yaml
//! auths:
//! - gateway: http://bramble.local
//!   auth: basic
//!   token: YWRtaW46cGFzc3dvcmQ=
//! ```
//!
//! [`Logins`] parses, changes and formats the contents without I/O, and [`LoginFile`] locates, reads and writes the
//! file. Entries whose `auth` is not `basic` are preserved but never used.

use std::{
    ffi::OsString,
    fs, io,
    io::Write as _,
    path::{Path, PathBuf},
};

use api::text;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::Deserialize;

use super::gateway;
use crate::{failure::Failure, yaml};

/// The `auth` value of entries that hold a user name and password.
const BASIC: &str = "basic";

/// All saved logins, the newest last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) struct Logins {
    #[serde(default)]
    auths: Option<Vec<Login>>,
}

/// One saved login.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
struct Login {
    #[serde(default)]
    gateway: String,
    #[serde(default)]
    auth: String,
    /// For `basic`: base64 of `user:password`.
    #[serde(default)]
    token: String,
    #[serde(default)]
    options: Option<Vec<LoginOption>>,
}

/// An extra setting of a login that does not use basic authentication, such as an OAuth client id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
struct LoginOption {
    #[serde(default)]
    name: String,
    #[serde(default)]
    value: String,
}

impl Logins {
    /// Parses the contents of the login file.
    ///
    /// # Errors
    /// If the file is invalid. The message includes the line number.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        Ok(yaml::read(text)?)
    }

    fn entries(&self) -> &[Login] {
        self.auths.as_deref().unwrap_or_default()
    }

    /// Returns the token that was saved for exactly this `gateway`.
    pub(crate) fn token(&self, gateway: &str) -> Option<&str> {
        let is_match = |login: &&Login| login.auth == BASIC && is_for_gateway(login, gateway);
        self.entries()
            .iter()
            .find(is_match)
            .map(|login| login.token.as_str())
    }

    /// Returns the user name and password for `gateway`. The password may be a token.
    pub(crate) fn credentials(&self, gateway: &str) -> Option<(String, String)> {
        let text = String::from_utf8(STANDARD.decode(self.token(gateway)?).ok()?).ok()?;
        let (user, password) = text.split_once(':')?;
        Some((user.to_owned(), password.to_owned()))
    }

    /// Returns the gateway URL of the most recent login.
    pub(crate) fn newest(&self) -> Option<&str> {
        let basic = self.entries().iter().rfind(|login| login.auth == BASIC);
        basic.map(|login| login.gateway.as_str())
    }

    /// Saves the login of `user`, like [`Self::put`].
    pub(crate) fn put_password(&mut self, gateway: &str, user: &str, password: &str) {
        self.put(gateway, &STANDARD.encode(format!("{user}:{password}")));
    }

    /// Saves a login and makes it the most recent one. Replaces any earlier login for the same gateway.
    pub(crate) fn put(&mut self, gateway: &str, token: &str) {
        self.remove(gateway);
        self.auths.get_or_insert_default().push(Login {
            gateway: gateway.to_owned(),
            auth: BASIC.to_owned(),
            token: token.to_owned(),
            options: None,
        });
    }

    /// Removes the login for `gateway` and returns whether there was one.
    pub(crate) fn remove(&mut self, gateway: &str) -> bool {
        let Some(auths) = &mut self.auths else {
            return false;
        };
        let before = auths.len();
        auths.retain(|login| !is_for_gateway(login, gateway));
        auths.len() < before
    }

    /// Formats the logins as YAML.
    pub(crate) fn to_text(&self) -> String {
        if self.entries().is_empty() {
            return "auths: []\n".to_owned();
        }
        let mut text = "auths:\n".to_owned();
        for login in self.entries() {
            text += &format!("- gateway: {}\n", yaml::scalar(&login.gateway));
            text += &format!("  auth: {}\n", yaml::scalar(&login.auth));
            text += &format!("  token: {}\n", yaml::scalar(&login.token));
            for (i, option) in login.options.iter().flatten().enumerate() {
                if i == 0 {
                    text += "  options:\n";
                }
                text += &format!("  - name: {}\n", yaml::scalar(&option.name));
                text += &format!("    value: {}\n", yaml::scalar(&option.value));
            }
        }
        text
    }
}

/// Whether `login` is for `gateway`. The saved URL is normalised first, because another tool may have written it.
fn is_for_gateway(login: &Login, gateway: &str) -> bool {
    gateway::normalize(&login.gateway).is_ok_and(|saved| saved == gateway)
}

/// The path of the file that holds the saved logins.
#[derive(Clone, Debug)]
pub(crate) struct LoginFile(PathBuf);

impl LoginFile {
    /// Locates the user's login file. Its folder is `$OPENFAAS_CONFIG` if that is set, `./.openfaas` in CI, and
    /// `~/.openfaas` otherwise.
    pub(crate) fn for_current_user() -> Self {
        Self::from_environment(|name| std::env::var_os(name))
    }

    fn from_environment(get: impl Fn(&str) -> Option<OsString>) -> Self {
        let home = || {
            if cfg!(windows) {
                std::env::home_dir().unwrap_or_default()
            } else {
                PathBuf::from(get("HOME").unwrap_or_default())
            }
        };
        let folder = match get("OPENFAAS_CONFIG").filter(|folder| !folder.is_empty()) {
            Some(folder) => match PathBuf::from(&folder).strip_prefix("~") {
                Ok(rest) => home().join(rest),
                Err(_) => PathBuf::from(folder),
            },
            None if get("CI").is_some_and(|ci| ci == "true" || ci == "1") => PathBuf::from(".openfaas"),
            None => home().join(".openfaas"),
        };
        Self(folder.join("config.yml"))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Reads the file. A missing file means that there are no logins.
    ///
    /// # Errors
    /// [`Failure`] that names the file.
    pub(crate) fn read(&self) -> Result<Logins, Failure> {
        let path = self.0.display();
        match fs::read(&self.0) {
            Ok(bytes) => Logins::parse(&text::decode(&bytes).0).map_err(|reason| {
                Failure::failed(format!("{path} is not valid: {reason}. Fix or remove the file."))
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Logins::default()),
            Err(error) => Err(Failure::failed(format!("cannot read {path}: {error}"))),
        }
    }

    /// Writes the file atomically, readable only by this user.
    ///
    /// # Errors
    /// [`Failure`] that names the file.
    pub(crate) fn write(&self, logins: &Logins) -> Result<(), Failure> {
        self.replace(&logins.to_text())
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", self.0.display())))
    }

    fn replace(&self, text: &str) -> io::Result<()> {
        let folder = self.0.parent().unwrap_or(Path::new("."));
        crate::os::create_private_folder(folder)?;
        // A temporary file is created with mode 0600.
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(&self.0)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    /// A file from another tool, which indents lists differently.
    const WRITTEN_BY_OTHERS: &str = "auths:
    - gateway: http://127.0.0.1:8080
      auth: basic
      token: YWRtaW46cGFzcw==
    - gateway: https://cloud.example
      auth: oauth2
      token: e30
      options:
        - name: client_id
          value: 'x: y'
";

    const WRITTEN_BY_US: &str = include_str!("../../tests/golden/config.yml");

    #[test]
    fn entries_from_other_tools_are_read_and_preserved() {
        let mut logins = Logins::parse(WRITTEN_BY_OTHERS).unwrap();
        assert_eq!(logins.token("http://127.0.0.1:8080"), Some("YWRtaW46cGFzcw=="));
        logins.put("http://bramble.local", "YWRtaW46YWJj");
        assert_eq!(logins.to_text(), WRITTEN_BY_US);
        assert_eq!(Logins::parse(WRITTEN_BY_US).unwrap(), logins);
    }

    #[test]
    fn login_is_only_used_for_its_own_gateway() {
        let logins = Logins::parse(WRITTEN_BY_US).unwrap();
        for other in [
            "http://bramble.local:8080",
            "https://bramble.local",
            "http://bramble.loca",
            "https://cloud.example",
        ] {
            assert_eq!(logins.token(other), None, "{other}");
        }
        assert_eq!(logins.token("http://bramble.local"), Some("YWRtaW46YWJj"));
    }

    #[test]
    fn signing_in_again_replaces_the_saved_login_for_that_gateway() {
        let mut logins = Logins::default();
        logins.put("http://a", "1");
        logins.put("http://b", "2");
        logins.put("http://a", "3");
        assert_eq!(
            (logins.newest(), logins.token("http://a")),
            (Some("http://a"), Some("3"))
        );
        assert!(logins.remove("http://a") && !logins.remove("http://a"));
        assert_eq!(logins.newest(), Some("http://b"));
    }

    #[test]
    fn saved_password_round_trips() {
        let mut logins = Logins::default();
        logins.put_password("http://a", "zoe", "a:b");
        let saved = Some(("zoe".to_owned(), "a:b".to_owned()));
        assert_eq!(logins.credentials("http://a"), saved);
        assert_eq!(logins.credentials("http://b"), None);
    }

    #[test]
    fn empty_file_has_no_logins_and_invalid_file_is_an_error() {
        assert_eq!(Logins::parse("\n").unwrap(), Logins::default());
        assert_eq!(Logins::parse("auths: []\n").unwrap().newest(), None);
        assert_eq!(Logins::parse("auths:\n").unwrap().newest(), None);
        let error = Logins::parse("auths:\n- gateway: x\n- 7\n").unwrap_err();
        assert!(error.contains("line 3"), "{error}");
    }

    #[test]
    fn login_file_path_depends_on_the_environment() {
        let path_for = |vars: &[(&str, &str)]| {
            let get = |name: &str| {
                let found = vars.iter().find(|(key, _)| *key == name);
                found.map(|(_, value)| OsString::from(value))
            };
            LoginFile::from_environment(get).0
        };
        let home = ("HOME", "/home/x");
        assert_eq!(path_for(&[home]), Path::new("/home/x/.openfaas/config.yml"));
        assert_eq!(
            path_for(&[home, ("CI", "true")]),
            Path::new(".openfaas/config.yml")
        );
        assert_eq!(
            path_for(&[home, ("CI", "true"), ("OPENFAAS_CONFIG", "/c")]),
            Path::new("/c/config.yml")
        );
        assert_eq!(
            path_for(&[home, ("OPENFAAS_CONFIG", "~/c")]),
            Path::new("/home/x/c/config.yml")
        );
    }

    #[test]
    fn login_file_is_readable_only_by_its_owner() {
        let folder = tempfile::tempdir().unwrap();
        let file = LoginFile(folder.path().join("new/config.yml"));
        let mut logins = file.read().unwrap();
        logins.put("http://a", "1");
        file.write(&logins).unwrap();
        assert_eq!(file.read().unwrap(), logins);
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(
            (mode(file.path()), mode(file.path().parent().unwrap())),
            (0o600, 0o700)
        );
    }
}
