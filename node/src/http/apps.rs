//! Serves requests for an app's host name, such as `grafana-home.local` (docs/apps/names.md).
//!
//! The `headers` module rewrites the requests, and the agent forwards them to the app's node.

mod headers;

use std::net::IpAddr;

use agent::{
    Callers,
    apps::{Apps, WebClient, WebError},
};
use api::{Message, gateway::GatewaySettings, message};
use gateway::{Body, DrainedBody, line_response};
use http::{
    HeaderValue, Method, Request, Response, StatusCode,
    header::{CACHE_CONTROL, HOST},
};
use hyper::body::Incoming;
use tokio::sync::{Mutex, watch};

use crate::names::apps::{AppNames, NameTarget};

/// Recognises apps' names, and opens connections to the apps.
#[derive(Clone, Debug)]
pub(crate) struct AppRequests {
    pub(crate) names: watch::Receiver<AppNames>,
    pub(crate) apps: Apps,
    pub(crate) callers: Callers,
}

/// The state of one client connection. It is empty until the client has been allowed to reach apps.
#[derive(Debug, Default)]
pub(crate) struct AppSession(Mutex<Option<WebClient>>);

impl AppRequests {
    /// Looks up the app that a `Host` header refers to.
    pub(crate) fn find(&self, host: &[u8]) -> Option<NameTarget> {
        self.names.borrow().find_host(host)
    }

    /// Looks up the app named in a request's URI or `Host` header.
    pub(crate) fn find_for_request<B>(&self, request: &Request<B>) -> Option<NameTarget> {
        let in_target = request.uri().host().and_then(|host| self.find(host.as_bytes()));
        in_target.or_else(|| self.find(request.headers().get(HOST)?.as_bytes()))
    }

    /// Refuses a request for the portal or the API if its host name, as a trusted proxy reported it, is an extra name.
    /// A `.local` name is accepted, because the proxy may itself be an app, or have a name that resembles an app's.
    pub(crate) fn refuse_misdirected<B>(&self, request: &Request<B>) -> Option<Response<Body>> {
        let host = request.headers().get(HOST)?;
        self.names.borrow().find_extra(host.as_bytes())?;
        let reason = message!(
            "http.app-name-misdirected",
            "this name belongs to an app; configure your reverse proxy to keep the Host header"
        );
        Some(refusal(StatusCode::MISDIRECTED_REQUEST, &reason))
    }

    /// Responds to a request from `client`.
    pub(crate) async fn handle(
        &self,
        named: NameTarget,
        request: Request<Incoming>,
        client: IpAddr,
        settings: &GatewaySettings,
        session: &AppSession,
    ) -> Response<Body> {
        let mut request = request.map(|body| Body::other(DrainedBody::from(body)));
        let mut session = session.0.lock().await;
        // Reject functions with restricted network access here. They can all reach this listener, so they could
        // otherwise use it to bypass their network rules for apps' published ports.
        if session.is_none() && self.callers.is_confined(client.to_canonical()) {
            let reason = message!(
                "http.app-name-restricted",
                "a function with restricted network access cannot use an app's name; allow its namespace in the app's settings, and connect to SERVICE.APP"
            );
            return refusal(StatusCode::FORBIDDEN, &reason);
        }
        let web = session.get_or_insert_with(|| self.apps.web_client());
        let app = match named {
            NameTarget::App(app) => app,
            NameTarget::Retired => {
                let reason = message!(
                    "http.app-name-retired",
                    "no app has this name any more; look up its address on the portal's Apps page"
                );
                return refusal(StatusCode::NOT_FOUND, &reason);
            }
            NameTarget::Pending => {
                let reason = message!(
                    "http.app-name-pending",
                    "this Pi has not reached the leader yet, so it cannot find apps; try again in a moment"
                );
                return refusal(StatusCode::SERVICE_UNAVAILABLE, &reason);
            }
        };
        if request.method() == Method::CONNECT {
            let reason = message!(
                "http.app-name-connect",
                "CONNECT is not supported at an app's name; use its published port"
            );
            return refusal(StatusCode::NOT_IMPLEMENTED, &reason);
        }
        let upgrade = headers::is_websocket(&request).then(|| hyper::upgrade::on(&mut request));
        headers::prepare_request(&mut request, client, settings);
        match web.send(&app, request, upgrade).await {
            Ok(mut response) => {
                headers::prepare_response(&mut response);
                response
            }
            Err(error) => failure(error, &app),
        }
    }
}

fn failure(error: WebError, app: &str) -> Response<Body> {
    let (status, reason) = match error {
        WebError::Unreachable => (
            StatusCode::SERVICE_UNAVAILABLE,
            message!(
                "http.app-unreachable",
                "app {app} is stopped, starting or unreachable; check its status in the portal",
                app
            ),
        ),
        WebError::Busy => (
            StatusCode::SERVICE_UNAVAILABLE,
            message!(
                "http.app-busy",
                "app {app} has too many connections; try again in a moment",
                app
            ),
        ),
        WebError::NoResponse => (
            StatusCode::BAD_GATEWAY,
            message!(
                "http.app-no-response",
                "app {app} did not send a valid HTTP response; check its logs, or use its published port",
                app
            ),
        ),
    };
    refusal(status, &reason)
}

fn refusal(status: StatusCode, reason: &Message) -> Response<Body> {
    let mut response = line_response(status, reason);
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
