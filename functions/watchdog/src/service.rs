//! Routes each request to the health, readiness or metrics endpoint, or to the function within its concurrency limit.

use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::{Duration, Instant};

use http1::name::{CONNECTION, CONTENT_TYPE, FRAMED, HOST, UPGRADE, USER_AGENT};
use http1::server::check_host;
use http1::{Name, Response};
use hyper::http::uri::PathAndQuery;
use hyper::{Method, StatusCode};

use crate::config::Config;
use crate::console::Console;
use crate::deadline::{Deadline, Limit, Reason};
use crate::limit::{Limiter, Permit};
use crate::lock::Lock;
use crate::metrics::Metrics;
use crate::mode::Content;
use crate::mode::{INTERNAL, Runner, verify_item};
use crate::request::{Head, Request};
use crate::response::{Call, ResponseBody};
use crate::scheduled::{Handler, Scheduled};
use crate::upload::Upload;

const ALLOW: Name = Name::new("allow");
const CALL_ID: Name = Name::new("x-call-id");
/// The header that marks a request as a job item. Job items are not logged, to avoid writes to the SD card.
const JOB: Name = Name::new("x-bramble-job");
/// The health check's header with the number of running handlers. It tells the gateway when an abandoned call has ended.
const RUNNING: Name = Name::new("x-bramble-running");
/// The health check's header with the number of scheduled runs that can outlive their connections.
const SCHEDULED: Name = Name::new("x-bramble-scheduled");
/// The health check's header with `exec_timeout`, in milliseconds.
const TIME_LIMIT: Name = Name::new("x-bramble-time-limit");

/// The listener that a request came through.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListenerKind {
    Function,
    Metrics,
}

/// The watchdog's request handler, shared by all connections.
pub(crate) struct Service {
    pub(crate) runner: Runner,
    pub(crate) lock: Lock,
    pub(crate) limiter: Limiter,
    metrics: Rc<Metrics>,
    console: Option<Console>,
    write_timeout: Duration,
    exec_timeout: Option<Duration>,
    ready_path: Option<PathAndQuery>,
    log_call_id: bool,
}

impl Service {
    pub(crate) fn new(config: &Config, runner: Runner, console: Option<Console>) -> Self {
        Self {
            console,
            runner,
            lock: Lock::new(config),
            limiter: Limiter::new(config.max_inflight),
            metrics: Rc::default(),
            write_timeout: config.write_timeout,
            exec_timeout: config.exec_timeout,
            ready_path: config.ready_path.clone(),
            log_call_id: config.log_call_id,
        }
    }

    /// Handles one request. The connection is closed if `deadline` expires.
    pub(crate) async fn handle(
        &self,
        mut request: Request,
        listener_kind: ListenerKind,
        deadline: &Rc<Deadline>,
    ) -> Response<ResponseBody> {
        if let (Some(console), Runner::Source(source)) = (&self.console, &self.runner)
            && let Some(response) = console.accept(&mut request, |head| source.begin_run(head))
        {
            return internal_response(response);
        }
        let head = &mut request.head;
        if let Err(problem) = check_host(head.version, head.headers.get_all(HOST)) {
            let mut response = Response::new(StatusCode::BAD_REQUEST, Content::text(problem.to_owned()));
            response.headers.append(CONNECTION, "close");
            return internal_response(response);
        }
        if listener_kind == ListenerKind::Metrics {
            return internal_response(self.serve_metrics(&head.method, head.path()));
        }
        let (permit, metrics) = match head.path() {
            "/_/health" => {
                // A console run that cannot start yet also arrives here.
                if let Runner::Source(source) = &self.runner
                    && !head.headers.contains(UPGRADE)
                    && verify_item(head, request.peer)
                {
                    return internal_response(Box::pin(source.report_trial(head)).await);
                }
                return internal_response(self.health(&head.method));
            }
            "/_/ready" => match self.ready(&head.method) {
                ControlFlow::Break(code) => return internal_response(status(code)),
                ControlFlow::Continue(path) => {
                    head.set_target(path.clone());
                    request.body = Upload::empty();
                    (self.limiter.force_admit(), None)
                }
            },
            _ => match self.limiter.admit() {
                Some(permit) => (permit, Some(self.metrics.clone())),
                None => {
                    let status = StatusCode::TOO_MANY_REQUESTS;
                    self.metrics.record(status, &head.method, Duration::ZERO);
                    return internal_response(self.too_many_requests());
                }
            },
        };
        let mut call = self.start_call(head, permit, metrics, deadline);
        let response = self
            .runner
            .call(request, call.started, &call.permit, deadline)
            .await;
        if deadline.next().is_none() {
            // Restart the write timeout, which was removed while the call waited for a job.
            deadline.add(Limit::new(Instant::now(), self.write_timeout, Reason::Response));
        }
        call.status = response.status;
        call.deadline.add(response.body.limit());
        finish(response, Some(call))
    }

    fn health(&self, method: &Method) -> Response<Content> {
        let mut response = match (method, self.lock.is_healthy()) {
            (&Method::GET, true) => Response::new(StatusCode::OK, Content::text("OK".to_owned())),
            (&Method::GET, false) => status(StatusCode::SERVICE_UNAVAILABLE),
            _ => status(StatusCode::METHOD_NOT_ALLOWED),
        };
        let running = match &self.runner {
            Runner::Source(source) => Some(source.running()),
            // The function's own server may continue after its connection has closed.
            Runner::Http(_) => None,
            _ => Some(self.limiter.in_flight()),
        };
        if let Some(running) = running {
            response.headers.append(RUNNING, running.to_string());
            response.headers.append(SCHEDULED, Handler::count().to_string());
        }
        if let Some(limit) = self.exec_timeout {
            response.headers.append(TIME_LIMIT, limit.as_millis().to_string());
        }
        response
    }

    /// Returns either the status for `/_/ready`, or the path at which the function must be asked whether it is ready.
    fn ready(&self, method: &Method) -> ControlFlow<StatusCode, &PathAndQuery> {
        ControlFlow::Break(match &self.ready_path {
            _ if method != Method::GET => StatusCode::METHOD_NOT_ALLOWED,
            _ if !self.lock.is_healthy() => StatusCode::SERVICE_UNAVAILABLE,
            _ if self.limiter.is_full() => StatusCode::TOO_MANY_REQUESTS,
            Some(path) => return ControlFlow::Continue(path),
            None => StatusCode::OK,
        })
    }

    /// Starts tracking a call. The result is boxed, because it moves with the response.
    fn start_call(
        &self,
        head: &Head,
        permit: Permit,
        metrics: Option<Rc<Metrics>>,
        deadline: &Rc<Deadline>,
    ) -> Box<Call> {
        let started = Instant::now();
        let timeout = head
            .scheduled
            .map_or(self.write_timeout, Scheduled::write_timeout);
        deadline.add(Limit::new(started, timeout, Reason::Response));
        let agent = head.headers.get(USER_AGENT);
        let is_probe = agent.is_some_and(|agent| agent.starts_with(b"kube-probe"));
        let id = self.log_call_id.then(|| head.headers.get(CALL_ID)).flatten();
        Box::new(Call {
            method: head.method.clone(),
            target: head.path_and_query().to_owned(),
            started,
            id: id.map(|id| String::from_utf8_lossy(id).into_owned()),
            logged: !is_probe && !head.headers.contains(JOB),
            status: StatusCode::INTERNAL_SERVER_ERROR,
            failed: false,
            sent: 0,
            deadline: deadline.clone(),
            permit,
            metrics,
        })
    }

    fn serve_metrics(&self, method: &Method, path: &str) -> Response<Content> {
        match (path, method) {
            ("/metrics", &Method::GET | &Method::HEAD) => {
                let text = self.metrics.text(self.limiter.in_flight());
                let mut response = Response::new(StatusCode::OK, Content::text(text));
                response.headers.append(CONTENT_TYPE, text::metrics::CONTENT_TYPE);
                response
            }
            ("/metrics", _) => {
                let mut response = status(StatusCode::METHOD_NOT_ALLOWED);
                response.headers.append(ALLOW, "GET, HEAD");
                response
            }
            _ => status(StatusCode::NOT_FOUND),
        }
    }

    fn too_many_requests(&self) -> Response<Content> {
        let limit = self.limiter.limit();
        let text = format!("Concurrent request limit exceeded. Max concurrent requests: {limit}\n");
        let mut response = Response::new(StatusCode::TOO_MANY_REQUESTS, Content::text(text));
        response.headers.append(CONTENT_TYPE, "text/plain");
        response.headers.append(INTERNAL, "faas-middleware");
        response
    }
}

/// Finishes a response from the watchdog itself, which does not count as a call.
fn internal_response(response: Response<Content>) -> Response<ResponseBody> {
    finish(response, None)
}

/// Attaches `call` to a response, and adds a header that declares the HTTP framing correct. The gateway can then reuse
/// the connection without the precautions that it takes against framing errors in a function's own server.
fn finish(mut response: Response<Content>, call: Option<Box<Call>>) -> Response<ResponseBody> {
    response.headers.append(FRAMED, "1");
    response.map(|content| ResponseBody::new(content, call))
}

fn status(status: StatusCode) -> Response<Content> {
    Response::new(status, Content::empty())
}
