//! Responds while no controller is reachable: with a portal page for browsers (`web::meanwhile`), and with status 503
//! and a message for programs.

use std::{convert::Infallible, time::Duration};

use api::Message;
use gateway::{Body, message_response};
use hyper::{
    Request, Response, StatusCode,
    body::Incoming,
    header::{self, HeaderValue},
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{net::TcpListener, time::sleep};
use tokio_util::sync::CancellationToken;
use web::meanwhile::{self, Unavailable};

use crate::membership::search::Search;

/// Serves one of the portal's static files. Returns `None` for any other request.
pub(crate) async fn file(request: &http::request::Parts) -> Option<Response<Body>> {
    if meanwhile::is_for_file(request) {
        Some(meanwhile::file(request.clone()).await.map(Body::other))
    } else {
        None
    }
}

/// Responds on behalf of the bramble `name`, with `page` for browsers or `message` for programs.
pub(crate) async fn respond(
    request: http::request::Parts,
    name: &str,
    page: Unavailable,
    message: Message,
) -> Response<Body> {
    if meanwhile::is_for_page(&request) {
        return meanwhile::page(request, name, page).await.map(Body::other);
    }
    let mut response = message_response(StatusCode::SERVICE_UNAVAILABLE, &message);
    let retry_after = HeaderValue::from_static("3");
    response.headers_mut().insert(header::RETRY_AFTER, retry_after);
    response
}

/// Shows visitors the progress of the `search` for a bramble, until `stop` is cancelled.
pub(crate) async fn show(listener: TcpListener, search: Search, stop: CancellationToken) {
    loop {
        let stream = tokio::select! {
            () = stop.cancelled() => return,
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => stream,
                Err(_) => {
                    sleep(Duration::from_millis(50)).await;
                    continue;
                }
            },
        };
        let search = search.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            let (search, (request, _)) = (search.clone(), request.into_parts());
            async move {
                if let Some(file) = file(&request).await {
                    return Ok::<_, Infallible>(file);
                }
                let (joining, message) = search.status();
                Ok(respond(request, search.bramble(), Unavailable::Joining(joining), message).await)
            }
        });
        let connection = hyper::server::conn::http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(gateway::IDLE_TIMEOUT)
            .keep_alive(false)
            .serve_connection(TokioIo::new(stream), service);
        tokio::spawn(stop.clone().run_until_cancelled_owned(connection));
    }
}
