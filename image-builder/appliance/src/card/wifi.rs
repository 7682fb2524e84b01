//! Defines and validates the settings of a Wi-Fi network.

use api::settings::{
    file::{parts::NETWORK_KEYS, sections::BACKSLASH_FIX},
    proxy::is_host_name,
};
use toml::de::DeValue;

use super::Certificate;

/// The longest identity or password that RADIUS can carry, in bytes.
const MAX_CREDENTIAL_BYTES: usize = 253;

/// A Wi-Fi network.
#[derive(Clone, PartialEq, Eq)]
pub struct Wifi {
    /// The network's name.
    pub ssid: Vec<u8>,
    /// The password, or `None` for an open network. Unless the network uses 802.1X, the password has 8 to 63 characters
    /// or is a hash of 64 hexadecimal digits.
    pub password: Option<String>,
    /// Whether the network does not broadcast its name.
    pub hidden: bool,
    /// The 802.1X settings, if each user has their own password.
    pub enterprise: Option<Enterprise>,
}

/// The settings for 802.1X (WPA2-Enterprise and WPA3-Enterprise).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Enterprise {
    /// The user name.
    pub identity: String,
    /// The placeholder user name that is sent before the connection is encrypted.
    pub anonymous_identity: Option<String>,
    /// The authority that signed the authentication server's certificate.
    pub ca: Certificate,
    /// The name in the authentication server's certificate, or a parent domain of that name.
    pub server_name: String,
    /// The authentication method. `None` allows PEAP and TTLS, both with MSCHAPv2.
    pub method: Option<Method>,
}

/// An 802.1X authentication method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// PEAP with MSCHAPv2.
    Peap,
    /// TTLS with MSCHAPv2.
    Ttls,
    /// TTLS with PAP.
    TtlsPap,
}

impl Method {
    /// Returns the method's name in `bramble.toml`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Peap => "peap",
            Self::Ttls => "ttls",
            Self::TtlsPap => "ttls-pap",
        }
    }
}

/// The 802.1X settings as they were written, before they are checked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnterpriseFields {
    /// See [`Enterprise::identity`].
    pub identity: Option<String>,
    /// See [`Enterprise::anonymous_identity`].
    pub anonymous_identity: Option<String>,
    /// See [`Enterprise::ca`].
    pub ca: Option<String>,
    /// See [`Enterprise::server_name`].
    pub server_name: Option<String>,
    /// See [`Enterprise::method`].
    pub method: Option<String>,
}

impl From<&Enterprise> for EnterpriseFields {
    fn from(enterprise: &Enterprise) -> Self {
        Self {
            identity: Some(enterprise.identity.clone()),
            anonymous_identity: enterprise.anonymous_identity.clone(),
            ca: Some(enterprise.ca.as_str().to_owned()),
            server_name: Some(enterprise.server_name.clone()),
            method: enterprise.method.map(|method| method.as_str().to_owned()),
        }
    }
}

impl EnterpriseFields {
    fn check(self, password: Option<&str>) -> Result<Enterprise, String> {
        let identity = self.identity.filter(|identity| !identity.is_empty());
        let (Some(identity), Some(password)) = (identity, password) else {
            return Err("an 802.1X network needs an identity and a password".to_owned());
        };
        let anonymous_identity = self.anonymous_identity.filter(|identity| !identity.is_empty());
        let texts = [
            &identity,
            password,
            anonymous_identity.as_deref().unwrap_or_default(),
        ];
        if texts.iter().any(|text| text.len() > MAX_CREDENTIAL_BYTES) {
            return Err(format!(
                "an identity or password must not be longer than {MAX_CREDENTIAL_BYTES} bytes"
            ));
        }
        if [texts[0], texts[2]]
            .iter()
            .any(|identity| identity.contains(char::is_control))
        {
            return Err(stray_backslash("identity"));
        }
        let (Some(ca), Some(server_name)) = (self.ca, self.server_name) else {
            return Err(
                "an 802.1X network needs ca and server_name, so that the password is sent only to the \
                        real server: ask the network's administrator for them"
                    .to_owned(),
            );
        };
        if !is_host_name(server_name.trim()) {
            return Err("server_name must be a name such as radius.example.org".to_owned());
        }
        let method = self.method.map(|name| {
            let mut methods = [Method::Peap, Method::Ttls, Method::TtlsPap].into_iter();
            let method = methods.find(|method| method.as_str().eq_ignore_ascii_case(name.trim()));
            method.ok_or("method must be peap, ttls or ttls-pap")
        });
        Ok(Enterprise {
            identity,
            anonymous_identity,
            ca: Certificate::parse(&ca).map_err(|problem| format!("ca: {problem}"))?,
            server_name: server_name.trim().to_owned(),
            method: method.transpose()?,
        })
    }
}

/// Returns whether a network name looks like two values with mismatched quotes, such as `Lab”, password = “maple123`.
fn runs_into_another_value(ssid: &str) -> bool {
    const QUOTES: [char; 8] = ['"', '\'', '“', '”', '„', '‘', '’', '‚'];
    let compact = ssid.to_lowercase().replace(char::is_whitespace, "");
    let between_quotes = compact.split(QUOTES).skip(1);
    let mut inner = between_quotes.take(compact.matches(QUOTES).count().saturating_sub(1));
    compact.contains("password=") || inner.any(|part| part == "," || part.ends_with(['=', ':']))
}

/// Returns the error for a control character in `field`. In double quotes, TOML reads the `\t` of `SCHOOL\teacher` as a
/// tab.
fn stray_backslash(field: &str) -> String {
    format!("the {field} contains a control character, probably from a stray backslash: {BACKSLASH_FIX}")
}

impl std::fmt::Debug for Wifi {
    /// Omits the password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Wifi")
            .field("ssid", &self.name())
            .finish_non_exhaustive()
    }
}

impl Wifi {
    /// Returns a network with a shared password, or an open network if the password is missing or empty.
    ///
    /// # Errors
    /// If the name or password is invalid. The message includes the fix.
    pub fn new(ssid: Vec<u8>, password: Option<String>, hidden: bool) -> Result<Self, String> {
        Self::with_enterprise(ssid, password, hidden, EnterpriseFields::default())
    }

    /// Like [`Wifi::new`], but returns an 802.1X network if any of the `fields` is set.
    ///
    /// # Errors
    /// If a setting is missing or invalid. The message includes the fix.
    pub fn with_enterprise(
        ssid: Vec<u8>,
        password: Option<String>,
        hidden: bool,
        fields: EnterpriseFields,
    ) -> Result<Self, String> {
        if !(1..=32).contains(&ssid.len()) {
            return Err(
                "the network name (ssid) must be 1 to 32 characters long; accented and non-Latin letters \
                 count as two to four each"
                    .to_owned(),
            );
        }
        if password.is_none() && runs_into_another_value(&String::from_utf8_lossy(&ssid)) {
            return Err(
                "the network name (ssid) runs into the password: check the quotes around both".to_owned(),
            );
        }
        let mut wifi = Self {
            ssid,
            password: password.filter(|password| !password.is_empty()),
            hidden,
            enterprise: None,
        };
        if fields != EnterpriseFields::default() {
            wifi.enterprise = Some(fields.check(wifi.password.as_deref())?);
        } else if let Some(password) = &wifi.password {
            if password.contains(char::is_control) {
                return Err(stray_backslash("password"));
            }
            let printable = password.bytes().all(|byte| (b' '..=b'~').contains(&byte));
            if !(wifi.is_hashed() || printable && (8..=63).contains(&password.len())) {
                return Err("the password must be 8 to 63 characters long, without accents".to_owned());
            }
        }
        Ok(wifi)
    }

    /// Returns the network's name, for display.
    pub fn name(&self) -> String {
        String::from_utf8_lossy(&self.ssid).into_owned()
    }

    /// Whether the password is a WPA2 hash, as Raspberry Pi Imager writes it. WPA3 needs the password itself.
    pub fn is_hashed(&self) -> bool {
        let is_hash = |key: &str| key.len() == 64 && key.bytes().all(|byte| byte.is_ascii_hexdigit());
        self.enterprise.is_none() && self.password.as_deref().is_some_and(is_hash)
    }
}

/// Parses the value of the setting `key` as a Wi-Fi network.
pub(super) fn read(key: &str, value: &DeValue<'_>) -> Result<Wifi, String> {
    let DeValue::Table(entries) = value else {
        return Err(format!(
            "{key} must have the form {key} = {{ ssid = \"…\", password = \"…\" }}"
        ));
    };
    let (mut ssid, mut password, mut hidden) = (None, None, false);
    let mut fields = EnterpriseFields::default();
    for (name, value) in entries {
        let name = name.get_ref().as_ref();
        let field = match name {
            "ssid" => &mut ssid,
            "password" => &mut password,
            "identity" => &mut fields.identity,
            "anonymous_identity" => &mut fields.anonymous_identity,
            "ca" => &mut fields.ca,
            "server_name" => &mut fields.server_name,
            "method" => &mut fields.method,
            "hidden" => {
                let DeValue::Boolean(value) = value.get_ref() else {
                    return Err(format!("{key}: hidden must be true or false, without quotes"));
                };
                hidden = *value;
                continue;
            }
            other => {
                return Err(format!(
                    "{key}: `{other}` is not a network setting; the valid settings are {}",
                    NETWORK_KEYS.join(", ")
                ));
            }
        };
        // Not trimmed, because names and passwords may start or end with a space.
        let DeValue::String(text) = value.get_ref() else {
            return Err(format!("{key}: {name} must be in quotes"));
        };
        *field = Some(text.clone().into_owned());
    }
    if key == "access_point" && fields != EnterpriseFields::default() {
        return Err("access_point does not support 802.1X: set only ssid, password and hidden".to_owned());
    }
    Wifi::with_enterprise(ssid.unwrap_or_default().into_bytes(), password, hidden, fields)
        .map_err(|problem| format!("{key}: {problem}"))
}
