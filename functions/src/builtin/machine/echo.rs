//! The `echo` function returns the request body unchanged. It has no watchdog or logging, which makes it the fastest
//! function for benchmarking the platform.

use http_body_util::{Either, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::CONTENT_TYPE;
use hyper::{Request, Response};

use crate::builtin::listen;
use crate::failure::Failure;

/// Serves requests until shutdown.
///
/// # Errors
/// If the port cannot be bound.
pub(crate) fn serve() -> Result<u8, Failure> {
    listen::serve_until_shutdown(handle)
}

async fn handle(request: Request<Incoming>) -> Response<Either<Incoming, Full<Bytes>>> {
    if listen::is_health_check(&request) {
        return Response::new(Either::Right(Full::new(Bytes::from_static(b"OK"))));
    }
    let (head, body) = request.into_parts();
    let mut response = Response::new(Either::Left(body));
    if let Some(content_type) = head.headers.get(CONTENT_TYPE) {
        response.headers_mut().insert(CONTENT_TYPE, content_type.clone());
    }
    response
}
