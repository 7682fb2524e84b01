//! The management API over HTTP: one file per audience.
//!
//! [`openfaas`] serves OpenFaaS clients, [`v1`] serves what OpenFaaS has no place for, live as [`events`], and
//! [`nodes`] changes the membership, [`namespaces`] quotas, [`mod@source`] functions' source code, [`mod@sleep`] when functions
//! sleep, and [`mod@gateway`] how gateways work; [`users`], [`sessions`] and [`tokens`] are about who signs in; [`store`] and
//! [`templates`] are public. [`mod@guard`] checks permissions, [`error`] alone chooses status codes of errors. The table of routes and
//! permissions is here, made of [`route`]; [`openapi`] describes them. [`mod@standstill`] is what remains of all that while nobody can lead.
//!
//! Not here: invocations (the gateway), the portal's pages (`web`).

mod common_headers;
mod error;
mod events;
mod fit;
mod gateway;
mod guard;
mod namespaces;
mod nodes;
mod openapi;
mod openfaas;
mod power;
mod route;
mod sessions;
mod sleep;
mod source;
mod standstill;
mod store;
mod templates;
mod tokens;
mod users;
mod v1;

use axum::{
    Router,
    middleware::from_fn_with_state,
    response::{IntoResponse, Redirect},
};
use cluster::access::permissions::Permission;
use http::StatusCode;

pub(crate) use error::{ApiError, V1Error};
pub(crate) use nodes::read;
pub(crate) use openfaas::logs::MAX_LOG_STREAMS;

use crate::{
    Controller, backup, builds, https, images, kv, lessons, metrics, queue, recovery, settings, updates,
};
use route::{
    Access::{OrEmpty, OrSigned, Public, SignedIn},
    Route, delete, get, post, put,
};

/// Every route of the management API, with who may use it.
#[rustfmt::skip] // One line each.
pub(crate) fn routes() -> Vec<Route> {
    use Permission::{ChangeFunctions, ChangeNamespaces, ChangeNodes, ChangeUsers, Teach, ViewFunctions, ViewInfo, ViewNodes};

    vec![
        // Clients test a password with this one, also an invoker's.
        get("/system/functions", OrEmpty(ViewFunctions), openfaas::functions::list),
        post("/system/functions", ChangeFunctions, openfaas::functions::create),
        put("/system/functions", ChangeFunctions, openfaas::functions::update),
        delete("/system/functions", ChangeFunctions, openfaas::functions::remove),
        get("/system/function/{name}", ViewFunctions, openfaas::functions::status),
        post("/system/scale-function/{name}", ChangeFunctions, openfaas::scale::scale),
        post("/system/alert", ChangeFunctions, openfaas::alert::alert),
        get("/system/namespaces", ViewFunctions, openfaas::namespaces::list),
        post("/system/namespaces", ChangeNamespaces, openfaas::namespaces::create),
        get("/system/namespaces/{name}", ViewFunctions, openfaas::namespaces::show),
        post("/system/namespaces/{name}", ChangeNamespaces, openfaas::namespaces::create_named),
        put("/system/namespaces/{name}", ChangeNamespaces, openfaas::namespaces::update),
        delete("/system/namespaces/{name}", ChangeNamespaces, openfaas::namespaces::remove),
        // As official clients write it.
        post("/system/namespace/", ChangeNamespaces, openfaas::namespaces::create),
        get("/system/namespace/{name}", ViewFunctions, openfaas::namespaces::show),
        post("/system/namespace/{name}", ChangeNamespaces, openfaas::namespaces::create_named),
        put("/system/namespace/{name}", ChangeNamespaces, openfaas::namespaces::update),
        delete("/system/namespace/{name}", ChangeNamespaces, openfaas::namespaces::remove),
        get("/system/secrets", ViewFunctions, openfaas::secrets::list).max_body(openfaas::secrets::MAX_BODY_BYTES),
        post("/system/secrets", ChangeFunctions, openfaas::secrets::create).max_body(openfaas::secrets::MAX_BODY_BYTES),
        put("/system/secrets", ChangeFunctions, openfaas::secrets::update).max_body(openfaas::secrets::MAX_BODY_BYTES),
        delete("/system/secrets", ChangeFunctions, openfaas::secrets::remove).max_body(openfaas::secrets::MAX_BODY_BYTES),
        get("/system/logs", ViewFunctions, openfaas::logs::logs),
        get("/system/info", ViewInfo, openfaas::info::info),

        get("/api/v1/nodes", ViewNodes, v1::nodes),
        get("/api/v1/nodes/{name}", ViewNodes, v1::node),
        delete("/api/v1/nodes/{name}", ChangeNodes, nodes::remove),
        get("/api/v1/nodes/{name}/history", ViewNodes, v1::node_history),
        put("/api/v1/nodes/{name}/name", ChangeNodes, nodes::rename),
        post("/api/v1/nodes/{name}/replace", ChangeNodes, nodes::replace),
        post("/api/v1/nodes/{name}/cordon", ChangeNodes, nodes::cordon),
        post("/api/v1/nodes/{name}/uncordon", ChangeNodes, nodes::uncordon),
        post("/api/v1/nodes/{name}/drain", ChangeNodes, power::drain),
        post("/api/v1/nodes/{name}/power", ChangeNodes, power::one),
        post("/api/v1/power", ChangeNodes, power::all),
        put("/api/v1/nodes/{name}/controller", ChangeNodes, nodes::set_controller_preference),
        put("/api/v1/nodes/{name}/devices", ChangeNodes, nodes::allow_devices),
        post("/api/v1/nodes/{name}/identify", ChangeNodes, nodes::identify),
        get("/api/v1/meetings", ViewNodes, nodes::meetings),
        post("/api/v1/dissolve", ChangeNodes, nodes::dissolve),
        post(recovery::RECOVER_PATH, ChangeNodes, recovery::recover),
        get("/api/v1/lights", ViewNodes, nodes::lights),
        put("/api/v1/lights", ChangeNodes, nodes::set_lights),
        get("/api/v1/waiting", ViewNodes, nodes::waiting),
        post("/api/v1/waiting/admit", ChangeNodes, nodes::admit_all),
        post("/api/v1/waiting/{id}/admit", ChangeNodes, nodes::admit),
        post("/api/v1/waiting/{id}/replace", ChangeNodes, nodes::admit_in_place),
        post("/api/v1/waiting/{id}/refuse", ChangeNodes, nodes::refuse),
        post("/api/v1/waiting/{id}/identify", ChangeNodes, nodes::identify_waiting),
        get("/api/v1/controllers", ViewNodes, nodes::controllers),
        put("/api/v1/controllers", ChangeNodes, nodes::set_controller_count),
        get("/api/v1/gateway", ViewNodes, gateway::show),
        put("/api/v1/gateway", ChangeNodes, gateway::change),
        get("/api/v1/name", ViewNodes, settings::name),
        put("/api/v1/name", ChangeNodes, settings::set_name),
        get("/api/v1/time-zone", ViewNodes, settings::time_zone),
        put("/api/v1/time-zone", ChangeNodes, settings::set_time_zone),
        get("/api/v1/mqtt", ChangeNodes, queue::show_mqtt),
        get("/api/v1/https", ViewNodes, https::show),
        put("/api/v1/https", ChangeNodes, https::change),
        // Devices fetch it before anybody signs in; every handshake shows it anyway.
        get("/api/v1/https/authority", Public, https::authority),
        put("/api/v1/https/certificate", ChangeNodes, https::give),
        delete("/api/v1/https/certificate", ChangeNodes, https::remove),
        get("/api/v1/updates", ViewNodes, updates::http::show),
        post("/api/v1/updates", ChangeNodes, updates::http::start),
        delete("/api/v1/updates", ChangeNodes, updates::http::stop),
        put("/api/v1/updates/address", ChangeNodes, updates::http::set_address),
        post("/api/v1/updates/fetch", ChangeNodes, updates::http::fetch),
        post("/api/v1/updates/stick", ChangeNodes, updates::http::from_stick),
        get("/api/v1/leader", Public, v1::leader),
        get("/api/v1/metrics/targets", ViewNodes, metrics::targets),
        post("/api/v1/backup", ChangeNodes, backup::http::make),
        post("/api/v1/restore", ChangeNodes, backup::http::restore),
        get("/api/v1/backup/settings", ChangeNodes, backup::http::settings),
        put("/api/v1/backup/settings", ChangeNodes, backup::http::change_settings),

        post("/api/v1/first-visit", Public, nodes::first_visit),
        get("/api/v1/session", SignedIn, v1::session),
        put("/api/v1/session/password", SignedIn, users::change_own_password),
        get("/api/v1/sessions", SignedIn, sessions::list),
        delete("/api/v1/sessions/{id}", SignedIn, sessions::end),
        get("/api/v1/tokens", SignedIn, tokens::list),
        post("/api/v1/tokens", SignedIn, tokens::create),
        delete("/api/v1/tokens/{id}", SignedIn, tokens::remove),
        get("/api/v1/users", ChangeUsers, users::list),
        post("/api/v1/users", ChangeUsers, users::create),
        put("/api/v1/users/{name}", ChangeUsers, users::change),
        delete("/api/v1/users/{name}", ChangeUsers, users::remove),

        get("/api/v1/functions", ViewFunctions, v1::functions),
        get("/api/v1/functions/{namespace}/{name}", ViewFunctions, v1::function),
        get("/api/v1/functions/{namespace}/{name}/history", ViewFunctions, v1::function_history),
        get("/api/v1/functions/{namespace}/{name}/source", ViewFunctions, source::show),
        put("/api/v1/functions/{namespace}/{name}/source", ChangeFunctions, source::save),
        get("/api/v1/functions/{namespace}/{name}/source/{version}", ViewFunctions, source::version),
        get("/api/v1/functions/{namespace}/{name}/source/{version}/changes", ViewFunctions, source::changes),
        get("/api/v1/functions/{namespace}/{name}/kv", ViewFunctions, kv::http::list),
        delete("/api/v1/functions/{namespace}/{name}/kv", ChangeFunctions, kv::http::clear),
        get("/api/v1/functions/{namespace}/{name}/kv/{*key}", ViewFunctions, kv::http::show),
        delete("/api/v1/functions/{namespace}/{name}/kv/{*key}", ChangeFunctions, kv::http::delete),
        post("/api/v1/fit", ChangeFunctions, fit::fit),
        post("/api/v1/stack", ChangeFunctions, fit::stack).max_body(fit::MAX_STACK_BYTES),
        get("/api/v1/secrets", ViewFunctions, openfaas::secrets::in_use),
        get("/api/v1/sleep", ViewFunctions, sleep::show),
        put("/api/v1/sleep", ChangeFunctions, sleep::change),
        // These show functions too: every role that may see nodes may see functions.
        get("/api/v1/activity", ViewNodes, v1::activity),
        get("/api/v1/events", ViewNodes, events::events),
        get("/api/v1/show", ViewNodes, events::show),
        get("/api/v1/show/{code}", Public, events::show_to_guest),
        get("/api/v1/show-link", Teach, crate::show::link::show),
        post("/api/v1/show-link", Teach, crate::show::link::make),
        delete("/api/v1/show-link", Teach, crate::show::link::withdraw),
        put("/api/v1/plugs", ChangeNodes, crate::show::plugs::set),

        get("/api/v1/namespaces", ViewFunctions, namespaces::list),
        get("/api/v1/namespaces/{name}", ViewFunctions, namespaces::show),
        put("/api/v1/namespaces/{name}", ChangeNamespaces, namespaces::change),

        get("/api/v1/images", ViewFunctions, images::http::list),
        post("/api/v1/images", ChangeFunctions, images::http::push),
        delete("/api/v1/images", ChangeFunctions, images::http::remove),
        post("/build", OrSigned(ChangeFunctions), builds::http::post),
        get("/publickey", Public, builds::http::public_key),

        get("/api/v1/calls", ViewFunctions, queue::calls::list),
        delete("/api/v1/calls", ChangeFunctions, queue::calls::delete_many),
        get("/api/v1/calls/{number}", ViewFunctions, queue::calls::show),
        delete("/api/v1/calls/{number}", ChangeFunctions, queue::calls::delete),
        post("/api/v1/calls/{number}/retry", ChangeFunctions, queue::calls::retry),
        // Whoever may invoke a function may do so later.
        post("/async-function/{*path}", Public, queue::http::enqueue).max_body(queue::http::MAX_BODY_BYTES),
        delete("/async-function/{*path}", ChangeFunctions, queue::http::cancel),

        get("/api/v1/lessons", Teach, lessons::http::list),
        post("/api/v1/lessons", Teach, lessons::http::start),
        get("/api/v1/lessons/{code}", Teach, lessons::http::show),
        delete("/api/v1/lessons/{code}", Teach, lessons::http::end),
        put("/api/v1/lessons/{code}/pause", Teach, lessons::http::pause),
        post("/api/v1/lessons/{code}/copy", Teach, lessons::http::copy),
        get("/api/v1/lessons/{code}/export", Teach, lessons::http::export),
        post("/api/v1/join", Public, lessons::join::join),
        get("/join", Public, lessons::join::page),

        get("/openapi.json", Public, openapi::document),
        get("/store.json", Public, store::store),
        get("/store/icons/{file}", Public, store::icon),
        get("/templates.json", Public, templates::list),
        get("/templates/bramble.git/info/refs", Public, templates::refs),
        post("/templates/bramble.git/git-upload-pack", Public, templates::fetch),
        get("/healthz", Public, || async { "OK" }),
        get("/", Public, || async { Redirect::temporary("/ui/") }),
        get("/ui", Public, || async { Redirect::temporary("/ui/") }),
    ]
}

/// The management API, with `portal` for the paths below `/ui/`.
pub(crate) fn router(controller: Controller, portal: Router) -> Router {
    let tell = from_fn_with_state(controller.sync_server.clone(), standstill::tell);
    route::router(routes(), &controller)
        .with_state(controller)
        .merge(portal)
        .fallback(|| async { (StatusCode::NOT_FOUND, "there is nothing here\n").into_response() })
        .layer(tell)
        .layer(axum::middleware::map_response(common_headers::add))
}
