//! The gateway's configuration.

use std::time::Duration;

use api::NodeId;

/// The gateway's configuration.
#[derive(Clone, Debug)]
pub struct GatewayConfig {
    /// This node's id.
    pub node: NodeId,
    /// The node's initial name, for the `X-Bramble-Node` response header.
    pub name: String,
    /// The version of this program (`X-Served-By`).
    pub version: String,
    /// The default timeout between sending the last chunk of a request and the start of the response. The response body
    /// has no time limit.
    pub invoke_limit: Duration,
    /// The default time that a request waits for a replica to become ready, or to have spare capacity.
    pub wait_limit: Duration,
    /// The maximum number of active and waiting calls per function on this node. Each call uses about 30 kB and two
    /// connections, so the limit leaves resources for other functions and the portal.
    pub max_calls: u32,
}

impl Default for GatewayConfig {
    fn default() -> Self {
        Self {
            node: NodeId::default(),
            name: String::new(),
            version: String::new(),
            invoke_limit: Duration::from_secs(60),
            wait_limit: Duration::from_secs(60),
            max_calls: 1000,
        }
    }
}
