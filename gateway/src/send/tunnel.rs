//! Copies bytes in both directions on an upgraded connection, such as a WebSocket, until one side closes.

use http::StatusCode;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::io::copy_bidirectional;

use crate::{request::Upgrade, responses::BoxedResponse};

/// Completes an upgrade that a replica has confirmed, and relays bytes between client and replica until the call is
/// `revoked`. Holds `call` until the tunnel closes. Returns `None` if the client did not request an upgrade.
pub(crate) fn open<G: Send + 'static>(
    upgrade: Option<Box<Upgrade>>,
    mut response: BoxedResponse,
    call: G,
    revoked: impl Future<Output = ()> + Send + 'static,
) -> Option<BoxedResponse> {
    debug_assert_eq!(response.status, StatusCode::SWITCHING_PROTOCOLS);
    let client = upgrade?.client;
    let replica = response.extensions.remove::<OnUpgrade>()?;
    let body = std::mem::take(&mut response.body);
    tokio::spawn(async move {
        // The replica has already confirmed the upgrade. The client's connection is ready once the client has received
        // the response.
        if let (Ok(client), Ok(replica)) = (client.await, replica.await) {
            let (mut client, mut replica) = (TokioIo::new(client), TokioIo::new(replica));
            // The connection is over either way, so an error cannot be reported.
            tokio::select! {
                _ = copy_bidirectional(&mut client, &mut replica) => {}
                () = revoked => {}
            }
        }
        drop((call, body));
    });
    Some(response)
}
