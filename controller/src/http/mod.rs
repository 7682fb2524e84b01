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
pub(crate) mod error;
mod guard;
mod openapi;
mod route;

use axum::{
    Router,
    middleware::from_fn_with_state,
    response::{IntoResponse, Redirect},
};
use cluster::access::permissions::Permission;
use http::StatusCode;

pub(crate) use crate::functions::openfaas::logs::MAX_LOG_STREAMS;
pub(crate) use crate::nodes::http::read;
pub(crate) use error::{ApiError, V1Error};

use crate::{
    Controller, backup,
    functions::{builds, images},
    kv, lessons,
    nodes::recovery,
    queue,
    settings::{self, https},
    updates,
    views::{metrics, show},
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
        get("/system/functions", OrEmpty(ViewFunctions), crate::functions::openfaas::functions::list),
        post("/system/functions", ChangeFunctions, crate::functions::openfaas::functions::create),
        put("/system/functions", ChangeFunctions, crate::functions::openfaas::functions::update),
        delete("/system/functions", ChangeFunctions, crate::functions::openfaas::functions::remove),
        get("/system/function/{name}", ViewFunctions, crate::functions::openfaas::functions::status),
        post("/system/scale-function/{name}", ChangeFunctions, crate::placement::scale::scale),
        post("/system/alert", ChangeFunctions, crate::placement::alert::alert),
        get("/system/namespaces", ViewFunctions, crate::access::namespaces::openfaas::list),
        post("/system/namespaces", ChangeNamespaces, crate::access::namespaces::openfaas::create),
        get("/system/namespaces/{name}", ViewFunctions, crate::access::namespaces::openfaas::show),
        post("/system/namespaces/{name}", ChangeNamespaces, crate::access::namespaces::openfaas::create_named),
        put("/system/namespaces/{name}", ChangeNamespaces, crate::access::namespaces::openfaas::update),
        delete("/system/namespaces/{name}", ChangeNamespaces, crate::access::namespaces::openfaas::remove),
        // As official clients write it.
        post("/system/namespace/", ChangeNamespaces, crate::access::namespaces::openfaas::create),
        get("/system/namespace/{name}", ViewFunctions, crate::access::namespaces::openfaas::show),
        post("/system/namespace/{name}", ChangeNamespaces, crate::access::namespaces::openfaas::create_named),
        put("/system/namespace/{name}", ChangeNamespaces, crate::access::namespaces::openfaas::update),
        delete("/system/namespace/{name}", ChangeNamespaces, crate::access::namespaces::openfaas::remove),
        get("/system/secrets", ViewFunctions, crate::functions::openfaas::secrets::list).max_body(crate::functions::openfaas::secrets::MAX_BODY_BYTES),
        post("/system/secrets", ChangeFunctions, crate::functions::openfaas::secrets::create).max_body(crate::functions::openfaas::secrets::MAX_BODY_BYTES),
        put("/system/secrets", ChangeFunctions, crate::functions::openfaas::secrets::update).max_body(crate::functions::openfaas::secrets::MAX_BODY_BYTES),
        delete("/system/secrets", ChangeFunctions, crate::functions::openfaas::secrets::remove).max_body(crate::functions::openfaas::secrets::MAX_BODY_BYTES),
        get("/system/logs", ViewFunctions, crate::functions::openfaas::logs::logs),
        get("/system/info", ViewInfo, crate::functions::openfaas::info::info),

        get("/api/v1/nodes", ViewNodes, crate::views::v1::nodes),
        get("/api/v1/nodes/{name}", ViewNodes, crate::views::v1::node),
        delete("/api/v1/nodes/{name}", ChangeNodes, crate::nodes::http::remove),
        get("/api/v1/nodes/{name}/history", ViewNodes, crate::views::v1::node_history),
        put("/api/v1/nodes/{name}/name", ChangeNodes, crate::nodes::http::rename),
        post("/api/v1/nodes/{name}/replace", ChangeNodes, crate::nodes::http::replace),
        post("/api/v1/nodes/{name}/cordon", ChangeNodes, crate::nodes::http::cordon),
        post("/api/v1/nodes/{name}/uncordon", ChangeNodes, crate::nodes::http::uncordon),
        post("/api/v1/nodes/{name}/drain", ChangeNodes, crate::nodes::power::drain),
        post("/api/v1/nodes/{name}/power", ChangeNodes, crate::nodes::power::one),
        post("/api/v1/power", ChangeNodes, crate::nodes::power::all),
        put("/api/v1/nodes/{name}/controller", ChangeNodes, crate::nodes::http::set_controller_preference),
        put("/api/v1/nodes/{name}/devices", ChangeNodes, crate::nodes::http::allow_devices),
        post("/api/v1/nodes/{name}/identify", ChangeNodes, crate::nodes::http::identify),
        get("/api/v1/meetings", ViewNodes, crate::nodes::http::meetings),
        post("/api/v1/dissolve", ChangeNodes, crate::nodes::http::dissolve),
        post(recovery::RECOVER_PATH, ChangeNodes, recovery::recover),
        get("/api/v1/lights", ViewNodes, crate::nodes::http::lights),
        put("/api/v1/lights", ChangeNodes, crate::nodes::http::set_lights),
        get("/api/v1/waiting", ViewNodes, crate::nodes::http::waiting),
        post("/api/v1/waiting/admit", ChangeNodes, crate::nodes::http::admit_all),
        post("/api/v1/waiting/{id}/admit", ChangeNodes, crate::nodes::http::admit),
        post("/api/v1/waiting/{id}/replace", ChangeNodes, crate::nodes::http::admit_in_place),
        post("/api/v1/waiting/{id}/refuse", ChangeNodes, crate::nodes::http::refuse),
        post("/api/v1/waiting/{id}/identify", ChangeNodes, crate::nodes::http::identify_waiting),
        get("/api/v1/controllers", ViewNodes, crate::nodes::http::controllers),
        put("/api/v1/controllers", ChangeNodes, crate::nodes::http::set_controller_count),
        get("/api/v1/gateway", ViewNodes, settings::gateway::show),
        put("/api/v1/gateway", ChangeNodes, settings::gateway::change),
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
        get("/api/v1/leader", Public, crate::views::v1::leader),
        get("/api/v1/metrics/targets", ViewNodes, metrics::targets),
        post("/api/v1/backup", ChangeNodes, backup::http::make),
        post("/api/v1/restore", ChangeNodes, backup::http::restore),
        get("/api/v1/backup/settings", ChangeNodes, backup::http::settings),
        put("/api/v1/backup/settings", ChangeNodes, backup::http::change_settings),

        post("/api/v1/first-visit", Public, crate::nodes::http::first_visit),
        get("/api/v1/session", SignedIn, crate::views::v1::session),
        put("/api/v1/session/password", SignedIn, crate::access::users::change_own_password),
        get("/api/v1/sessions", SignedIn, crate::access::sessions::list),
        delete("/api/v1/sessions/{id}", SignedIn, crate::access::sessions::end),
        get("/api/v1/tokens", SignedIn, crate::access::tokens::list),
        post("/api/v1/tokens", SignedIn, crate::access::tokens::create),
        delete("/api/v1/tokens/{id}", SignedIn, crate::access::tokens::remove),
        get("/api/v1/users", ChangeUsers, crate::access::users::list),
        post("/api/v1/users", ChangeUsers, crate::access::users::create),
        put("/api/v1/users/{name}", ChangeUsers, crate::access::users::change),
        delete("/api/v1/users/{name}", ChangeUsers, crate::access::users::remove),

        get("/api/v1/functions", ViewFunctions, crate::views::v1::functions),
        get("/api/v1/functions/{namespace}/{name}", ViewFunctions, crate::views::v1::function),
        get("/api/v1/functions/{namespace}/{name}/history", ViewFunctions, crate::views::v1::function_history),
        get("/api/v1/functions/{namespace}/{name}/source", ViewFunctions, crate::functions::source::http::show),
        put("/api/v1/functions/{namespace}/{name}/source", ChangeFunctions, crate::functions::source::http::save),
        get("/api/v1/functions/{namespace}/{name}/source/{version}", ViewFunctions, crate::functions::source::http::version),
        get("/api/v1/functions/{namespace}/{name}/source/{version}/changes", ViewFunctions, crate::functions::source::http::changes),
        get("/api/v1/functions/{namespace}/{name}/kv", ViewFunctions, kv::http::list),
        delete("/api/v1/functions/{namespace}/{name}/kv", ChangeFunctions, kv::http::clear),
        get("/api/v1/functions/{namespace}/{name}/kv/{*key}", ViewFunctions, kv::http::show),
        delete("/api/v1/functions/{namespace}/{name}/kv/{*key}", ChangeFunctions, kv::http::delete),
        post("/api/v1/fit", ChangeFunctions, crate::placement::fit::fit),
        post("/api/v1/stack", ChangeFunctions, crate::placement::fit::stack).max_body(crate::placement::fit::MAX_STACK_BYTES),
        get("/api/v1/secrets", ViewFunctions, crate::functions::openfaas::secrets::in_use),
        get("/api/v1/sleep", ViewFunctions, crate::placement::sleep::show),
        put("/api/v1/sleep", ChangeFunctions, crate::placement::sleep::change),
        // These show functions too: every role that may see nodes may see functions.
        get("/api/v1/activity", ViewNodes, crate::views::v1::activity),
        get("/api/v1/events", ViewNodes, crate::views::events::events),
        get("/api/v1/show", ViewNodes, crate::views::events::show),
        get("/api/v1/show/{code}", Public, crate::views::events::show_to_guest),
        get("/api/v1/show-link", Teach, show::link::show),
        post("/api/v1/show-link", Teach, show::link::make),
        delete("/api/v1/show-link", Teach, show::link::withdraw),
        put("/api/v1/plugs", ChangeNodes, show::plugs::set),

        get("/api/v1/namespaces", ViewFunctions, crate::access::namespaces::list),
        get("/api/v1/namespaces/{name}", ViewFunctions, crate::access::namespaces::show),
        put("/api/v1/namespaces/{name}", ChangeNamespaces, crate::access::namespaces::change),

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
        get("/store.json", Public, crate::functions::store::store),
        get("/store/icons/{file}", Public, crate::functions::store::icon),
        get("/templates.json", Public, crate::functions::templates::list),
        get("/templates/bramble.git/info/refs", Public, crate::functions::templates::refs),
        post("/templates/bramble.git/git-upload-pack", Public, crate::functions::templates::fetch),
        get("/healthz", Public, || async { "OK" }),
        get("/", Public, || async { Redirect::temporary("/ui/") }),
        get("/ui", Public, || async { Redirect::temporary("/ui/") }),
    ]
}

/// The management API, with `portal` for the paths below `/ui/`.
pub(crate) fn router(controller: Controller, portal: Router) -> Router {
    let tell = from_fn_with_state(
        controller.sync_server.clone(),
        crate::nodes::standstill::http::tell,
    );
    route::router(routes(), &controller)
        .with_state(controller)
        .merge(portal)
        .fallback(|| async { (StatusCode::NOT_FOUND, "there is nothing here\n").into_response() })
        .layer(tell)
        .layer(axum::middleware::map_response(common_headers::add))
}
