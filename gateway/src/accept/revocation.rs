//! Ends a WebSocket or a streamed response once its client could no longer make the call.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, Fuse, FusedFuture as _},
};
use http_body::{Body as HttpBody, Frame};
use http1::{Headers, Name};
use tokio::time::sleep;
use transport::BoxError;

use crate::{
    accept::{
        credentials::AUTHORIZATION,
        protection::{CALL_KEY, Protection, Recognise},
    },
    body::Body,
    caller::Caller,
    table::{Entry, shared::SharedTable},
};

/// The time between two checks of a protected function's caller. Watching the routes is not enough, because tokens
/// expire and only the controllers know the users.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

const CREDENTIALS: [Name; 2] = [AUTHORIZATION, CALL_KEY];

/// Completes when a call has lost its access.
pub(crate) type Revoked = BoxFuture<'static, ()>;

/// The credentials that a call arrived with, in the order of [`CREDENTIALS`].
pub(crate) struct Presented([Option<Box<[u8]>>; 2]);

impl Presented {
    #[inline]
    pub(crate) fn read(request: &Headers) -> Self {
        Self(CREDENTIALS.map(|name| request.get(name).map(Box::from)))
    }

    /// Checks the call again and again, until it would be refused. `request` has the headers that the function received.
    pub(crate) fn watch(
        self,
        (protection, table): (Arc<Protection>, Arc<SharedTable>),
        entry: &Entry,
        (caller, recognise): (&Caller, Recognise<'_>),
        request: &Headers,
    ) -> Revoked {
        let mut request = request.clone();
        request.remove(&CREDENTIALS);
        for (name, value) in CREDENTIALS.into_iter().zip(self.0) {
            if let Some(value) = value {
                request.append(name, value);
            }
        }
        let function = entry.function.clone();
        let caller = Caller {
            function: entry.policy.as_ref().and_then(|_| recognise()),
            ..caller.clone()
        };
        Box::pin(async move {
            let mut identity = None;
            loop {
                sleep(RECHECK_INTERVAL).await;
                let mut changes = table.changes();
                let entry = table.find(&function.to_string());
                let Some(entry) = entry.filter(|entry| entry.policy.is_some()) else {
                    _ = changes.changed().await;
                    continue;
                };
                if !protection
                    .still_admits(&entry, &caller, &request, &mut identity)
                    .await
                {
                    return;
                }
            }
        })
    }
}

/// Returns a body that fails once its call is `revoked`.
pub(crate) fn interrupt(body: Body, revoked: Revoked) -> Body {
    let revoked = revoked.fuse();
    Body::other(Revocable { body, revoked })
}

struct Revocable {
    body: Body,
    revoked: Fuse<Revoked>,
}

impl HttpBody for Revocable {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        if self.revoked.is_terminated() || self.revoked.poll_unpin(context).is_ready() {
            return Poll::Ready(Some(Err("access to the function was revoked".into())));
        }
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
