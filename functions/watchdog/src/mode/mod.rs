//! Passes requests to the function: one file per mode.
//!
//! A mode turns a request into a response; limits on concurrency, health, logs and cutting late connections are
//! [`crate::service`]'s and [`crate::server`]'s.

mod buffered;
mod files;
mod fork;
mod http;
mod media;
mod pool;
mod range;
mod reply;
mod serializing;
mod source;
mod streaming;
mod tunnel;

use std::fmt::Display;
use std::io;
use std::process::Stdio;
use std::rc::Rc;
use std::time::Instant;

use http1::name::CONTENT_TYPE;
use http1::{Headers, Name, Response};
use hyper::StatusCode;

pub(crate) use self::buffered::BufferedAnswer;
pub(crate) use self::http::Forked;
pub(crate) use self::reply::Reply;
pub(crate) use self::source::jobs::verify_item;
pub(crate) use self::streaming::Output;
use crate::answer::Content;
use crate::children::Children;
use crate::config::{Config, Mode};
use crate::deadline::Deadline;
use crate::duration::append_seconds;
use crate::limit::Permit;
use crate::request::Request;

/// Names the part of the platform that caused an error, so that callers know it is not the function's.
pub(crate) const INTERNAL: Name = Name::new("x-openfaas-internal");
const DURATION: Name = Name::new("x-duration-seconds");

/// The mode in use.
pub(crate) enum Runner {
    Streaming(streaming::Streaming),
    Serializing(serializing::Serializing),
    Http(http::Http),
    Source(Rc<source::Source>),
    Static(files::Files),
}

impl Runner {
    /// Prepares the mode. In http mode this starts the function, which the caller then watches.
    ///
    /// # Errors
    /// When the function cannot be started, or the folder of static mode is not there.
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
                let forked = Forked::start(fprocess, None, Stdio::null(), config.relaying, children)?;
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

    /// Runs one invocation up to the head of its answer. Dropping the future ends its processes.
    pub(crate) async fn call(
        &self,
        request: Request,
        started: Instant,
        permit: &Permit,
        deadline: &Rc<Deadline>,
    ) -> Response<Content> {
        // Boxed where a call costs much anyway, so that the others need no room for those.
        match self {
            Self::Streaming(mode) => Box::pin(mode.call(request, started)).await,
            Self::Serializing(mode) => Box::pin(mode.call(request, started)).await,
            Self::Http(mode) => mode.call(request, started, permit).await,
            Self::Source(mode) => Box::pin(mode.call(request, started, deadline)).await,
            Self::Static(mode) => mode.call(&request.head),
        }
    }
}

/// Sets `X-Duration-Seconds`: the time since `started`, with six decimals.
fn set_duration(headers: &mut Headers, started: Instant) {
    let mut text = String::with_capacity(16);
    append_seconds::<6>(started.elapsed(), &mut text);
    headers.insert(DURATION, text);
}

/// An error message, with its duration.
fn failure(status: StatusCode, why: impl Display, started: Instant) -> Response<Content> {
    let mut response = failed_with(status, why);
    set_duration(&mut response.headers, started);
    response
}

/// An error message.
fn failed_with(status: StatusCode, why: impl Display) -> Response<Content> {
    let mut response = Response::new(status, Content::text(format!("{why}\n")));
    response.headers.append(CONTENT_TYPE, "text/plain; charset=utf-8");
    response
}
