//! The Content-Security-Policy of the portal's pages.
//!
//! Scripts and styles need a nonce that is unique to each response. `'self'` would not be safe, because functions are
//! served from the same origin. The policy also forbids frames from other sites, forms that post to other sites, and
//! inserting strings as HTML (`require-trusted-types-for`). The preview of a function's response has its own policy
//! (see [`crate::preview`]).

use axum::{extract::Request, middleware::Next, response::Response};
use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};
use http::{HeaderName, HeaderValue, header};

/// The nonce that marks the scripts and styles of one response as trusted.
#[derive(Clone, Debug)]
pub(crate) struct Nonce(pub(crate) String);

impl Nonce {
    fn generate() -> Option<Self> {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).ok()?;
        Some(Self(STANDARD_NO_PAD.encode(bytes)))
    }

    fn policy(&self) -> String {
        let nonce = &self.0;
        format!(
            "default-src 'none'; script-src 'nonce-{nonce}'; style-src 'nonce-{nonce}'; img-src 'self' blob: data:; \
             media-src blob:; connect-src 'self'; frame-src 'self'; form-action 'self'; base-uri 'none'; \
             frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types boot"
        )
    }
}

/// Generates the nonce, passes it to the page, and adds the policy to the response.
pub(crate) async fn guard(mut request: Request, next: Next) -> Response {
    let nonce = Nonce::generate();
    let policy = match &nonce {
        Some(nonce) => nonce.policy(),
        // Without a nonce no script can run, and the page reports that it needs JavaScript.
        None => "default-src 'none'; form-action 'self'; frame-ancestors 'none'".to_owned(),
    };
    request
        .extensions_mut()
        .insert(nonce.unwrap_or(Nonce(String::new())));
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    if let Ok(policy) = HeaderValue::from_str(&policy) {
        headers.insert(header::CONTENT_SECURITY_POLICY, policy);
    }
    for (name, value) in [
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // With `no-referrer`, a form's origin would be `null`, and sign-in could not distinguish the portal's form from another
        // site's.
        (header::REFERRER_POLICY, "same-origin"),
        (
            HeaderName::from_static("permissions-policy"),
            "camera=(), geolocation=(), microphone=(), payment=(), usb=()",
        ),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_allows_scripts_only_by_nonce() {
        let policy = Nonce("number".to_owned()).policy();
        assert!(policy.contains("script-src 'nonce-number';"));
        assert!(!policy.contains("unsafe"), "{policy}");
        assert!(!policy.contains("script-src 'self'"), "{policy}");
    }

    #[test]
    fn nonces_are_unique() {
        let (first, second) = (Nonce::generate().unwrap(), Nonce::generate().unwrap());
        assert_ne!(first.0, second.0);
        assert!(first.0.len() >= 22);
    }
}
