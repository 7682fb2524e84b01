//! Golden file tests for the data that nodes exchange about protected functions.

use std::sync::Arc;

use api::{
    SessionId, Timestamp,
    encoding::versioned::Versioned,
    leader::sync::{FunctionRoute, Routes},
    protection::{Identity, KnownToken, Policy},
};
use serde::{Deserialize, Serialize};

use crate::golden::matches_golden;

/// The part of a sync response that holds the access rules and tokens.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct SentRoutes(Routes);

impl Versioned for SentRoutes {
    const NAME: &'static str = "routes";
    const VERSION: u32 = 1;
}

#[test]
fn access_rules_and_caller_identities_match_their_golden_files() {
    matches_golden(
        "caller",
        &Identity {
            owns_all: true,
            is_portal: true,
            ..Identity::user("admin")
        },
    );
    let user = Identity {
        owns: ["garden".to_owned()].into(),
        ..Identity::user("anna")
    };
    let token = KnownToken {
        identity: user.with_token("doorbell", ["door".parse().unwrap()].into()),
        validity: Some((Timestamp::from_millis(1000), Timestamp::from_millis(2000))),
    };
    let policy = Policy {
        allows_anonymous: true,
        grants: ["function:door.openfaas-fn".to_owned()].into(),
        networks: Some(["10.0.0.0/24".parse().unwrap()].into()),
    };
    let route = FunctionRoute {
        policy: Some(Arc::new(policy)),
        ..FunctionRoute::default()
    };
    let routes = Routes {
        tokens: [(SessionId::from_token("otter"), token)].into(),
        functions: [("door".parse().unwrap(), route)].into(),
        ..Routes::default()
    };
    matches_golden("routes-protected", &SentRoutes(routes));
}
