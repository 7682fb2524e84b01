//! Authenticates requests and checks the route's permission before its handler runs.
//!
//! A route with the path parameters `{namespace}` and `{name}` refers to one function, so the guard also checks that
//! the user may view that function's details. Other routes must apply `cluster::access::visibility` themselves.

use api::{FunctionName, ToMessage};
use axum::{
    Json,
    extract::{RawPathParams, Request, State, rejection::RawPathParamsRejection},
    middleware::Next,
    response::{IntoResponse, Response},
};
use cluster::access::{
    permissions::{Denied, Permission, Role},
    visibility::Private,
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};

use super::ApiError;

/// The header with the key that a session is bound to.
pub(crate) const SESSION_KEY: HeaderName = HeaderName::from_static("x-bramble-session-key");

/// Adds the session key header, for a key that arrived in another way, such as in a form field.
pub fn add_session_key(headers: &mut HeaderMap, key: &str) {
    if let Ok(key) = HeaderValue::from_str(key) {
        headers.entry(SESSION_KEY).or_insert(key);
    }
}

/// Returns the session key in the query string. An `EventSource` sends it there, because it cannot set headers.
fn session_key_in(uri: &Uri) -> Option<&str> {
    let mut pairs = uri.query()?.split('&');
    pairs.find_map(|pair| pair.strip_prefix("session_key="))
}

/// The callers that may use a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Allow {
    /// Anyone, without signing in.
    Public,
    /// Any signed-in user.
    AnyUser,
    /// Users whose role has the permission.
    Needs(Permission),
    /// Like `Needs`, but users without the permission get an empty list instead of an error.
    OrEmpty(Permission),
    /// Like `Needs`, but also lets through any request with this signature header. The handler must verify the signature.
    OrSigned(Permission, &'static str),
}

impl Allow {
    /// Returns the permission that users need.
    pub(crate) fn permission(self) -> Option<Permission> {
        match self {
            Self::Public | Self::AnyUser => None,
            Self::Needs(permission) | Self::OrEmpty(permission) | Self::OrSigned(permission, _) => {
                Some(permission)
            }
        }
    }
}

impl From<Permission> for Allow {
    fn from(permission: Permission) -> Self {
        Self::Needs(permission)
    }
}

/// An authenticated user. The guard adds it to the request's extensions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedIn {
    /// The user's name.
    pub user: String,
}

/// Identifies users for the guard.
pub(crate) trait Authenticator: Clone + Send + Sync + 'static {
    /// Returns the user who sent a request, or the error response for missing or invalid credentials.
    fn authenticate(
        &self,
        method: &Method,
        headers: &HeaderMap,
    ) -> impl Future<Output = Result<SignedIn, ApiError>> + Send;

    /// Returns the user's role, or `None` if the user does not exist.
    fn role(&self, user: &str) -> Option<Role>;

    /// Returns whether the user may view the details of `function`.
    fn may_view(&self, user: &str, function: &FunctionName) -> bool;
}

/// Passes a request on to the handler if `allow` permits its sender.
pub(super) async fn guard<A: Authenticator>(
    State((auth, allow)): State<(A, Allow)>,
    parameters: Result<RawPathParams, RawPathParamsRejection>,
    mut request: Request,
    next: Next,
) -> Response {
    if matches!(allow, Allow::OrSigned(_, signature) if request.headers().contains_key(signature)) {
        return next.run(request).await;
    }
    if let Some(key) = session_key_in(request.uri()).map(str::to_owned) {
        add_session_key(request.headers_mut(), &key);
    }
    let signed_in = match auth.authenticate(request.method(), request.headers()).await {
        Ok(signed_in) => signed_in,
        Err(error) => return error.into_response(),
    };
    let function = parameters.ok().as_ref().and_then(function_in);
    let is_hidden = function.is_some_and(|function| !auth.may_view(&signed_in.user, &function));
    match check_role(&auth, allow, &signed_in.user) {
        Ok(()) if is_hidden => ApiError::from(Private).into_response(),
        Ok(()) => {
            request.extensions_mut().insert(signed_in);
            next.run(request).await
        }
        Err(Denied::Role { .. }) if matches!(allow, Allow::OrEmpty(_)) => Json::<[(); 0]>([]).into_response(),
        Err(denied) => ApiError::from(denied).into_response(),
    }
}

/// Returns the function named in a path. Invalid names are left for the handler to reject.
fn function_in(parameters: &RawPathParams) -> Option<FunctionName> {
    let value = |wanted| {
        parameters
            .iter()
            .find_map(|(name, value)| (name == wanted).then_some(value))
    };
    FunctionName::new(value("name")?, value("namespace")?).ok()
}

/// Checks only the user's role. Namespace restrictions are checked when a change is proposed.
fn check_role(auth: &impl Authenticator, allow: Allow, user: &str) -> Result<(), Denied> {
    let role = auth.role(user).ok_or_else(|| Denied::Removed(user.to_owned()))?;
    match allow.permission() {
        Some(permission) if !role.may(permission) => Err(Denied::Role {
            role,
            needed: permission.roles(),
        }),
        _ => Ok(()),
    }
}

impl From<Denied> for ApiError {
    fn from(denied: Denied) -> Self {
        Self::forbidden(denied.message())
    }
}

impl From<Private> for ApiError {
    fn from(private: Private) -> Self {
        Self::forbidden(private.message())
    }
}
