//! Checks who queues a call to a protected function. The queue stores the caller's name, never the credentials.

use api::{
    FunctionName,
    protection::{CALL_KEY_HEADER, Denial, Identity},
};
use http::{HeaderMap, header::AUTHORIZATION, request::Parts};
use serde::{Deserialize, Serialize};
use transport::PeerId;

use super::{Queue, callback};
use crate::{
    access::Visitor,
    protection::{CALLING_FUNCTION, Sender},
};

/// The callers that were authorised when a call was queued. They are stored outside the request headers, so that a
/// client cannot forge them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Callers {
    /// The caller of the function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) caller: Option<String>,
    /// The caller name that is passed to the callback function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) callback_caller: Option<String>,
}

impl Callers {
    /// Returns the caller, such as `trigger:cron`, for a call that the bramble itself triggers. The name comes from the
    /// `X-Connector` header.
    pub(super) fn for_trigger(headers: &HeaderMap) -> Self {
        let connector = headers.get("x-connector").and_then(|name| name.to_str().ok());
        let source = connector.unwrap_or_default().trim_end_matches("-connector");
        Self {
            caller: Some(format!("trigger:{source}")),
            callback_caller: None,
        }
    }
}

/// Returns the function that a request names as its callback, if any.
fn callback_function(headers: &HeaderMap) -> Option<FunctionName> {
    let url = callback::read_url(headers.get(callback::URL)?)
        .ok()
        .filter(callback::is_gateway)?;
    Some(callback::target(&url)?.0)
}

impl Queue {
    /// Checks that a request's sender may call both `function` and the callback function, and removes the credentials
    /// that were used. Without the second check, anyone could reach a protected function as the callback of an
    /// unprotected function that may call it.
    ///
    /// # Errors
    /// The function that the sender may not call, and the reason.
    pub(super) async fn admit_sender(
        &self,
        function: &FunctionName,
        request: &mut Parts,
    ) -> Result<Callers, (FunctionName, Denial)> {
        let calling = request.headers.remove(CALLING_FUNCTION);
        let calling: Option<FunctionName> = calling.and_then(|name| name.to_str().ok()?.parse().ok());
        let sender = Sender {
            headers: &request.headers,
            address: request
                .extensions
                .get::<Visitor>()
                .map(|visitor| visitor.address()),
            function: calling.as_ref(),
            node: request.extensions.get::<PeerId>().map(|peer| peer.0),
        };
        let call = self
            .protection
            .admit(function, sender)
            .await
            .map_err(|denial| (function.clone(), denial))?;
        let callback = match callback_function(sender.headers) {
            Some(next) => self
                .protection
                .admit(&next, sender)
                .await
                .map_err(|denial| (next, denial))?,
            None => None,
        };
        if call
            .iter()
            .chain(&callback)
            .any(|admission| admission.user.is_some())
        {
            request.headers.remove(AUTHORIZATION);
        }
        request.headers.remove(CALL_KEY_HEADER);
        Ok(Callers {
            caller: call.map(|admission| admission.caller),
            callback_caller: callback.map(|admission| admission.caller),
        })
    }

    /// Authorises a chained callback, which `function` requested in its response, and returns the caller's name. The
    /// chained callback receives the result of `receiver`, a function that the client chose. Both `function` and
    /// `receiver` must therefore be allowed to call it.
    pub(super) fn admit_chained(
        &self,
        function: &FunctionName,
        receiver: &FunctionName,
        response: &HeaderMap,
    ) -> Option<String> {
        let next = callback_function(response)?;
        let policy = self.bramble.state().policy(&next)?;
        let admit = |caller| {
            policy
                .check(&next, Some(&Identity::function(caller)), None)
                .ok()
                .map(str::to_owned)
        };
        admit(receiver).and(admit(function))
    }
}
