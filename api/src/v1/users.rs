//! Users, portal sessions and API tokens.

use std::{collections::BTreeSet, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::{FunctionName, Message, i18n, ids::SessionId};

/// One user in GET `/api/v1/users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct User {
    /// The user's name.
    pub name: String,
    /// The role: `admin`, `deployer`, `invoker` or `viewer`.
    pub role: String,
    /// The namespaces that a deployer may change. If omitted, all namespaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<BTreeSet<String>>,
    /// Whether the user has a password. Pupils do not.
    pub has_password: bool,
}

/// Body of POST `/api/v1/users`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    /// The user's name.
    pub name: String,
    /// The password.
    pub password: String,
    /// The role: `admin`, `deployer`, `invoker` or `viewer`.
    pub role: String,
    /// The namespaces that a deployer may change. If omitted, all namespaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<BTreeSet<String>>,
}

/// Body of PUT `/api/v1/users/{name}`. Omitted fields are left unchanged.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UserChange {
    /// The new password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The new role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The namespaces that a deployer may change, or `null` for all namespaces.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "present"
    )]
    pub namespaces: Option<Option<BTreeSet<String>>>,
}

/// Distinguishes `null` from an absent field.
fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(value: D) -> Result<Option<T>, D::Error> {
    T::deserialize(value).map(Some)
}

/// Body of PUT `/api/v1/session/password`, which changes the current user's password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPassword {
    /// The current password.
    pub old: String,
    /// The new password.
    pub new: String,
}

/// Body of POST `/api/v1/first-visit`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FirstVisit {
    /// The first-visit code that each node displays.
    pub code: String,
    /// The new admin password.
    pub password: String,
}

/// Response to GET `/api/v1/session`: the signed-in user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Session {
    /// The user's name.
    pub user: String,
    /// The user's role: `admin`, `deployer`, `invoker` or `viewer`.
    pub role: String,
    /// The user's permissions: `view_functions`, `change_functions`, `view_nodes`, `change_nodes`, `view_info`,
    /// `change_users`.
    pub permissions: Vec<String>,
}

/// Implements `Debug` without the password.
macro_rules! hide {
    ($($name:ident),*) => {$(
        impl fmt::Debug for $name {
            /// Omits the password.
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!(stringify!($name), "(…)"))
            }
        }
    )*};
}

hide!(FirstVisit, NewUser, UserChange, NewPassword, CreatedToken);

/// One session in GET `/api/v1/sessions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OpenSession {
    /// The session's id, for revoking it.
    pub id: SessionId,
    /// The user's name.
    pub user: String,
    /// The client that signed in, such as `Firefox on Android`. Empty if unknown.
    pub client: String,
    /// The sign-in time, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// Whether this is the current session.
    pub is_this: bool,
}

/// Body of POST `/api/v1/tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// A name that describes the token's purpose.
    pub name: String,
    /// The number of days until the token expires. If omitted, it never expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub days: Option<u32>,
    /// Restricts the token to calling these functions, each given as `name` or `name.namespace`. A restricted token
    /// cannot use the management API. If omitted, the token has all the rights of its user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub functions: Option<BTreeSet<FunctionName>>,
}

/// Response to POST `/api/v1/tokens`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CreatedToken {
    /// The token. It cannot be retrieved again.
    pub token: String,
    /// The token's id, for revoking it.
    pub id: SessionId,
    /// The expiry time, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<String>,
}

/// One token in GET `/api/v1/tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Token {
    /// The token's id, for revoking it.
    pub id: SessionId,
    /// The user who owns the token.
    pub user: String,
    /// A name that describes the token's purpose.
    pub name: String,
    /// The creation time.
    pub created: String,
    /// The expiry time, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<String>,
    /// The only functions that the token can call. Omitted if the token is unrestricted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub functions: BTreeSet<FunctionName>,
    /// The reason why the token is currently rejected. Omitted if it is valid.
    #[serde(flatten, with = "i18n::problem")]
    #[schemars(!flatten, with = "Option<Message>")]
    pub problem: Option<Message>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_update_distinguishes_null_from_omitted_namespaces() {
        let read = |text: &str| crate::encoding::any_case::from_slice::<UserChange>(text.as_bytes()).unwrap();
        assert_eq!(read("{}").namespaces, None);
        assert_eq!(read(r#"{"namespaces":null}"#).namespaces, Some(None));
        let some = Some(Some(BTreeSet::from(["lab".to_owned()])));
        assert_eq!(read(r#"{"namespaces":["lab"]}"#).namespaces, some);
        let all_namespaces = UserChange {
            namespaces: Some(None),
            ..UserChange::default()
        };
        assert_eq!(
            serde_json::to_string(&all_namespaces).unwrap(),
            r#"{"namespaces":null}"#
        );
    }
}
