//! Support for `bramble.map`: recognises its items, and stops the clock of a call that waits for a job.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::LazyLock;

use http1::Name;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, Sleep, sleep};

use crate::deadline::Deadline;
use crate::request::Head;

/// Marks an item of `bramble.map`, and names the caller's version of the code.
pub(super) const TASK: Name = Name::new("x-bramble-task");

/// Every gateway adds this to a client's request, including those that do not know about [`TASK`].
const START_TIME: Name = Name::new("x-start-time");

/// The node's address on this container's network.
static NODE: LazyLock<Option<IpAddr>> =
    LazyLock::new(|| router(&fs::read_to_string("/proc/net/route").ok()?));

/// Returns the gateway of the default route.
fn router(routes: &str) -> Option<IpAddr> {
    let mut rows = routes
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>());
    let default = rows.find(|row| row.get(1) == Some(&"00000000"))?;
    let address = u32::from_str_radix(default.get(2)?, 16).ok()?;
    Some(Ipv4Addr::from(address.to_ne_bytes()).into())
}

/// Returns whether a request is an item, and removes the mark from one that only claims to be. An item contains code, so
/// it must come from a job's coordinator by way of this node.
pub(super) fn verify_item(head: &mut Head, peer: Option<IpAddr>) -> bool {
    if !head.headers.contains(TASK) {
        return false;
    }
    let peer = peer.map(|peer| peer.to_canonical());
    let is_item = !head.headers.contains(START_TIME)
        && peer.is_some_and(|peer| peer.is_loopback() || Some(peer) == *NODE);
    if !is_item {
        head.headers.remove(&[TASK]);
    }
    is_item
}

/// The client that waits for a call.
pub(super) struct Client {
    /// Closed when it disconnects.
    pub(super) presence: oneshot::Sender<()>,
    pub(super) deadline: Rc<Deadline>,
}

impl Client {
    /// Waits for `late`, which is postponed while the call has `jobs`. Returns early if the client leaves during one.
    pub(super) async fn outwait(mut self, mut late: Pin<&mut Sleep>, mut jobs: watch::Receiver<u32>) {
        loop {
            tokio::select! {
                () = &mut late => return,
                Ok(_) = jobs.wait_for(|jobs| *jobs > 0) => self.deadline.clear(),
            }
            let remaining = late.deadline() - Instant::now();
            tokio::select! {
                () = self.presence.closed() => return,
                Ok(_) = jobs.wait_for(|jobs| *jobs == 0) => late.set(sleep(remaining)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_client_nor_a_neighbour_can_send_an_item() {
        for (peer, other_header, expected) in [
            ("127.0.0.1", "accept", true),
            ("127.0.0.1", "x-start-time", false),
            ("203.0.113.9", "accept", false),
        ] {
            let request = hyper::Request::builder()
                .header("x-bramble-task", "1")
                .header(other_header, "1");
            let mut head = Head::from(request.body(()).unwrap().into_parts().0);
            assert_eq!(verify_item(&mut head, peer.parse().ok()), expected);
            assert_eq!(head.headers.contains(TASK), expected);
        }
    }
}
