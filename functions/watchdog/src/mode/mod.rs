//! The modes that pass requests to the function.
//!
//! A mode only turns a request into a response. [`crate::service`] and [`crate::server`] handle concurrency limits,
//! health, logging and connection timeouts.

mod buffered;
mod content;
mod files;
mod fork;
mod http;
mod media;
mod pool;
mod range;
mod serializing;
mod source;
mod streaming;
mod tunnel;
mod upstream_body;

use std::fmt::Display;
use std::io;
use std::process::Stdio;
use std::rc::Rc;
use std::time::Instant;

use http1::name::CONTENT_TYPE;
use http1::{Headers, Name, Response};
use hyper::StatusCode;

pub(crate) use self::content::Content;
pub(crate) use self::http::Forked;
pub(crate) use self::source::jobs::verify_item;
use crate::children::Children;
use crate::config::{Config, Mode};
use crate::deadline::Deadline;
use crate::duration::append_seconds;
use crate::limit::Permit;
use crate::request::Request;

/// A response header that names the platform component that caused an error, so that callers know the function is not
/// at fault.
pub(crate) const INTERNAL: Name = Name::new("x-openfaas-internal");
/// A response header that makes gateways hide the explanation of a failure from callers other than the function's owners.
const FAILED: Name = Name::new("x-function-failed");
const DURATION: Name = Name::new("x-duration-seconds");

/// The implementation of the configured watchdog mode.
pub(crate) enum Runner {
    Streaming(streaming::Streaming),
    Serializing(serializing::Serializing),
    Http(http::Http),
    Source(Rc<source::Source>),
    Static(files::Files),
}

impl Runner {
    /// Prepares the mode. In http mode this starts the function, which the caller must then monitor.
    ///
    /// # Errors
    /// If the function cannot be started, or the folder for static mode does not exist.
    pub(crate) fn start(config: &Config, children: &Rc<Children>) -> io::Result<(Self, Option<Forked>)> {
        let runner = match &config.mode {
            Mode::Streaming(fprocess) => {
                Self::Streaming(streaming::Streaming::new(config, fprocess, children.clone()))
            }
            Mode::Serializing(fprocess) => {
                Self::Serializing(serializing::Serializing::new(config, fprocess, children.clone()))
            }
            Mode::Http {
                fprocess,
                upstream,
                buffer_requests,
            } => {
                let forked = Forked::start(fprocess, None, Stdio::null(), config.log_format, children)?;
                let http = http::Http::new(config, upstream.clone(), *buffer_requests);
                return Ok((Self::Http(http), Some(forked)));
            }
            Mode::Source { fprocess, folder } => Self::Source(source::Source::new(
                config,
                fprocess,
                folder.clone(),
                children.clone(),
            )),
            Mode::Static(root) => Self::Static(files::Files::new(root)?),
        };
        Ok((runner, None))
    }

    /// Runs one call until the response headers are ready. Dropping the future kills the call's processes.
    pub(crate) async fn call(
        &self,
        request: Request,
        started: Instant,
        permit: &Permit,
        deadline: &Rc<Deadline>,
    ) -> Response<Content> {
        // Box the futures of the expensive modes, so that they do not enlarge this function's future for the cheap
        // modes.
        match self {
            Self::Streaming(mode) => Box::pin(mode.call(request, started)).await,
            Self::Serializing(mode) => Box::pin(mode.call(request, started)).await,
            Self::Http(mode) => mode.call(request, started, permit).await,
            Self::Source(mode) => Box::pin(mode.call(request, started, deadline)).await,
            Self::Static(mode) => mode.call(&request.head),
        }
    }
}

/// Sets `X-Duration-Seconds` to the time since `started`, with six decimals.
fn set_duration(headers: &mut Headers, started: Instant) {
    let mut text = String::with_capacity(16);
    append_seconds::<6>(started.elapsed(), &mut text);
    headers.insert(DURATION, text);
}

/// Builds the response that explains why the function failed, with `X-Duration-Seconds`.
fn timed_error_response(status: StatusCode, message: impl Display, started: Instant) -> Response<Content> {
    let mut response = error_response(status, message);
    response.headers.append(FAILED, "true");
    set_duration(&mut response.headers, started);
    response
}

/// Builds a plain-text error response.
fn error_response(status: StatusCode, message: impl Display) -> Response<Content> {
    let mut response = Response::new(status, Content::text(format!("{message}\n")));
    response.headers.append(CONTENT_TYPE, "text/plain; charset=utf-8");
    response
}
