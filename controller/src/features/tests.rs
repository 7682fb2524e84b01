//! Tests the assembled routes of all features.
//!
//! `tests/golden/routes.txt` lists every route with its permission. After changing a route, update the file with
//! `UPDATE_GOLDEN=1 cargo test -p controller --lib golden_file_lists` and review the difference.

mod large_requests;
mod node_port;
mod openapi;

use std::{fmt::Write as _, fs, io, path::Path, sync::Arc};

use api::{NodeId, SessionId, Timestamp, functions::store::Catalogue};
use axum::{Router, body::Body};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use cluster::{
    AccessAction, Action,
    access::{
        permissions::Role::{self, Admin, Deployer, Invoker, Viewer},
        tokens::Token,
        users::User,
    },
    state::command::Expect,
};
use gateway::{Gateway, GatewayConfig};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, header};
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use raft::{BoxFuture, Peers, Raft, RaftConfig, Timings};
use transport::{Authority, Client, Identity};
use zeroize::Zeroizing;

use super::Features;
use crate::{
    access::auth::{SessionToken, new_token},
    config::ControllerConfig,
    http::{Allow, Route},
    leader::{Bramble, Clock},
    nodes::standstill::http::LeaderlessPaths,
};

const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/routes.txt");

/// The status that every stubbed handler returns.
const REACHED: StatusCode = StatusCode::IM_A_TEAPOT;

const PASSWORD: &str = "correct horse";

struct NoPeers;

impl Peers for NoPeers {
    fn call<'a>(&'a self, _: NodeId, _: &'static str, _: Bytes) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async { Err(io::ErrorKind::HostUnreachable.into()) })
    }
}

/// Returns the features of a controller that is not a Raft member yet.
async fn open(folder: &Path) -> Features {
    let identity = Arc::new(Identity::issued_by(&Authority::create().unwrap()).unwrap());
    let config = ControllerConfig {
        id: identity.id(),
        dir: folder.join("raft"),
        founding: None,
        admin_password: None,
        bulk: Client::bulk(Arc::clone(&identity)),
        queue_dir: folder.join("queue"),
        wheels_dir: folder.join("wheels"),
        gateway: Gateway::new(GatewayConfig::default(), Client::new(identity)),
        vault_key: Zeroizing::new([0; 32]),
        catalogue: Catalogue::default(),
    };
    let storage = RaftConfig {
        id: config.id,
        dir: config.dir.clone(),
        timings: Timings::default(),
    };
    let raft = Raft::open_passive(storage, Arc::new(NoPeers)).await.unwrap();
    Features::new(Bramble::new(raft, Clock::new()), config)
}

/// Returns the features of a single controller that is the leader and has one user of each role.
async fn open_as_leader(folder: &Path) -> Features {
    let features = open(folder).await;
    let raft = &features.bramble.raft;
    raft.initialize([raft.id()]).await.unwrap();
    raft.leadership()
        .wait_for(|leadership| leadership.is_me)
        .await
        .unwrap();
    let password_hash = password::hash(PASSWORD).unwrap();
    for role in [Admin, Deployer, Invoker, Viewer] {
        let user = User {
            password_hash: password_hash.clone(),
            role,
            namespaces: None,
        };
        let name = role.to_string();
        let expect = Expect::Absent;
        propose(
            &features,
            Action::Access(AccessAction::SaveUser { name, user, expect }),
        )
        .await;
    }
    features
}

async fn propose(features: &Features, action: Action) {
    let proposed = features.bramble.propose(action).await;
    proposed.unwrap().into_result().unwrap();
}

fn basic(user: &str, password: &str) -> HeaderMap {
    authorization(&format!(
        "Basic {}",
        STANDARD.encode(format!("{user}:{password}"))
    ))
}

fn authorization(value: &str) -> HeaderMap {
    HeaderMap::from_iter([(header::AUTHORIZATION, value.parse().unwrap())])
}

/// Creates a token for `user`.
async fn token(features: &Features, user: &str, expires: Option<Timestamp>) -> String {
    let text = new_token();
    let token = Token {
        user: user.to_owned(),
        name: "test".to_owned(),
        created: features.bramble.clock.wall(),
        expires,
        functions: [].into(),
    };
    let id = SessionId::from_token(&text);
    propose(features, Action::Access(AccessAction::PutToken { id, token })).await;
    text
}

/// Opens a session for `user`, and returns the headers that the portal would send with it.
async fn session(features: &Features, user: &str) -> HeaderMap {
    let session = features.access.auth.open_session(user, &HeaderMap::new()).await;
    session_headers(&session.unwrap())
}

fn session_headers(token: &SessionToken) -> HeaderMap {
    let cookie = token.cookie();
    let cookie = cookie.split(';').next().unwrap().parse().unwrap();
    let same_origin = HeaderValue::from_static("same-origin");
    let site = HeaderName::from_static("sec-fetch-site");
    HeaderMap::from_iter([(header::COOKIE, cookie), (site, same_origin)])
}

#[tokio::test]
async fn routes_enforce_the_expected_roles_for_every_credential_type() {
    let folder = tempfile::tempdir().unwrap();
    let features = open_as_leader(folder.path()).await;
    let mut credentials = Vec::new();
    for role in [Admin, Deployer, Invoker, Viewer] {
        let user = role.to_string();
        let token = token(&features, &user, None).await;
        credentials.extend([
            (role, "password", basic(&user, PASSWORD)),
            (role, "token as password", basic(&user, &token)),
            (role, "bearer", authorization(&format!("Bearer {token}"))),
            (role, "session", session(&features, &user).await),
        ]);
    }
    let routes = features.routes().into_iter().map(|route| route.stubbed(REACHED));
    let api = crate::http::router(routes.collect(), &features.access.auth, Router::new());
    let api = TowerToHyperService::new(api);
    let status = async |method: &Method, path: &str, headers: &HeaderMap| {
        let path = path.replace(['{', '}', '*'], "");
        let mut request = Request::new(Body::empty());
        *request.method_mut() = method.clone();
        *request.uri_mut() = path.parse().unwrap();
        *request.headers_mut() = headers.clone();
        api.call(request).await.unwrap().status()
    };
    let golden = fs::read_to_string(GOLDEN).unwrap();
    let listed: Vec<Vec<_>> = golden
        .lines()
        .map(|line| line.split(" | ").map(str::trim).collect())
        .collect();
    let listed: Vec<_> = listed
        .iter()
        .filter(|columns| columns.len() > 1)
        .skip(1)
        .collect();
    assert_eq!(listed.len(), features.routes().len());
    for columns in listed {
        let (method, path, roles) = (columns[0].parse::<Method>().unwrap(), columns[1], columns[3]);
        let name = format!("{method} {path}");
        let anonymous = status(&method, path, &HeaderMap::new()).await;
        if roles == "anyone" {
            assert_eq!(anonymous, REACHED, "{name} is public");
            continue;
        }
        assert_eq!(anonymous, StatusCode::UNAUTHORIZED, "{name}");
        for (role, kind, headers) in &credentials {
            let expected = if roles.split(' ').any(|listed| listed == role.to_string()) {
                REACHED
            } else if name == "GET /system/functions" {
                // Every role gets 200 here, because OpenFaaS clients use this route to test a password.
                StatusCode::OK
            } else {
                StatusCode::FORBIDDEN
            };
            let status = status(&method, path, headers).await;
            assert_eq!(status, expected, "{name} for {role} with {kind}");
        }
    }
}

#[tokio::test]
async fn mismatched_expired_or_cross_origin_credentials_are_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let features = open_as_leader(folder.path()).await;
    let identify = async |method: Method, headers: &HeaderMap| {
        let found = features.access.auth.identify(&method, headers).await;
        found.map(|found| found.user).map_err(|error| error.to_string())
    };
    let viewer = Ok("viewer".to_owned());
    let permanent = token(&features, "viewer", None).await;
    assert_eq!(identify(Method::GET, &basic("viewer", &permanent)).await, viewer);
    assert!(identify(Method::GET, &basic("admin", &permanent)).await.is_err());

    let now = features.bramble.clock.wall();
    let expired = token(&features, "viewer", Some(now)).await;
    for headers in [
        basic("viewer", &expired),
        authorization(&format!("Bearer {expired}")),
    ] {
        let error = identify(Method::GET, &headers).await.unwrap_err();
        assert!(error.contains("has expired"), "{error}");
    }

    let mut session = session(&features, "viewer").await;
    assert_eq!(identify(Method::DELETE, &session).await, viewer);
    session.remove("sec-fetch-site");
    assert_eq!(identify(Method::GET, &session).await, viewer);
    assert!(identify(Method::DELETE, &session).await.is_err());

    // A user without a password cannot sign in with an empty one.
    let pupil = User {
        password_hash: String::new(),
        role: Deployer,
        namespaces: Some([].into()),
    };
    let (name, expect) = ("pupil".to_owned(), Expect::Absent);
    propose(
        &features,
        Action::Access(AccessAction::SaveUser {
            name,
            user: pupil,
            expect,
        }),
    )
    .await;
    assert!(identify(Method::GET, &basic("pupil", "")).await.is_err());
}

/// Returns the route's columns in the golden file.
fn columns(Route { endpoint, .. }: &Route) -> [String; 6] {
    let permission = match endpoint.allow {
        Allow::Public => "public".to_owned(),
        Allow::AnyUser => "signed in".to_owned(),
        Allow::Needs(permission) => permission.to_string(),
        Allow::OrEmpty(permission) => format!("{permission} or empty"),
        Allow::OrSigned(permission, _) => format!("{permission} or signed"),
    };
    let may_use = |role: &Role| endpoint.allow.permission().is_none_or(|needed| role.may(needed));
    let roles = [Admin, Deployer, Invoker, Viewer].into_iter().filter(may_use);
    let roles = match endpoint.allow {
        Allow::Public => "anyone".to_owned(),
        _ => roles.map(|role| role.to_string()).collect::<Vec<_>>().join(" "),
    };
    let without_leader = if endpoint.method.is_safe() || endpoint.works_without_leader {
        "yes"
    } else {
        "no"
    };
    [
        endpoint.method.to_string(),
        endpoint.path.to_owned(),
        permission,
        roles,
        endpoint.max_body.to_string(),
        without_leader.to_owned(),
    ]
}

#[tokio::test]
async fn the_golden_file_lists_every_route_with_its_permission() {
    let folder = tempfile::tempdir().unwrap();
    let features = open(folder.path()).await;
    let mut rows: Vec<_> = features.routes().iter().map(columns).collect();
    rows.sort_by_key(|[method, path, ..]| (path.clone(), method.clone()));
    let heading = [
        "method",
        "path",
        "permission",
        "roles",
        "max body",
        "without leader",
    ]
    .map(str::to_owned);
    let mut table = String::new();
    for [method, path, permission, roles, max_body, without_leader] in [heading].into_iter().chain(rows) {
        writeln!(
            table,
            "{method:6} | {path:61} | {permission:26} | {roles:29} | {max_body:>8} | {without_leader}"
        )
        .unwrap();
    }
    let mut node_routes: Vec<_> = features
        .node_routes()
        .iter()
        .map(|route| format!("{route:?}"))
        .collect();
    node_routes.sort();
    writeln!(table, "\nnode-to-node port\n{}", node_routes.join("\n")).unwrap();
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(GOLDEN, &table).unwrap();
    }
    assert_eq!(
        table,
        fs::read_to_string(GOLDEN).unwrap(),
        "the routes have changed: run this test with UPDATE_GOLDEN=1"
    );
}

#[tokio::test]
async fn writes_need_a_leader_unless_the_route_is_exempt() {
    let folder = tempfile::tempdir().unwrap();
    let paths = LeaderlessPaths::from_routes(&open(folder.path()).await.routes());
    for (method, path, needs) in [
        (Method::GET, "/api/v1/nodes", false),
        (Method::HEAD, "/ui/", false),
        (Method::POST, "/ui/sign-in", false),
        (Method::POST, "/api/v1/recover", false),
        (Method::POST, "/system/functions", true),
        (Method::PUT, "/api/v1/lights", true),
        (Method::DELETE, "/api/v1/backup/settings", true),
        (Method::POST, "/async-function/env", true),
    ] {
        assert_eq!(paths.needs_leader(&method, path), needs, "{method} {path}");
    }
}
