//! Applies the decisions of [`cluster::helpers::recursion`] to the nested calls that start on this node.
//!
//! Nodes share nothing. A refused call makes its caller fail, which cancels the tree on the next node.

use std::{
    collections::BTreeMap,
    future::pending,
    hash::{BuildHasher as _, RandomState},
    sync::Arc,
    time::Duration,
};

use api::{FunctionName, jobs::TIME_LEFT_HEADER};
use cluster::helpers::{
    DEPTH,
    recursion::{CHAIN, Chain, Tree, cancelled},
};
use gateway::{Body, DrainedBody, FromFunction, line_response};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

/// The other branches wait for each step of the branch that is ahead, for their remaining time divided by this number.
/// A recursion that does end then keeps most of its time.
const HEAD_START_DIVISOR: u32 = 16;

/// The longest such wait.
const MAX_HEAD_START: Duration = Duration::from_secs(2);

/// How long a cancelled tree is remembered after its last call, because handlers can outlive their callers.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

/// A tree expires when a call has this much time left. The watchdog gives a nested call a second more than its caller,
/// and the caller needs the rest to report the error.
const EXPIRY_MARGIN: Duration = Duration::from_millis(1300);

/// The size of the largest error response that is inspected.
const MAX_ERROR_BYTES: u64 = 4096;

/// The trees with recursive calls, by namespace and id, so that a function cannot cancel another namespace's calls. All
/// clones share the same trees.
#[derive(Clone, Debug, Default)]
pub(super) struct Trees(Arc<Mutex<BTreeMap<(String, u64), Entry>>>);

#[derive(Debug)]
struct Entry {
    tree: watch::Sender<Tree>,
    last_call: Instant,
}

impl Trees {
    /// Sends a resolved `bramble.call` with `invoke`, unless its tree is cancelled.
    pub(super) async fn call<F: Future<Output = Response<Body>>>(
        &self,
        mut request: Request<Incoming>,
        invoke: impl FnOnce(Request<Incoming>) -> F,
    ) -> Response<Body> {
        let Some(call) = self.enter(&mut request) else {
            return invoke(request).await;
        };
        let arrived = Instant::now();
        let time_left = number(request.headers(), TIME_LEFT_HEADER).map(Duration::from_millis);
        let send = async {
            call.wait_for_turn(time_left).await;
            if call.is_cancelled() {
                drop(request.map(DrainedBody::from));
                return call.refusal();
            }
            if let Some(left) = time_left {
                let left = u64::try_from(left.saturating_sub(arrived.elapsed()).as_millis());
                request
                    .headers_mut()
                    .insert(TIME_LEFT_HEADER, left.unwrap_or(u64::MAX).into());
            }
            call.finish(invoke(request).await).await
        };
        tokio::select! {
            biased;
            response = send => response,
            () = call.expired(time_left) => call.refusal(),
        }
    }

    /// Extends the request's chain, and counts the call if it is recursive.
    fn enter<B>(&self, request: &mut Request<B>) -> Option<RecursiveCall> {
        let caller = request.extensions().get::<FromFunction>()?.0.clone();
        let callee: FunctionName = request.uri().path().split('/').nth(2)?.parse().ok()?;
        let depth = u8::try_from(number(request.headers(), DEPTH)?).ok()?;
        let header = request
            .headers()
            .get(CHAIN)
            .and_then(|header| header.to_str().ok());
        // Unlike the generator of call ids, this one cannot be predicted from its earlier results.
        let new_tree = RandomState::new().hash_one(depth);
        let chain = Chain::extend(header.unwrap_or_default(), &caller.to_string(), new_tree);
        request
            .headers_mut()
            .insert(CHAIN, HeaderValue::try_from(chain.header()).ok()?);
        if !chain.contains(&callee.to_string()) {
            return None;
        }
        let tree = self.find((caller.namespace().to_owned(), chain.tree));
        let is_ahead = tree.send_if_modified(|tree| tree.enter(depth));
        Some(RecursiveCall {
            tree,
            callee,
            depth,
            is_ahead,
        })
    }

    fn find(&self, key: (String, u64)) -> watch::Sender<Tree> {
        let mut trees = self.0.lock();
        if !trees.contains_key(&key) {
            trees.retain(|_, Entry { tree, last_call }| {
                tree.sender_count() > 1
                    || (tree.borrow().is_cancelled() && last_call.elapsed() < REMEMBERED_FOR)
            });
        }
        let tree = trees.remove(&key).map(|entry| entry.tree).unwrap_or_default();
        trees.insert(
            key,
            Entry {
                tree: tree.clone(),
                last_call: Instant::now(),
            },
        );
        tree
    }
}

/// A call that counts towards its tree until it is dropped.
struct RecursiveCall {
    tree: watch::Sender<Tree>,
    callee: FunctionName,
    depth: u8,
    is_ahead: bool,
}

impl RecursiveCall {
    fn is_cancelled(&self) -> bool {
        self.tree.borrow().is_cancelled()
    }

    fn refusal(&self) -> Response<Body> {
        line_response(StatusCode::LOOP_DETECTED, &cancelled(self.callee.name()))
    }

    /// Waits while the tree is suspect and another branch keeps getting deeper.
    async fn wait_for_turn(&self, time_left: Option<Duration>) {
        let head_start = MAX_HEAD_START.min(time_left.unwrap_or(Duration::MAX) / HEAD_START_DIVISOR);
        let mut changes = self.tree.subscribe();
        while !self.is_ahead && changes.borrow_and_update().is_suspect() {
            if timeout(head_start, changes.changed()).await.is_err() {
                break;
            }
        }
    }

    /// Resolves just before the caller runs out of time, but only if the tree is then cancelled.
    async fn expired(&self, time_left: Option<Duration>) {
        if let Some(time) = time_left.and_then(|left| left.checked_sub(EXPIRY_MARGIN)) {
            sleep(time).await;
            self.tree.send_modify(Tree::expire);
            if self.is_cancelled() {
                return;
            }
        }
        pending().await
    }

    /// Records the call's result. In a cancelled tree, every error is replaced with one that names the recursion.
    async fn finish(&self, response: Response<Body>) -> Response<Body> {
        // A refused call has not run, so it shows neither that the recursion ends nor that a program has failed.
        if response.status() == StatusCode::TOO_MANY_REQUESTS {
            return response;
        }
        if !response.status().is_server_error() {
            self.tree.send_modify(|tree| tree.record(self.depth, None));
            return response;
        }
        let (parts, mut body) = response.into_parts();
        let mut error = String::new();
        if number(&parts.headers, "content-length").is_some_and(|length| length <= MAX_ERROR_BYTES)
            && let Ok(collected) = (&mut body).collect().await
        {
            let bytes = collected.to_bytes();
            error = String::from_utf8_lossy(&bytes).into_owned();
            body = bytes.into();
        }
        self.tree
            .send_modify(|tree| tree.record(self.depth, Some(&error)));
        if self.is_cancelled() {
            self.refusal()
        } else {
            Response::from_parts(parts, body)
        }
    }
}

impl Drop for RecursiveCall {
    fn drop(&mut self) {
        self.tree.send_modify(Tree::leave);
    }
}

fn number(headers: &HeaderMap, name: &str) -> Option<u64> {
    headers.get(name)?.to_str().ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call_itself(trees: &Trees, function: &str, chain: &str) -> RecursiveCall {
        let request = Request::get(format!("/function/{function}"))
            .header(DEPTH, "10")
            .header(CHAIN, chain)
            .extension(FromFunction(function.parse().unwrap()));
        trees.enter(&mut request.body(()).unwrap()).unwrap()
    }

    #[tokio::test]
    async fn cancelling_a_tree_spares_other_trees_and_namespaces() {
        let trees = Trees::default();
        let calls = [(); 20].map(|()| call_itself(&trees, "tree.ada", "7"));
        let refusal = Response::builder().status(429).body(Body::empty()).unwrap();
        assert_eq!(calls[1].finish(refusal).await.status(), 429);
        assert!(calls[1].tree.borrow().is_suspect());
        let failure = Response::builder().status(500).body(Body::empty()).unwrap();
        assert_eq!(calls[0].finish(failure).await.status(), 508);
        drop(calls);
        assert!(!call_itself(&trees, "tree.ben", "7").is_cancelled());
        assert!(!call_itself(&trees, "tree.ada", "8").is_cancelled());
        assert!(call_itself(&trees, "tree.ada", "7").is_cancelled());
    }
}
