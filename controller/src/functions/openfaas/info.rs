//! Serves `/system/info`, which reports the version and provider. Some OpenFaaS clients request it before anything
//! else.

use api::functions::openfaas::{GatewayInfo, ProviderInfo, VersionInfo};
use axum::{Json, extract::State};
use cluster::access::permissions::Permission::ViewInfo;

use crate::{
    functions::Functions,
    http::{Route, Tag, get},
    leader::Bramble,
};

pub(crate) fn routes() -> Vec<Route<Functions>> {
    vec![get("/system/info", ViewInfo, info).doc(Tag::About, "Get the version and architecture")]
}

async fn info(State(bramble): State<Bramble>) -> Json<GatewayInfo> {
    let version = VersionInfo {
        commit_message: String::new(),
        sha: option_env!("BRAMBLE_COMMIT").unwrap_or("unreleased").to_owned(),
        release: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let engine = bramble
        .state()
        .node(bramble.id)
        .map(|node| node.facts.engine.to_string());
    Json(GatewayInfo {
        provider: ProviderInfo {
            provider: "bramble".to_owned(),
            version: version.clone(),
            orchestration: engine.unwrap_or_else(|| "docker".to_owned()),
        },
        version,
        arch: go_architecture().to_owned(),
    })
}

/// Returns this node's CPU architecture as Go names it, because OpenFaaS clients expect those names.
fn go_architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}
