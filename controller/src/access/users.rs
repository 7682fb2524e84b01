//! Manages users, their roles and their passwords.

use std::collections::BTreeSet;

use api::{ToMessage, message, v1};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
    response::{IntoResponse, Response},
};
use cluster::{
    AccessAction, Refusal,
    access::{
        permissions::{Permission::ChangeUsers, Role},
        users::User,
    },
    state::command::Expect,
};
use http::{HeaderMap, StatusCode, header};

use super::{
    Access,
    auth::{Auth, AuthError},
};
use crate::{
    http::{Allow, ApiError, Route, SignedIn, Tag, V1Error, delete, get, post, put, read_json},
    leader::Bramble,
};

/// The maximum length of a user name, in characters.
const MAX_NAME: usize = 63;

const ROLES: [Role; 4] = [Role::Admin, Role::Deployer, Role::Invoker, Role::Viewer];

pub(super) fn routes() -> Vec<Route<Access>> {
    vec![
        put("/api/v1/session/password", Allow::AnyUser, change_own_password)
            .doc(Tag::Users, "Change your password")
            .describe(|op| {
                op.json_body::<v1::NewPassword>()
                    .returns_nothing()
                    .status(StatusCode::NO_CONTENT)
            }),
        get("/api/v1/users", ChangeUsers, list).doc(Tag::Users, "List all users"),
        post("/api/v1/users", ChangeUsers, create)
            .doc(Tag::Users, "Add a user")
            .describe(|op| op.json_body::<v1::NewUser>().status(StatusCode::CREATED)),
        put("/api/v1/users/{name}", ChangeUsers, change)
            .doc(Tag::Users, "Update a user's role, namespaces or password")
            .describe(|op| op.json_body::<v1::UserChange>()),
        delete("/api/v1/users/{name}", ChangeUsers, remove).doc(Tag::Users, "Remove a user"),
    ]
}

/// Parses a role.
fn role(text: &str) -> Result<Role, ApiError> {
    let found = ROLES.into_iter().find(|role| role.to_string() == text);
    found.ok_or_else(|| {
        let reason = message!(
            "access.invalid-role",
            "role must be admin, deployer, invoker or viewer, not `{text}`",
            text
        );
        ApiError::bad_request(reason)
    })
}

/// Validates a new user's name, which appears in URLs, Basic credentials and the activity list.
fn check_name(name: &str) -> Result<(), ApiError> {
    let is_alphanumeric = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let is_allowed = |byte: u8| is_alphanumeric(byte) || matches!(byte, b'.' | b'-' | b'_' | b'@');
    let is_valid = (1..=MAX_NAME).contains(&name.len())
        && name.bytes().all(is_allowed)
        && name.bytes().next().is_some_and(is_alphanumeric);
    if !is_valid {
        let reason = message!(
            "access.invalid-user-name",
            "invalid user name: use up to 63 lowercase letters, digits, `.`, `-`, `_` or `@`, starting with a \
             letter or digit"
        );
        return Err(ApiError::bad_request(reason));
    }
    if name == "bramble" {
        Err(ApiError::bad_request(message!(
            "access.reserved-user-name",
            "the name bramble is reserved for system events in the activity list; choose another name"
        )))
    } else {
        Ok(())
    }
}

/// Checks and hashes a new password.
async fn hash(auth: &Auth, headers: &HeaderMap, password: String) -> Result<String, ApiError> {
    password::check(&password).map_err(|refusal| ApiError::bad_request(refusal.message()))?;
    let hash = auth.hash(password).await;
    hash.map_err(|error| error.for_request(headers))
}

/// Applies `change` to an existing user. The caller must hold `auth.user_lock`.
async fn save(
    bramble: &Bramble,
    actor: &str,
    name: &str,
    change: impl FnOnce(&mut User),
) -> Result<(), ApiError> {
    let user = bramble.state().users().get(name).cloned();
    let mut user = user.ok_or_else(|| Refusal::NoSuchUser(name.to_owned()))?;
    change(&mut user);
    let action = AccessAction::SaveUser {
        name: name.to_owned(),
        user,
        expect: Expect::Present,
    };
    bramble.change(actor, action).await.map(drop)
}

async fn list(State(bramble): State<Bramble>) -> Json<Vec<v1::User>> {
    let state = bramble.state();
    let user = |(name, user): (&String, &User)| v1::User {
        name: name.clone(),
        role: user.role.to_string(),
        namespaces: user.namespaces.clone(),
        has_password: !user.password_hash.is_empty(),
    };
    Json(state.users().iter().map(user).collect())
}

async fn create(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    Extension(caller): Extension<SignedIn>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let new: v1::NewUser = read_json(&body)?;
    check_name(&new.name)?;
    let role = role(&new.role)?;
    check_namespaces(role, new.namespaces.as_ref())?;
    if bramble.state().users().contains_key(&new.name) {
        return Err(Refusal::UserExists(new.name).into());
    }
    let user = User {
        password_hash: hash(&auth, &headers, new.password).await?,
        role,
        namespaces: new.namespaces,
    };
    let action = AccessAction::SaveUser {
        name: new.name,
        user,
        expect: Expect::Absent,
    };
    bramble.change(&caller.user, action).await?;
    Ok(StatusCode::CREATED)
}

/// Rejects a list of allowed namespaces unless the role is deployer. For other roles, the list would silently have no
/// effect.
fn check_namespaces(role: Role, namespaces: Option<&BTreeSet<String>>) -> Result<(), ApiError> {
    match namespaces {
        Some(_) if role != Role::Deployer => Err(ApiError::bad_request(message!(
            "access.namespaces-need-deployer",
            "only a deployer can be assigned namespaces, but the role is {role}",
            role = role.to_string()
        ))),
        _ => Ok(()),
    }
}

async fn change(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    Extension(caller): Extension<SignedIn>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<StatusCode, V1Error> {
    let change: v1::UserChange = read_json(&body)?;
    let new_role = change.role.as_deref().map(role).transpose()?;
    let state = bramble.state();
    let current_role = state.users().get(&name).map(|user| user.role);
    let current_role = current_role.ok_or_else(|| Refusal::NoSuchUser(name.clone()))?;
    drop(state);
    let namespaces = change.namespaces;
    check_namespaces(
        new_role.unwrap_or(current_role),
        namespaces.as_ref().and_then(Option::as_ref),
    )?;
    let new_hash = match change.password {
        Some(password) => Some(hash(&auth, &headers, password).await?),
        None => None,
    };
    let change = |user: &mut User| {
        user.role = new_role.unwrap_or(user.role);
        if let Some(hash) = new_hash {
            user.password_hash = hash;
        }
        if let Some(namespaces) = namespaces {
            user.namespaces = namespaces;
        }
    };
    let _guard = auth.user_lock.lock().await;
    save(&bramble, &caller.user, &name, change).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes a user together with their sessions and tokens.
async fn remove(
    State(bramble): State<Bramble>,
    Extension(caller): Extension<SignedIn>,
    Path(name): Path<String>,
) -> Result<StatusCode, V1Error> {
    bramble
        .change(&caller.user, AccessAction::RemoveUser { name })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Verifies the current password of `user` before a password change.
async fn check_old_password(auth: &Auth, headers: &HeaderMap, user: &str, old: &str) -> Result<(), ApiError> {
    let checked = auth.check_password(user.to_owned(), old.to_owned());
    match checked.await {
        Ok(_) => Ok(()),
        // The status is not 401 or 403, because the user is signed in and may change their password.
        Err(AuthError::Invalid) => Err(ApiError::bad_request(message!(
            "access.wrong-old-password",
            "the old password is wrong; nothing was changed"
        ))),
        Err(error) => Err(error.for_request(headers)),
    }
}

/// Changes the user's own password, which ends their sessions and revokes their tokens. A user who is signed in to the portal
/// gets a new session.
async fn change_own_password(
    State(bramble): State<Bramble>,
    State(auth): State<Auth>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, V1Error> {
    let v1::NewPassword { old, new } = read_json(&body)?;
    check_old_password(&auth, &headers, &user, &old).await?;
    let hash = hash(&auth, &headers, new).await?;
    let _guard = auth.user_lock.lock().await;
    // The password may have changed while we waited for the lock.
    check_old_password(&auth, &headers, &user, &old).await?;
    save(&bramble, &user, &user, |user| user.password_hash = hash).await?;
    let session = match auth.session_in(&headers) {
        // If there is no leader, the user must sign in again, but the password has still been changed.
        Some(_) => auth.open_session(&user, &headers).await.ok(),
        None => None,
    };
    let cookie = session.map(|session| [(header::SET_COOKIE, session.cookie())]);
    Ok((StatusCode::NO_CONTENT, cookie, ()).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_and_reserved_user_names_are_rejected() {
        for good in ["zoe", "zoe.miller", "ci-2", "zoe_m@school"] {
            assert!(check_name(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            "Zoe",
            "zoë",
            "a b",
            "a:b",
            "../x",
            "-zoe",
            "bramble",
            &"a".repeat(64),
        ] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn role_names_round_trip_through_parsing() {
        for known in ROLES {
            assert_eq!(role(&known.to_string()).unwrap(), known);
        }
        let (status, message) = role("teacher").unwrap_err().into_parts();
        assert_eq!(status, StatusCode::BAD_REQUEST);
        assert!(message.contains("`teacher`"), "{message}");
    }
}
