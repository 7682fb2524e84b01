//! Users, their sessions in the portal, and their tokens.

use std::{collections::BTreeSet, fmt};

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::{MessageId, ids::SessionId};

/// The beginning of every token, by which it is told from a password.
const TOKEN_PREFIX: &str = "bramble_";

/// Characters of a token behind its beginning: 32 random bytes in base64.
const TOKEN_LENGTH: usize = 43;

/// The token with these random characters.
pub fn token(random: &str) -> String {
    format!("{TOKEN_PREFIX}{random}")
}

/// Whether `text` has the form of a token.
pub fn is_token(text: &str) -> bool {
    text.strip_prefix(TOKEN_PREFIX)
        .is_some_and(|random| random.len() == TOKEN_LENGTH)
}

/// One user in GET `/api/v1/users`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct User {
    /// The name.
    pub name: String,
    /// The role: `admin`, `deployer`, `invoker` or `viewer`.
    pub role: String,
    /// The namespaces in which a deployer changes things; absent for all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<BTreeSet<String>>,
    /// Whether they have a password. Pupils of a lesson have none.
    pub has_password: bool,
}

/// Body of POST `/api/v1/users`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    /// The name.
    pub name: String,
    /// The password.
    pub password: String,
    /// The role.
    pub role: String,
    /// The namespaces in which a deployer changes things; absent for all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespaces: Option<BTreeSet<String>>,
}

/// Body of PUT `/api/v1/users/{name}`. What is absent stays as it is.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UserChange {
    /// The new password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// The new role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The namespaces in which a deployer changes things from now on; `null` for all of them.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "present"
    )]
    pub namespaces: Option<Option<BTreeSet<String>>>,
}

/// Tells `null` from an absent field.
fn present<'de, T: Deserialize<'de>, D: Deserializer<'de>>(value: D) -> Result<Option<T>, D::Error> {
    T::deserialize(value).map(Some)
}

/// Body of PUT `/api/v1/session/password`: users change their own.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPassword {
    /// The present password.
    pub old: String,
    /// The password from now on.
    pub new: String,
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

hide!(NewUser, UserChange, NewPassword, CreatedToken);

/// One session in GET `/api/v1/sessions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OpenSession {
    /// Its id, with which it can be ended.
    pub id: SessionId,
    /// Its user.
    pub user: String,
    /// The program that opened it, such as `Firefox on Android`; empty if that is not known.
    pub client: String,
    /// When it was opened, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// Whether this request was made in it.
    pub is_this: bool,
}

/// Body of POST `/api/v1/tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// What it is for.
    pub name: String,
    /// After how many days it ends; absent for never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub days: Option<u32>,
}

/// Answer of POST `/api/v1/tokens`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CreatedToken {
    /// The token. It is shown only here.
    pub token: String,
    /// Its id, with which it can be removed.
    pub id: SessionId,
    /// When it ends, if ever.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<String>,
}

/// One token in GET `/api/v1/tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Token {
    /// Its id, with which it can be removed.
    pub id: SessionId,
    /// Its user.
    pub user: String,
    /// What it is for.
    pub name: String,
    /// When it was created.
    pub created: String,
    /// When it ends, if ever.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<String>,
    /// Why it is refused at present; absent while it is accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The message id of `problem`, for translation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem_i18n: Option<MessageId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_told_from_a_password() {
        let token = token(&"x".repeat(TOKEN_LENGTH));
        assert!(is_token(&token) && !is_token(&token[1..]) && !is_token(&token[..50]));
        assert!(!is_token("bramble_is_a_fine_password"));
    }

    #[test]
    fn a_deployer_of_all_namespaces_is_told_from_one_who_stays_as_they_are() {
        let read = |text: &str| crate::any_case::from_slice::<UserChange>(text.as_bytes()).unwrap();
        assert_eq!(read("{}").namespaces, None);
        assert_eq!(read(r#"{"namespaces":null}"#).namespaces, Some(None));
        let some = Some(Some(BTreeSet::from(["lab".to_owned()])));
        assert_eq!(read(r#"{"namespaces":["lab"]}"#).namespaces, some);
        let everywhere = UserChange {
            namespaces: Some(None),
            ..UserChange::default()
        };
        assert_eq!(
            serde_json::to_string(&everywhere).unwrap(),
            r#"{"namespaces":null}"#
        );
    }
}
