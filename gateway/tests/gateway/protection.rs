//! Tests calls to a protected function through a node with outdated routes.

use std::sync::Arc;

use api::protection::Policy;
use bytes::Bytes;
use http::Request;

use crate::common::{Bramble, Replica, hop_to, name};

#[tokio::test]
async fn protected_function_refuses_unchecked_calls_from_other_nodes() {
    let (mut bramble, replica) = (Bramble::start(2).await, Replica::start("door").await);
    bramble.place("door", 1, 1, replica.address);
    let gateway = &bramble.nodes[1].gateway;
    let mut routes = (*gateway.routes()).clone();
    let policy = Policy {
        allows_anonymous: false,
        grants: [].into(),
        networks: None,
    };
    routes.functions.get_mut(&name("door")).unwrap().policy = Some(Arc::new(policy));
    gateway.set_routes(routes);

    for (prefix, status, calls) in [("/v1/invoke", 503, 0), ("/v1/invoke/checked", 200, 1)] {
        let request = Request::get(format!("{prefix}/r1/door.openfaas-fn/name"))
            .header("x-bramble-caller", "user:admin");
        assert_eq!(
            hop_to(&bramble, 1, request.body(Bytes::new()).unwrap()).await.0,
            status
        );
        assert_eq!(replica.calls(), calls);
    }
}
