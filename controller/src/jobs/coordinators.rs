//! Responds to the nodes that coordinate jobs.

use std::time::Duration;

use api::{
    FunctionName, NodeId,
    encoding::versioned::{Versioned, decode, encode},
    jobs::{
        JobFailure,
        protocol::{REPORT_PATH, Report, START_PATH, Start, Starter, Ticket},
    },
    message,
};
use axum::response::{IntoResponse, Response};
use cluster::{
    access::visibility::manages_namespace,
    helpers::callee,
    jobs::{awaits_trial, source_for_items},
    views::{causes::status_for_callers, problem},
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use tokio::time::{Instant, sleep};

use crate::{
    Auth,
    http::{ApiError, Authenticator, NodeRequest, NodeRoute},
    kv::{KV_RESPONSE_HEADER, check_caller},
    leader::Bramble,
    protection::{Protection, Sender, refusal},
};

/// The size limit for a job report, which may contain the job's whole timeline.
const MAX_BYTES: usize = 4 << 20;

/// How long a job waits for the trial of code that has just been saved, and how often it checks. After that, it runs that
/// code.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(20);
const TRIAL_POLL: Duration = Duration::from_millis(25);

/// Returns the feature's routes on the node-to-node port.
pub(crate) fn node_routes(bramble: &Bramble, auth: &Auth, protection: &Protection) -> Vec<NodeRoute> {
    vec![
        NodeRoute::exact(
            START_PATH,
            &(bramble.clone(), auth.clone(), protection.clone()),
            start,
        ),
        NodeRoute::exact(REPORT_PATH, bramble, report),
    ]
}

async fn read<T: Versioned>(bramble: &Bramble, request: NodeRequest) -> Result<(NodeId, T), StatusCode> {
    if !bramble.is_leader_with_quorum() {
        return Err(StatusCode::MISDIRECTED_REQUEST);
    }
    let from = request.from;
    let body = decode(&request.bytes(MAX_BYTES).await?).map_err(|_| StatusCode::BAD_REQUEST)?;
    Ok((from, body))
}

/// Adds the header that shows that the leader supports this route.
fn mark_supported(response: impl IntoResponse) -> Response {
    ([(KV_RESPONSE_HEADER, "1")], response).into_response()
}

async fn start(
    (bramble, auth, protection): (Bramble, Auth, Protection),
    request: NodeRequest,
) -> Result<Response, StatusCode> {
    let (from, start): (_, Start) = read(&bramble, request).await?;
    if let Some(caller) = &start.caller
        && let Err(error) = check_caller(&bramble.state(), from, caller)
    {
        return Ok(mark_supported(error));
    }
    Ok(mark_supported(
        admit(&bramble, &auth, &protection, from, start).await,
    ))
}

async fn admit(
    bramble: &Bramble,
    auth: &Auth,
    protection: &Protection,
    from: NodeId,
    start: Start,
) -> Result<Vec<u8>, ApiError> {
    let header = |(name, value): &(String, String)| {
        HeaderName::try_from(name)
            .ok()
            .zip(HeaderValue::from_bytes(value.as_bytes()).ok())
    };
    let headers: HeaderMap = start.headers.iter().filter_map(header).collect();
    let function: FunctionName = match (&start.caller, start.name.parse()) {
        (Some(caller), _) if start.name.is_empty() => caller.clone(),
        (Some(caller), _) => {
            let found = callee::find(&bramble.state(), &start.name, caller.namespace());
            found.map_err(ApiError::not_found)?.function
        }
        (None, Ok(function)) => function,
        (None, Err(_)) => {
            auth.authenticate(&Method::POST, &headers).await?;
            return Err(invalid_name());
        }
    };
    let sender = Sender {
        headers: &headers,
        address: start.address,
        function: start.caller.as_ref(),
        node: Some(from),
    };
    let admission = protection
        .admit(&function, sender)
        .await
        .map_err(|denial| refusal(&function, &denial))?;
    let (admitted, user) = admission
        .map(|admission| (admission.caller, admission.user))
        .unzip();
    let starter = match start.caller {
        Some(caller) => Starter::Function(caller),
        None => {
            let user = match user.flatten() {
                Some(user) => user,
                None => auth.authenticate(&Method::POST, &headers).await?.user,
            };
            let exemption = bramble.state().exemption_for(&user, &function);
            if let Some(action) = exemption {
                bramble.change(&user, action).await?;
            }
            Starter::User(user)
        }
    };
    let (state, now) = (bramble.state(), bramble.clock.now());
    let replica = start.replica.filter(|id| {
        let is_own = matches!(&starter, Starter::Function(caller) if *caller == function);
        is_own
            && state
                .replica(*id)
                .is_some_and(|replica| replica.function == function && replica.node == from)
    });
    let hides_errors = match &starter {
        Starter::User(user) => !manages_namespace(&state, user, function.namespace()),
        Starter::Function(caller) => caller.namespace() != function.namespace(),
    };
    let mut ticket = Ticket {
        basis: Some(protection.basis(&function, &starter, &headers, start.address)),
        hides_errors,
        admitted,
        replica,
        source: None,
        id: start.id,
        function,
        starter,
        nodes: start.nodes,
        watch: start.watch,
        time_limit_s: state.job_limits().time_limit_s,
    };
    {
        let memory = &mut *bramble.memory();
        memory.jobs.admit(&state, &ticket, from, now).map_err(|failure| {
            let status = StatusCode::from_u16(failure.status).unwrap_or(StatusCode::BAD_REQUEST);
            ApiError::with_status(status, failure.error)
        })?;
        memory.jobs.update(&state, &memory.reports, now);
    }
    bramble.wake.notify_one();
    // The job has been admitted, so a sleeping function wakes for its trial.
    let deadline = Instant::now() + TRIAL_TIMEOUT;
    while awaits_trial(&bramble.state(), &ticket) && Instant::now() < deadline {
        sleep(TRIAL_POLL).await;
        bramble.memory().jobs.keep_alive(&ticket.id, bramble.clock.now());
    }
    ticket.source = source_for_items(&bramble.state(), &ticket);
    Ok(encode(&ticket))
}

fn invalid_name() -> ApiError {
    ApiError::not_found(message!(
        "jobs.invalid-name",
        "the path does not name a function; use /map/NAME or /map/NAME.NAMESPACE"
    ))
}

async fn report(bramble: Bramble, request: NodeRequest) -> Result<Response, StatusCode> {
    let (from, report): (_, Report) = read(&bramble, request).await?;
    let (state, function) = (bramble.state(), report.ticket.function.clone());
    let mut memory = bramble.memory();
    let (id, hides_errors) = (report.ticket.id.clone(), report.ticket.hides_errors);
    let mut grant = memory.jobs.report(&state, from, report, bramble.clock.now());
    grant.stop = grant
        .stop
        .or_else(|| memory.jobs.revocation(&state, &id, bramble.clock.wall()));
    if grant.workers.is_empty() && grant.stop.is_none() {
        let problem = problem(&state, &memory, &function, bramble.clock.wall());
        grant.stop = problem.map(|problem| {
            let reduced = status_for_callers(&state, &memory, &function).filter(|_| hides_errors);
            JobFailure::new(503, reduced.unwrap_or(problem))
        });
    }
    Ok(mark_supported(encode(&grant)))
}
