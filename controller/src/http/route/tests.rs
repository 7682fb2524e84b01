//! Walks every route with every role and each kind of credentials, against a list of its own: a new route has to be in it.

use std::{collections::BTreeMap, io, sync::Arc};

use api::{NodeId, SessionId, Timestamp, store::Catalogue};
use axum::{body::Body, routing::MethodFilter};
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
use http::{HeaderMap, HeaderValue, Request, StatusCode, header};
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use raft::{BoxFuture, Peers};
use transport::{Authority, Client, Identity};
use zeroize::Zeroizing;

use super::*;
use crate::{
    ControllerConfig,
    access::auth::{SessionToken, new_token},
    http::routes,
};

/// Who may use which routes.
const WHO: [(&[Role], &[&str]); 4] = [
    (
        &[Admin, Deployer, Invoker, Viewer],
        &[
            "GET /system/info",
            "GET /api/v1/session",
            "PUT /api/v1/session/password",
            "GET /api/v1/sessions",
            "DELETE /api/v1/sessions/{id}",
            "GET /api/v1/tokens",
            "POST /api/v1/tokens",
            "DELETE /api/v1/tokens/{id}",
        ],
    ),
    (
        &[Admin, Deployer, Viewer],
        &[
            "GET /system/functions",
            "GET /system/function/{name}",
            "GET /system/namespaces",
            "GET /system/namespaces/{name}",
            "GET /system/namespace/{name}",
            "GET /api/v1/namespaces",
            "GET /api/v1/namespaces/{name}",
            "GET /system/secrets",
            "GET /system/logs",
            "GET /api/v1/nodes",
            "GET /api/v1/nodes/{name}",
            "GET /api/v1/nodes/{name}/history",
            "GET /api/v1/meetings",
            "GET /api/v1/lights",
            "GET /api/v1/waiting",
            "GET /api/v1/controllers",
            "GET /api/v1/metrics/targets",
            "GET /api/v1/gateway",
            "GET /api/v1/name",
            "GET /api/v1/time-zone",
            "GET /api/v1/https",
            "GET /api/v1/updates",
            "GET /api/v1/functions",
            "GET /api/v1/functions/{namespace}/{name}",
            "GET /api/v1/functions/{namespace}/{name}/history",
            "GET /api/v1/functions/{namespace}/{name}/source",
            "GET /api/v1/functions/{namespace}/{name}/source/{version}",
            "GET /api/v1/functions/{namespace}/{name}/source/{version}/changes",
            "GET /api/v1/functions/{namespace}/{name}/kv",
            "GET /api/v1/functions/{namespace}/{name}/kv/{*key}",
            "GET /api/v1/secrets",
            "GET /api/v1/sleep",
            "GET /api/v1/activity",
            "GET /api/v1/events",
            "GET /api/v1/show",
            "GET /api/v1/images",
            "GET /api/v1/calls",
            "GET /api/v1/calls/{number}",
        ],
    ),
    (
        &[Admin, Deployer],
        &[
            "POST /system/functions",
            "PUT /system/functions",
            "DELETE /system/functions",
            "POST /system/scale-function/{name}",
            "POST /system/alert",
            "POST /api/v1/fit",
            "POST /api/v1/stack",
            "POST /system/secrets",
            "PUT /system/secrets",
            "DELETE /system/secrets",
            "PUT /api/v1/functions/{namespace}/{name}/source",
            "DELETE /api/v1/functions/{namespace}/{name}/kv",
            "DELETE /api/v1/functions/{namespace}/{name}/kv/{*key}",
            "PUT /api/v1/sleep",
            "POST /api/v1/images",
            "DELETE /api/v1/images",
            "POST /build",
            "DELETE /api/v1/calls",
            "DELETE /api/v1/calls/{number}",
            "POST /api/v1/calls/{number}/retry",
            "DELETE /async-function/{*path}",
        ],
    ),
    (
        &[Admin],
        &[
            "DELETE /api/v1/nodes/{name}",
            "PUT /api/v1/nodes/{name}/name",
            "POST /api/v1/nodes/{name}/replace",
            "POST /api/v1/nodes/{name}/cordon",
            "POST /api/v1/nodes/{name}/uncordon",
            "POST /api/v1/nodes/{name}/drain",
            "POST /api/v1/nodes/{name}/power",
            "POST /api/v1/power",
            "PUT /api/v1/nodes/{name}/controller",
            "PUT /api/v1/nodes/{name}/devices",
            "POST /api/v1/nodes/{name}/identify",
            "POST /api/v1/dissolve",
            "POST /api/v1/recover",
            "PUT /api/v1/lights",
            "POST /api/v1/waiting/admit",
            "POST /api/v1/waiting/{id}/admit",
            "POST /api/v1/waiting/{id}/replace",
            "POST /api/v1/waiting/{id}/refuse",
            "POST /api/v1/waiting/{id}/identify",
            "PUT /api/v1/controllers",
            "PUT /api/v1/gateway",
            "PUT /api/v1/name",
            "PUT /api/v1/time-zone",
            "GET /api/v1/mqtt",
            "PUT /api/v1/https",
            "PUT /api/v1/https/certificate",
            "DELETE /api/v1/https/certificate",
            "POST /api/v1/backup",
            "POST /api/v1/restore",
            "GET /api/v1/backup/settings",
            "PUT /api/v1/backup/settings",
            "POST /api/v1/updates",
            "DELETE /api/v1/updates",
            "PUT /api/v1/updates/address",
            "POST /api/v1/updates/fetch",
            "POST /api/v1/updates/stick",
            "POST /system/namespaces",
            "POST /system/namespaces/{name}",
            "PUT /system/namespaces/{name}",
            "DELETE /system/namespaces/{name}",
            "POST /system/namespace/",
            "POST /system/namespace/{name}",
            "PUT /system/namespace/{name}",
            "DELETE /system/namespace/{name}",
            "PUT /api/v1/namespaces/{name}",
            "GET /api/v1/show-link",
            "POST /api/v1/show-link",
            "DELETE /api/v1/show-link",
            "PUT /api/v1/plugs",
            "GET /api/v1/lessons",
            "POST /api/v1/lessons",
            "GET /api/v1/lessons/{code}",
            "DELETE /api/v1/lessons/{code}",
            "PUT /api/v1/lessons/{code}/pause",
            "POST /api/v1/lessons/{code}/copy",
            "GET /api/v1/lessons/{code}/export",
            "GET /api/v1/users",
            "POST /api/v1/users",
            "PUT /api/v1/users/{name}",
            "DELETE /api/v1/users/{name}",
        ],
    ),
];

/// Routes for everybody, also without signing in.
const PUBLIC: [&str; 17] = [
    "GET /api/v1/https/authority",
    "GET /api/v1/show/{code}",
    "GET /api/v1/leader",
    "POST /api/v1/first-visit",
    "GET /publickey",
    "POST /async-function/{*path}",
    "GET /store.json",
    "GET /store/icons/{file}",
    "GET /templates.json",
    "GET /templates/bramble.git/info/refs",
    "POST /templates/bramble.git/git-upload-pack",
    "GET /healthz",
    "GET /openapi.json",
    "POST /api/v1/join",
    "GET /join",
    "GET /",
    "GET /ui",
];

/// What every handler answers here.
const REACHED: StatusCode = StatusCode::IM_A_TEAPOT;

const PASSWORD: &str = "correct horse";

struct Nobody;

impl Peers for Nobody {
    fn call<'a>(&'a self, _: NodeId, _: &'static str, _: Bytes) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async { Err(io::ErrorKind::HostUnreachable.into()) })
    }
}

/// The node of a controller.
fn identity() -> Arc<Identity> {
    let authority = Authority::create().unwrap();
    Arc::new(Identity::issued_by(&authority).unwrap())
}

/// The controller with these files, which does not stand for election yet.
async fn open(folder: &std::path::Path, identity: &Arc<Identity>) -> Controller {
    let config = ControllerConfig {
        id: identity.id(),
        dir: folder.join("raft"),
        founding: None,
        admin_password: None,
        bulk: Client::bulk(Arc::clone(identity)),
        queue_dir: folder.join("queue"),
        gateway: Gateway::new(GatewayConfig::default(), Client::new(Arc::clone(identity))),
        vault_key: Zeroizing::new([0; 32]),
        catalogue: Catalogue::default(),
    };
    Controller::open(config, Arc::new(Nobody)).await.unwrap()
}

/// A controller that leads alone, with a user of each role.
async fn controller(folder: &std::path::Path) -> Controller {
    controller_on(folder, &identity()).await
}

/// The same for this node.
async fn controller_on(folder: &std::path::Path, identity: &Arc<Identity>) -> Controller {
    let controller = open(folder, identity).await;
    controller.raft.initialize([identity.id()]).await.unwrap();
    let mut leadership = controller.leadership();
    leadership.wait_for(|leadership| leadership.is_me).await.unwrap();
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
            &controller,
            Action::Access(AccessAction::SaveUser { name, user, expect }),
        )
        .await;
    }
    controller
}

async fn propose(controller: &Controller, action: Action) {
    let proposed = controller.raft.propose(controller.command(action)).await;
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

/// A new token of `user`.
async fn token(controller: &Controller, user: &str, expires: Option<Timestamp>) -> String {
    let text = new_token();
    let token = Token {
        user: user.to_owned(),
        name: "test".to_owned(),
        created: controller.clock.wall(),
        expires,
    };
    let id = SessionId::from_token(&text);
    propose(controller, Action::Access(AccessAction::PutToken { id, token })).await;
    text
}

/// The headers of a new session of `user`, as the portal's own pages send them.
async fn session(controller: &Controller, user: &str) -> HeaderMap {
    let session = controller.auth.open_session(user, &HeaderMap::new()).await;
    in_session(&session.unwrap())
}

fn in_session(token: &SessionToken) -> HeaderMap {
    let cookie = token.cookie();
    let cookie = cookie.split(';').next().unwrap().parse().unwrap();
    let same_origin = HeaderValue::from_static("same-origin");
    let site = http::HeaderName::from_static("sec-fetch-site");
    HeaderMap::from_iter([(header::COOKIE, cookie), (site, same_origin)])
}

/// The name of a route here: its method and path.
fn name(route: &Route) -> String {
    format!("{} {}", route.method, route.path)
}

#[test]
fn every_route_is_in_the_list_and_every_entry_of_the_list_is_a_route() {
    let listed = WHO.iter().flat_map(|(_, routes)| *routes).chain(&PUBLIC);
    let mut listed: Vec<String> = listed.map(|name| (*name).to_owned()).collect();
    let mut there: Vec<String> = routes().iter().map(name).collect();
    listed.sort();
    there.sort();
    assert_eq!(there, listed, "say here who may use a new route");
}

#[tokio::test]
async fn every_route_lets_in_whom_the_list_names_with_each_kind_of_credentials_and_nobody_else() {
    let folder = tempfile::tempdir().unwrap();
    let controller = controller(folder.path()).await;
    let mut credentials = Vec::new();
    for role in [Admin, Deployer, Invoker, Viewer] {
        let user = role.to_string();
        let token = token(&controller, &user, None).await;
        credentials.extend([
            (role, "password", basic(&user, PASSWORD)),
            (role, "token as password", basic(&user, &token)),
            (role, "bearer", authorization(&format!("Bearer {token}"))),
            (role, "session", session(&controller, &user).await),
        ]);
    }
    let roles: BTreeMap<&str, &[Role]> = WHO
        .iter()
        .flat_map(|(roles, routes)| routes.iter().map(|route| (*route, *roles)))
        .collect();
    let routes: Vec<Route> = routes()
        .into_iter()
        .map(|route| Route {
            // None does anything.
            handler: Box::new(routing::on(
                MethodFilter::try_from(route.method.clone()).unwrap(),
                || async { REACHED },
            )),
            ..route
        })
        .collect();
    let walked: Vec<_> = routes
        .iter()
        .map(|route| (route.method.clone(), route.path))
        .collect();
    let api = router(routes, &controller).with_state(controller.clone());
    let api = TowerToHyperService::new(api);
    let status = async |method: &Method, path: &str, headers: &HeaderMap| {
        let path = path.replace(['{', '}', '*'], "");
        let mut request = Request::new(Body::empty());
        *request.method_mut() = method.clone();
        *request.uri_mut() = path.parse().unwrap();
        *request.headers_mut() = headers.clone();
        api.call(request).await.unwrap().status()
    };
    for (method, path) in walked {
        let name = format!("{method} {path}");
        let nobody = status(&method, path, &HeaderMap::new()).await;
        let Some(roles) = roles.get(name.as_str()) else {
            assert_eq!(nobody, REACHED, "{name} is public");
            continue;
        };
        assert_eq!(nobody, StatusCode::UNAUTHORIZED, "{name}");
        for (role, kind, headers) in &credentials {
            let expected = match roles.contains(role) {
                true => REACHED,
                // Clients test a password with it.
                false if name == "GET /system/functions" => StatusCode::OK,
                false => StatusCode::FORBIDDEN,
            };
            let status = status(&method, path, headers).await;
            assert_eq!(status, expected, "{name} for {role} with {kind}");
        }
    }
}

#[tokio::test]
async fn credentials_count_for_their_user_until_their_end_and_from_the_portals_own_pages() {
    let folder = tempfile::tempdir().unwrap();
    let controller = controller(folder.path()).await;
    let identify = async |method: Method, headers: &HeaderMap| {
        let found = controller.auth.identify(&method, headers).await;
        found.map(|found| found.user).map_err(|error| error.to_string())
    };
    let viewer = Ok("viewer".to_owned());
    let long = token(&controller, "viewer", None).await;
    assert_eq!(identify(Method::GET, &basic("viewer", &long)).await, viewer);
    assert!(identify(Method::GET, &basic("admin", &long)).await.is_err());

    let now = controller.clock.wall();
    let ended = token(&controller, "viewer", Some(now)).await;
    for headers in [basic("viewer", &ended), authorization(&format!("Bearer {ended}"))] {
        let refused = identify(Method::GET, &headers).await.unwrap_err();
        assert!(refused.contains("has ended"), "{refused}");
    }

    let mut session = session(&controller, "viewer").await;
    assert_eq!(identify(Method::DELETE, &session).await, viewer);
    session.remove("sec-fetch-site");
    assert_eq!(identify(Method::GET, &session).await, viewer);
    assert!(identify(Method::DELETE, &session).await.is_err());

    // A user without a password signs in otherwise.
    let pupil = User {
        password_hash: String::new(),
        role: Deployer,
        namespaces: Some([].into()),
    };
    let (name, expect) = ("pupil".to_owned(), Expect::Absent);
    propose(
        &controller,
        Action::Access(AccessAction::SaveUser {
            name,
            user: pupil,
            expect,
        }),
    )
    .await;
    assert!(identify(Method::GET, &basic("pupil", "")).await.is_err());
}
