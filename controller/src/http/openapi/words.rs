//! What each route does, in a few words, and what the types of its handler do not tell.

use api::{
    gateway::GatewaySettings,
    openfaas::{DeleteFunctionRequest, FunctionDeployment, FunctionNamespace, ScaleServiceRequest, Secret},
    store::Store,
    v1,
};
use http::StatusCode;
use schemars::JsonSchema;
use serde_json::{Map, Value, json};

use super::{Describe, call::Call};

/// A route in words.
pub(super) struct Words {
    /// Method and path, as in the table of routes.
    pub(super) route: &'static str,
    /// What it does.
    pub(super) summary: &'static str,
    /// Adds what types do not tell.
    pub(super) more: Describe,
}

/// A route whose types tell the rest.
const fn says(route: &'static str, summary: &'static str) -> Words {
    tells(route, summary, |call| call)
}

const fn tells(route: &'static str, summary: &'static str, more: Describe) -> Words {
    Words { route, summary, more }
}

/// What OpenFaaS answers to a change.
fn accepted(call: Call<'_>) -> Call<'_> {
    call.with(StatusCode::ACCEPTED)
}

/// The answer to a request for something new.
fn created(call: Call<'_>) -> Call<'_> {
    call.with(StatusCode::CREATED)
}

/// The query of `/system/logs`, which is read as upstream reads it.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "only described")]
struct Logs {
    /// The function.
    name: String,
    /// Its namespace.
    namespace: Option<String>,
    /// One of its replicas: `r12`.
    instance: Option<String>,
    /// How many lines of each replica; 0 for all.
    tail: Option<i32>,
    /// Only lines since this time, such as `2026-11-21T10:20:30Z`.
    since: Option<String>,
    /// Whether to go on with lines as they are written.
    follow: Option<bool>,
    /// `false` leaves out lines that are already written.
    history: Option<bool>,
}

/// Routes by group: its name, what it is about, and its routes.
#[rustfmt::skip] // One line each.
pub(super) const GROUPS: &[(&str, &str, &[Words])] = &[
    (INVOCATIONS, "Calling functions, now or later. Nobody has to sign in for that.", &[
        tells("POST /async-function/{*path}", "Call a function later: the path is its name, and what goes on behind it", |call| accepted(call.takes_file("*/*").or_nothing().gives_nothing())),
        tells("DELETE /async-function/{*path}", "Cancel the queued calls with this X-Call-Id", accepted),
        says("GET /api/v1/calls", "List queued calls, the oldest first"),
        says("DELETE /api/v1/calls", "Delete many queued calls at once"),
        says("GET /api/v1/calls/{number}", "Show a queued call with its request"),
        says("DELETE /api/v1/calls/{number}", "Delete a queued call"),
        says("POST /api/v1/calls/{number}/retry", "Try a call again that was given up"),
    ]),
    ("Functions", "Deploying and watching functions. The paths below /system are those of OpenFaaS.", &[
        says("GET /system/functions", "List the functions of a namespace"),
        tells("POST /system/functions", "Deploy a function", |call| accepted(call.takes::<FunctionDeployment>())),
        tells("PUT /system/functions", "Change a function", |call| accepted(call.takes::<FunctionDeployment>())),
        tells("DELETE /system/functions", "Remove a function", |call| accepted(call.takes::<DeleteFunctionRequest>())),
        says("GET /system/function/{name}", "Show a function"),
        tells("POST /system/scale-function/{name}", "Set the number of replicas; the answer says if a label holds it", |call| accepted(call.takes::<ScaleServiceRequest>())),
        tells("GET /system/logs", "Read what a function's replicas wrote, one JSON object in each line", |call| call.asks::<Logs>().gives_text("application/x-ndjson")),
        says("GET /api/v1/functions", "List all functions with their status"),
        says("GET /api/v1/functions/{namespace}/{name}", "Show a function, where its replicas are, and why"),
        says("GET /api/v1/functions/{namespace}/{name}/history", "Show the last hour of a function"),
        says("GET /api/v1/functions/{namespace}/{name}/source", "Show the source code of a function"),
        tells("PUT /api/v1/functions/{namespace}/{name}/source", "Save another version of the source code", |call| call.takes::<v1::NewSource>().gives::<v1::SourceSaved>()),
        says("GET /api/v1/functions/{namespace}/{name}/source/{version}", "Show a version of the source code"),
        says("GET /api/v1/functions/{namespace}/{name}/source/{version}/changes", "Show what a version changed"),
        says("GET /api/v1/functions/{namespace}/{name}/kv", "List the keys that a function keeps"),
        says("DELETE /api/v1/functions/{namespace}/{name}/kv", "Delete all that a function keeps"),
        says("GET /api/v1/functions/{namespace}/{name}/kv/{*key}", "Show a value that a function keeps"),
        says("DELETE /api/v1/functions/{namespace}/{name}/kv/{*key}", "Delete a value that a function keeps"),
        says("GET /api/v1/sleep", "Show when functions sleep whose labels do not say so"),
        tells("PUT /api/v1/sleep", "Set when functions sleep whose labels do not say so", |call| call.takes::<v1::Sleep>()),
        tells("POST /api/v1/fit", "Ask whether deployments would fit, and on which nodes; nothing is changed", |call| call.takes::<api::fit::FitQuestion>()),
        tells("POST /api/v1/stack", "List the deployments of a stack file; nothing is changed", |call| call.takes_file("application/yaml")),
        says("GET /api/v1/secrets", "List the secrets of all namespaces, with the functions that use them"),
        says("GET /system/secrets", "List the names of secrets"),
        tells("POST /system/secrets", "Create a secret", |call| accepted(call.takes::<Secret>())),
        tells("PUT /system/secrets", "Change a secret", |call| accepted(call.takes::<Secret>())),
        tells("DELETE /system/secrets", "Remove a secret; the answer names the functions that use it", |call| accepted(call.takes::<Secret>())),
        tells("POST /system/alert", "Scale functions by an alert of Prometheus, as OpenFaaS's gateway does", |call| call.takes::<Value>().with(StatusCode::OK)),
    ]),
    ("Namespaces", "Groups of functions with limits of their own. Both spellings of the path are in use.", &[
        says("GET /system/namespaces", "List the names of all namespaces"),
        tells("POST /system/namespaces", "Create a namespace", |call| created(call.takes::<FunctionNamespace>())),
        says("GET /system/namespaces/{name}", "Show a namespace"),
        tells("POST /system/namespaces/{name}", "Create the namespace of this name", |call| created(call.takes::<FunctionNamespace>())),
        tells("PUT /system/namespaces/{name}", "Change labels and annotations of a namespace", |call| accepted(call.takes::<FunctionNamespace>())),
        tells("DELETE /system/namespaces/{name}", "Remove a namespace with all that is in it", |call| accepted(call.takes::<FunctionNamespace>().or_nothing())),
        tells("POST /system/namespace/", "Create a namespace", |call| created(call.takes::<FunctionNamespace>())),
        says("GET /system/namespace/{name}", "Show a namespace"),
        tells("POST /system/namespace/{name}", "Create the namespace of this name", |call| created(call.takes::<FunctionNamespace>())),
        tells("PUT /system/namespace/{name}", "Change labels and annotations of a namespace", |call| accepted(call.takes::<FunctionNamespace>())),
        tells("DELETE /system/namespace/{name}", "Remove a namespace with all that is in it", |call| accepted(call.takes::<FunctionNamespace>().or_nothing())),
        says("GET /api/v1/namespaces", "List all namespaces with their limits and use"),
        says("GET /api/v1/namespaces/{name}", "Show limits and use of a namespace, and what its functions reach"),
        tells("PUT /api/v1/namespaces/{name}", "Change the limits of a namespace, and what its functions reach", |call| call.takes::<v1::ChangeNamespace>()),
    ]),
    ("Lessons", "A class writes functions together.", &[
        says("GET /api/v1/lessons", "List all lessons"),
        tells("POST /api/v1/lessons", "Begin a lesson", |call| created(call.takes::<v1::NewLesson>())),
        says("GET /api/v1/lessons/{code}", "Show a lesson with its pupils"),
        says("DELETE /api/v1/lessons/{code}", "End a lesson, and keep or remove its work"),
        tells("PUT /api/v1/lessons/{code}/pause", "Pause a lesson, or go on with it", |call| call.takes::<v1::PauseLesson>()),
        tells("POST /api/v1/lessons/{code}/copy", "Give a function's source code to every pupil", |call| call.takes::<v1::CopyFunction>()),
        tells("GET /api/v1/lessons/{code}/export", "Download the work of a lesson as files", |call| call.gives_file("application/x-tar")),
        tells("POST /api/v1/join", "Join a lesson with its code and a first name", |call| call.takes::<v1::Join>().gives::<v1::Joined>()),
    ]),
    ("Images", "Images that came by hand, or were built here.", &[
        says("GET /api/v1/images", "List all images"),
        tells("POST /api/v1/images", "Upload images, as `docker save` writes them", |call| call.takes_file("application/x-tar")),
        says("DELETE /api/v1/images", "Remove an image from all Pis"),
        tells("POST /build", "Build an image, as OpenFaaS's remote builder does; the log comes line by line", |call| call.takes_file("application/octet-stream").gives_text("application/x-ndjson")),
        says("GET /publickey", "Says that builds have no secrets"),
    ]),
    ("Pis", "The Pis of this bramble, and those that want to join it.", &[
        says("GET /api/v1/nodes", "List all Pis"),
        says("GET /api/v1/nodes/{name}", "Show a Pi, in words"),
        says("DELETE /api/v1/nodes/{name}", "Remove a Pi"),
        says("GET /api/v1/nodes/{name}/history", "Show the last hour of a Pi"),
        tells("PUT /api/v1/nodes/{name}/name", "Rename a Pi", |call| call.takes::<v1::NewName>()),
        says("POST /api/v1/nodes/{name}/replace", "Have a Pi go on as the silent one with the same board"),
        says("POST /api/v1/nodes/{name}/cordon", "Start nothing new on a Pi"),
        says("POST /api/v1/nodes/{name}/uncordon", "Start replicas on a Pi again, and take back what empties it"),
        says("POST /api/v1/nodes/{name}/drain", "Move the replicas of a Pi to others, and start nothing new on it"),
        tells("POST /api/v1/nodes/{name}/power", "Shut down or reboot a Pi, once others have taken over its work", |call| accepted(call.takes::<v1::Power>())),
        tells("POST /api/v1/power", "Shut down or reboot all Pis, the leader last", |call| accepted(call.takes::<v1::Power>())),
        tells("PUT /api/v1/nodes/{name}/controller", "Set whether a Pi can lead the others", |call| call.takes::<v1::NewControllerPreference>()),
        tells("PUT /api/v1/nodes/{name}/devices", "Set which devices of a Pi functions may use", |call| call.takes::<v1::AllowDevices>()),
        tells("POST /api/v1/nodes/{name}/identify", "Have a Pi's light blink", |call| call.takes::<v1::Identify>().or_nothing()),
        says("GET /api/v1/waiting", "List the Pis that wait to be admitted"),
        says("POST /api/v1/waiting/admit", "Admit all that wait"),
        says("POST /api/v1/waiting/{id}/admit", "Admit a Pi"),
        says("POST /api/v1/waiting/{id}/replace", "Admit a Pi in place of the silent one with the same board"),
        says("POST /api/v1/waiting/{id}/refuse", "Refuse a Pi for good"),
        tells("POST /api/v1/waiting/{id}/identify", "Have the light of a waiting Pi blink", |call| call.takes::<v1::Identify>().or_nothing()),
        says("GET /api/v1/meetings", "List other brambles with the same join key"),
        tells("POST /api/v1/dissolve", "Delete this bramble: its Pis join another one", |call| call.takes::<v1::Dissolve>()),
        tells("POST /api/v1/recover", "Go on from the copy on this Pi, after too many others are lost for good", |call| accepted(call.takes::<v1::Recover>())),
        says("GET /api/v1/lights", "Show the settings of all lights"),
        tells("PUT /api/v1/lights", "Set brightness and quiet hours of all lights", |call| call.takes::<v1::NewLights>()),
        says("GET /api/v1/controllers", "Show how many Pis can lead"),
        tells("PUT /api/v1/controllers", "Set how many Pis can lead", |call| call.takes::<v1::Controllers>()),
        says("GET /api/v1/updates", "Show which version of Bramble runs on which Pi, and how an update goes"),
        tells("POST /api/v1/updates", "Bring the version in an update file to all Pis", |call| call.takes_file("application/octet-stream").with(StatusCode::ACCEPTED)),
        says("DELETE /api/v1/updates", "Stop an update: no further Pi gets it"),
        tells("PUT /api/v1/updates/address", "Set the address that is asked for newer versions", |call| call.takes::<v1::UpdateAddress>()),
        tells("POST /api/v1/updates/fetch", "Fetch an update file from an address, and bring its version to all Pis", |call| accepted(call.takes::<v1::UpdateAddress>().or_nothing())),
        tells("POST /api/v1/updates/stick", "Bring the newest version on a USB stick to all Pis", accepted),
        says("GET /api/v1/leader", "Name the Pi that leads, if changes are possible"),
        says("GET /api/v1/activity", "List the latest events"),
        tells("GET /api/v1/show", "Follow what the projector shows", |call| call.gives_text("text/event-stream")),
        tells("GET /api/v1/show/{code}", "Follow it with the code of the read-only link", |call| call.gives_text("text/event-stream")),
        says("GET /api/v1/show-link", "Show the code of the projector's read-only link"),
        says("POST /api/v1/show-link", "Make a read-only link, in place of the one before"),
        says("DELETE /api/v1/show-link", "Withdraw the read-only link"),
        tells("PUT /api/v1/plugs", "Pull the plug of one of the demo's Pis, or put it back in", |call| call.takes::<crate::views::show::plugs::Plug>()),
        tells("GET /api/v1/events", "Follow Pis, functions and events as the portal does", |call| call.gives_text("text/event-stream")),
        says("GET /api/v1/gateway", "Show time limits, and how the bramble is reached from outside"),
        tells("PUT /api/v1/gateway", "Set time limits, and how the bramble is reached from outside", |call| call.takes::<GatewaySettings>()),
        says("GET /api/v1/metrics/targets", "List the addresses of metrics, for Prometheus"),
    ]),
    ("Settings", "Name, time zone, MQTT and HTTPS of the whole bramble.", &[
        says("GET /api/v1/name", "Show the name of the portal"),
        tells("PUT /api/v1/name", "Set the name of the portal", |call| call.takes::<api::portal::PortalName>()),
        says("GET /api/v1/time-zone", "Show the time zone of schedules and quiet hours, and the time there"),
        tells("PUT /api/v1/time-zone", "Set the time zone", |call| call.takes::<api::portal::TimeZone>()),
        says("GET /api/v1/mqtt", "Show the broker in the secret mqtt-broker, without its password, and whether it is connected"),
        says("GET /api/v1/https", "Show the certificates, and whether only HTTPS is served"),
        tells("PUT /api/v1/https", "Switch HTTPS only on or off", |call| call.takes::<api::https::HttpsOnly>()),
        tells("GET /api/v1/https/authority", "Get the certificate of the bramble's own authority", |call| call.gives_file("application/x-x509-ca-cert")),
        tells("PUT /api/v1/https/certificate", "Serve a certificate for its names", |call| call.takes::<api::https::NewCertificate>()),
        says("DELETE /api/v1/https/certificate", "Remove the certificate that was given"),
    ]),
    ("Backups", "Everything that people made in this bramble, in one file that a passphrase opens.", &[
        tells("POST /api/v1/backup", "Make a backup", |call| call.takes::<v1::NewBackup>().gives_file("application/octet-stream")),
        tells("POST /api/v1/restore", "Add what a backup holds; the header X-Bramble-Passphrase has the passphrase, percent-encoded", |call| call.takes_file("application/octet-stream")),
        says("GET /api/v1/backup/settings", "Show whether USB sticks get backups, the last one, and the images that no backup holds"),
        tells("PUT /api/v1/backup/settings", "Switch backups to USB sticks on or off", |call| call.takes::<v1::ChangeBackups>()),
    ]),
    ("People", "Users, and how they sign in.", &[
        says("GET /api/v1/session", "Show who is signed in, and what they may do"),
        tells("PUT /api/v1/session/password", "Change one's own password", |call| call.takes::<v1::NewPassword>().gives_nothing().with(StatusCode::NO_CONTENT)),
        says("GET /api/v1/sessions", "List where one is signed in; admins see all"),
        says("DELETE /api/v1/sessions/{id}", "End a session"),
        says("GET /api/v1/tokens", "List one's tokens; admins see all"),
        tells("POST /api/v1/tokens", "Create a token; it is shown only once", |call| created(call.takes::<v1::NewToken>())),
        says("DELETE /api/v1/tokens/{id}", "Remove a token"),
        says("GET /api/v1/users", "List all users"),
        tells("POST /api/v1/users", "Add a user", |call| created(call.takes::<v1::NewUser>())),
        tells("PUT /api/v1/users/{name}", "Change the role, the namespaces or the password of a user", |call| call.takes::<v1::UserChange>()),
        says("DELETE /api/v1/users/{name}", "Remove a user"),
        tells("POST /api/v1/first-visit", "Choose the admin password, with the code that each Pi shows", |call| call.takes::<v1::FirstVisit>()),
    ]),
    ("About", "What this bramble is, and what it offers to OpenFaaS's tools.", &[
        says("GET /system/info", "Show version and architecture"),
        says("GET /healthz", "Says that a controller answers"),
        says("GET /openapi.json", "Describe all these calls"),
        tells("GET /store.json", "List the built-in functions, as a store of OpenFaaS", |call| call.gives::<Store>()),
        tells("GET /store/icons/{file}", "Show the picture of a built-in function", |call| call.gives_file("image/svg+xml")),
        tells("GET /templates.json", "List the templates for new functions", |call| call.gives::<Value>()),
        tells("GET /templates/bramble.git/info/refs", "Begin `git clone` of the templates", |call| call.asks::<Git>().gives_file("application/x-git-upload-pack-advertisement")),
        tells("POST /templates/bramble.git/git-upload-pack", "Go on with `git clone` of the templates", |call| call.takes_file("application/x-git-upload-pack-request").gives_file("application/x-git-upload-pack-result")),
    ]),
];

const INVOCATIONS: &str = "Invocations";

/// The query with which git begins.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "only described")]
struct Git {
    /// `git-upload-pack`.
    service: String,
}

/// What the gateway of each node answers: no route of the management API.
pub(super) fn invocations() -> Map<String, Value> {
    let name = json!({
        "name": "name", "in": "path", "required": true, "schema": {"type": "string"},
        "description": "The function, with a point and its namespace if that is not openfaas-fn. Path and query behind it reach the function.",
    });
    let anything = json!({"*/*": {"schema": {"type": "string", "format": "binary"}}});
    let call = |method: &str, summary: &str| {
        json!({
            "operationId": format!("{method}_function_name"),
            "tags": [INVOCATIONS],
            "summary": summary,
            "parameters": [name],
            "security": [],
            "responses": {"default": {"description": "What the function answers.", "content": anything}},
        })
    };
    let mut post = call(
        "post",
        "Call a function with a body; PUT, PATCH and DELETE work as well",
    );
    post["requestBody"] = json!({"content": anything});
    let calls = json!({"get": call("get", "Call a function"), "post": post});
    Map::from_iter([("/function/{name}".to_owned(), calls)])
}
