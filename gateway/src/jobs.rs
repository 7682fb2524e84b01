//! Sends each job item to the worker replica that the job's coordinator chose.

use std::sync::Arc;

use api::{ReplicaId, jobs::MAX_ITEM_BYTES, message};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode, uri::PathAndQuery};
use http_body_util::LengthLimitError;
use http1::name::CONTENT_TYPE;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use transport::read_body;

use crate::{
    accept::{
        prepare::Stamps,
        private_errors::{is_failure, reveals_error, withhold},
        protection,
    },
    body::request_body::Source,
    caller::Caller,
    count::{counters::Call, nested_call::NestedCall},
    delay::Delay,
    headers::{self, CALL_ID, I18N, JOB, TASK, TIME_LEFT, VERSION},
    job_times::JobTimes,
    request::{AttemptError, Outgoing},
    responses,
    send::Sender,
    table::shared::SharedTable,
};

/// The settings that all calls of one job share.
#[derive(Debug)]
pub struct JobCalls {
    /// The function, as `name.namespace`.
    pub function: String,
    /// The client that started the job.
    pub caller: Caller,
    /// Set if that client is a busy local replica, so that the items are nested calls.
    pub nested: Option<Arc<NestedCall>>,
    /// The local replica that started the job, if it belongs to the same function. It takes items even if it has left the
    /// route.
    pub replica: Option<ReplicaId>,
    /// The job's id.
    pub id: String,
    /// The part of the function's source code to run, for `bramble.map`.
    pub task: Option<Vec<u8>>,
    /// The source code version that must process the items. Used only if `task` is `None`.
    pub source: Option<u64>,
    /// The deadline of the call that started the job.
    pub deadline: Option<Instant>,
    /// Additional request headers.
    pub headers: HeaderMap,
    /// Whether the function's errors must be hidden from the client.
    pub hides_errors: bool,
    /// The name of the caller that the leader authorised, if the function was protected.
    pub admitted: Option<String>,
    /// The reason for the latest response, if that was a refusal because the worker could not be loaded.
    pub blocked: Mutex<Option<Delay>>,
}

/// A function's response to one job item.
#[derive(Debug)]
pub struct ItemResponse {
    /// The HTTP status code.
    pub status: u16,
    /// The response's content type, which defaults to the content type of the job item.
    pub content_type: String,
    /// The response body.
    pub body: Bytes,
}

/// Why a worker did not respond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoResponse {
    /// The worker did not start the item.
    Refused,
    /// The worker cannot run the job's version of the code.
    OtherVersion,
    /// The connection was lost, and the worker may have started the item.
    Lost,
}

/// Sends job items to replicas.
#[derive(Debug)]
pub(crate) struct Workers {
    table: Arc<SharedTable>,
    stamps: Stamps,
    job_times: Arc<JobTimes>,
    sender: Arc<Sender>,
}

impl Workers {
    pub(crate) fn new(
        table: Arc<SharedTable>,
        stamps: Stamps,
        job_times: Arc<JobTimes>,
        sender: Arc<Sender>,
    ) -> Self {
        Self {
            table,
            stamps,
            job_times,
            sender,
        }
    }

    /// Calls `replica` with one item, and reads the whole response.
    pub(crate) async fn invoke(
        &self,
        job: &JobCalls,
        replica: ReplicaId,
        content_type: &str,
        body: Bytes,
    ) -> Result<ItemResponse, NoResponse> {
        let entry = self.table.find(&job.function);
        let entry = entry.ok_or(NoResponse::Refused)?;
        let target = if job.replica == Some(replica) {
            self.table.load().local_replica(replica).cloned()
        } else {
            entry
                .targets
                .iter()
                .find(|target| target.replica == replica)
                .cloned()
        };
        let target = &target.ok_or(NoResponse::Refused)?;
        let mut outgoing = Outgoing {
            method: Method::POST,
            target: PathAndQuery::from_static("/"),
            headers: (&job.headers).into(),
            source: if body.is_empty() {
                Source::Empty
            } else {
                Source::Whole(body)
            },
            upgrade: None,
            trace: None,
            attempts: None,
        };
        if let Some(nested) = &job.nested {
            outgoing.attempts.get_or_insert_default().depth = nested.depth;
        }
        self.stamps.prepare(&mut outgoing.headers, &job.caller, false);
        if let Some(policy) = &entry.policy {
            match policy.check_admitted(job.admitted.as_deref()) {
                Ok(caller) => protection::set_caller(policy, &mut outgoing.headers, caller),
                Err(denial) => return read(responses::denied(&entry.function, &denial), "").await,
            }
        }
        outgoing.headers.append(CONTENT_TYPE, content_type);
        outgoing.headers.append(JOB, &job.id);
        if let Some(task) = &job.task {
            outgoing.headers.append(TASK, task);
            // Every client's request gets a start time, so omitting it proves to the watchdog that this is a job item.
            outgoing.headers.remove(&[headers::START_TIME]);
        } else if let Some(version) = job.source {
            outgoing.headers.append(VERSION, version.to_string());
        }
        if let Some(deadline) = job.deadline {
            let left = deadline - Instant::now();
            outgoing.headers.append(TIME_LEFT, left.as_millis().to_string());
        }
        self.job_times.set_header(&mut outgoing.headers);

        let mut call = Call::start(entry.counts.clone());
        call.assign_to(&target.load);
        let exchange = async {
            let mut sent = self.sender.send(target, &entry, 0, &mut outgoing).await;
            if let Ok(response) = &mut sent {
                *job.blocked.lock() = if responses::is_busy(response) {
                    Delay::take(&mut response.headers)
                } else {
                    None
                };
            }
            match sent {
                Ok(response)
                    if job.hides_errors
                        && is_failure(response.status, &response.headers)
                        && reveals_error(
                            &self.table,
                            &entry.function,
                            response.status,
                            &response.headers,
                        ) =>
                {
                    let (status, headers) = (response.status, response.headers.clone());
                    let item = read(response, content_type).await?;
                    let call_id = outgoing.headers.get(CALL_ID).unwrap_or_default();
                    let text = withhold(
                        &self.table,
                        &entry.function,
                        call_id,
                        (status, &headers, &item.body),
                    );
                    Ok(ItemResponse {
                        content_type: "text/plain".to_owned(),
                        body: text.to_string().into(),
                        ..item
                    })
                }
                Ok(response) => read(response, content_type).await,
                Err(AttemptError::Refused | AttemptError::Busy | AttemptError::Moved) => {
                    Err(NoResponse::Refused)
                }
                Err(AttemptError::Broken) => Err(NoResponse::Lost),
            }
        };
        let mut exchange = std::pin::pin!(exchange);
        let limit = entry.invoke_limit();
        let response = loop {
            match timeout(limit, exchange.as_mut()).await {
                Ok(response) => break response?,
                // The item may have started a job of its own.
                Err(_) if job.task.is_none() && self.job_times.has_job(&entry.function) => {}
                Err(_) => break read(responses::timed_out(entry.function.name(), limit), "").await?,
            }
        };
        call.set_status(StatusCode::from_u16(response.status).unwrap_or(StatusCode::BAD_GATEWAY));
        Ok(response)
    }
}

impl ItemResponse {
    /// Creates a 502 response to return in place of a worker's unusable response.
    pub fn bad_gateway(message: &api::Message) -> Self {
        Self {
            status: StatusCode::BAD_GATEWAY.as_u16(),
            content_type: "text/plain".to_owned(),
            body: message.to_string().into(),
        }
    }
}

async fn read(response: responses::BoxedResponse, item_type: &str) -> Result<ItemResponse, NoResponse> {
    if responses::is_busy(&response) {
        return Err(NoResponse::Refused);
    }
    if responses::lacks_version(&response) {
        return Err(NoResponse::OtherVersion);
    }
    // Only gateways can set the `I18N` header, so this 502 comes from the worker's node and reports a broken
    // connection.
    if response.status == StatusCode::BAD_GATEWAY && response.headers.contains(I18N) {
        return Err(NoResponse::Lost);
    }
    let content_type = response.headers.get(CONTENT_TYPE).unwrap_or(item_type.as_bytes());
    let content_type = String::from_utf8_lossy(content_type).into_owned();
    match read_body(response.body, MAX_ITEM_BYTES).await {
        Ok(body) => Ok(ItemResponse {
            status: response.status.as_u16(),
            content_type,
            body,
        }),
        Err(error) if error.is::<LengthLimitError>() => Ok(ItemResponse::bad_gateway(&message!(
            "jobs.result-too-large",
            "the result is larger than {size} MiB; return less data, or use smaller items",
            size = MAX_ITEM_BYTES >> 20
        ))),
        Err(_) => Err(NoResponse::Lost),
    }
}
