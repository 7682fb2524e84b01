//! The routes that check and deploy Compose files.

use std::collections::BTreeSet;

use api::{
    Generation, Message, ToMessage,
    apps::{Definition, MAX_PROJECT_BYTES, Model, Project, PullPolicy},
    ids::{IdError, is_dns_label},
    message,
    v1::{self, Verdict},
};
use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, Query, State},
};
use cluster::{
    AppAction,
    access::permissions::Permission::ChangeNodes,
    apps::{
        AppChange, Images, Outline, Place,
        backup::is_lost,
        copies::found::undescribed,
        place::{Needs, Nodes},
        ports,
        update::{Edition, begin::Decision},
    },
};
use http::StatusCode;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    Apps,
    copies::{NewApp, parse_id},
    update::pull_policy,
};
use crate::{
    functions::refresh_images,
    http::{ApiError, Route, SignedIn, Tag, V1Error, post, put, read_json},
};

/// The size limit for a request. It allows for the overhead of base64 and JSON escaping.
const MAX_BODY_BYTES: usize = 4 * MAX_PROJECT_BYTES;

/// Names that an app cannot have, because functions already use them as host names for the gateway or for themselves.
const RESERVED_NAMES: [&str; 3] = ["gateway", "localhost", "openfaas"];

pub(super) fn routes() -> Vec<Route<Apps>> {
    vec![
        post("/api/v1/app-check", ChangeNodes, check)
            .max_body(MAX_BODY_BYTES)
            .works_without_leader()
            .doc(Tag::Apps, "Check a Compose file without deploying it")
            .describe(|op| op.json_body::<Project>()),
        put("/api/v1/apps/{name}", ChangeNodes, deploy)
            .max_body(MAX_BODY_BYTES)
            .doc(Tag::Apps, "Create or redeploy an app")
            .describe(|op| op.json_body::<v1::PutApp>()),
    ]
}

/// The query of `/api/v1/app-check`.
#[derive(Debug, Deserialize, JsonSchema)]
struct Named {
    /// The app's name. It defaults to the name in the file.
    name: Option<String>,
}

async fn check(
    State(apps): State<Apps>,
    Query(Named { name }): Query<Named>,
    body: Bytes,
) -> Result<Json<v1::AppCheck>, V1Error> {
    let (reading, _) = read(
        &apps,
        name.filter(|name| !name.is_empty()),
        None,
        read_json(&body)?,
    )
    .await?;
    Ok(Json(reading.check))
}

/// Parses a Compose project on a blocking thread, because a large project takes a while on a Pi.
pub(super) async fn read(
    apps: &Apps,
    name: Option<String>,
    copy: Option<Generation>,
    project: Project,
) -> Result<(compose::Reading, Project), ApiError> {
    let volumes = name
        .as_deref()
        .map(|name| apps.volumes_in_use(name, copy))
        .unwrap_or_default();
    let reading = tokio::task::spawn_blocking(move || {
        (
            compose::read_for_bramble(name.as_deref(), &project, volumes),
            project,
        )
    });
    reading
        .await
        .map_err(|error| ApiError::unavailable(error.to_string()))
}

/// Returns an error that lists the problems preventing a deployment, one per line.
pub(super) fn refusal(check: v1::AppCheck) -> ApiError {
    let findings = check
        .findings
        .into_iter()
        .filter(|finding| matches!(finding.verdict, Verdict::Refused | Verdict::Missing));
    let lines = findings
        .take(20)
        .map(|finding| match (finding.file, finding.line) {
            (Some(file), Some(line)) => message!(
                "apps.in-file",
                "{file}, line {line}: {problem}",
                file,
                line,
                problem = finding.reason
            ),
            (None, Some(line)) => message!(
                "yaml.at-line",
                "line {line}: {problem}",
                line,
                problem = finding.reason
            ),
            (_, None) => finding.reason.message(),
        });
    ApiError::bad_request(Message::join("\n", lines))
}

async fn deploy(
    State(apps): State<Apps>,
    Extension(SignedIn { user }): Extension<SignedIn>,
    Path(name): Path<String>,
    body: Bytes,
) -> Result<(StatusCode, Json<v1::App>), V1Error> {
    let request: v1::PutApp = read_json(&body)?;
    let images = apps
        .bramble
        .state()
        .apps()
        .get(&name)
        .map(|app| app.latest_images().clone());
    let exists = images.is_some();
    let copy = request.copy.as_deref().map(parse_id).transpose()?;
    if exists && request.create_only {
        return Err(ApiError::conflict(message!(
            "apps.already-exists",
            "an app named {name} already exists; choose another name",
            name
        ))
        .into());
    }
    check_name(&name)?;
    let (reading, project) = read(&apps, Some(name.clone()), copy, request.project).await?;
    let model = reading.model.ok_or_else(|| refusal(reading.check))?;
    if request.keep_volumes {
        apps.check_volumes_stay(&name, copy, &model)?;
    }
    let reminder = apps.names_reminder(&name, &model);
    let mut images = images.unwrap_or_default();
    images.retain(|image, _| request.keep_images || pull_policy(&model, image) != PullPolicy::Always);
    let deployment = Deployment {
        name: &name,
        definition: Definition::new(project, model),
        images,
        namespaces: request.namespaces,
        place: request.place,
        ports: ports::Published::new(),
        restored_bytes: None,
        choices: request.update,
        stopped: false,
        copy,
    };
    let (notes, question) = Box::pin(apps.deploy(&user, deployment)).await?;
    let status = if exists {
        StatusCode::OK
    } else {
        StatusCode::CREATED
    };
    let notes = notes.into_iter().chain(reminder).map(Into::into).collect();
    Ok((
        status,
        Json(v1::App {
            notes,
            question,
            ..apps.view(&name)?
        }),
    ))
}

pub(super) fn check_name(name: &str) -> Result<(), ApiError> {
    if RESERVED_NAMES.contains(&name) {
        return Err(ApiError::bad_request(message!(
            "apps.name-reserved",
            "the name {name} is reserved; choose another one",
            name
        )));
    }
    is_dns_label(name)
        .then_some(())
        .ok_or_else(|| ApiError::bad_request(IdError::Name(name.to_owned()).message()))
}

/// An app to create or redeploy.
pub(super) struct Deployment<'a> {
    pub(super) name: &'a str,
    pub(super) definition: Definition,
    /// Images that are already resolved, and must not be looked up again.
    pub(super) images: Images,
    /// The namespaces that may connect to the app. `None` leaves them unchanged.
    pub(super) namespaces: Option<BTreeSet<String>>,
    pub(super) place: v1::AppPlace,
    /// When restoring a backup, the ports that the app had. Automatically assigned ports are reused if they are free.
    pub(super) ports: ports::Published,
    /// When restoring a backup, the size of the volume data that is about to be uploaded.
    pub(super) restored_bytes: Option<u64>,
    pub(super) stopped: bool,
    /// The earlier copy to run on, whose definition this deployment supplies.
    pub(super) copy: Option<Generation>,
    /// The choices that apply if the deployment is an update.
    pub(super) choices: v1::UpdateApp,
}

impl Apps {
    /// Looks up the app's images, chooses its node and commits the deployment. Returns notes for the user, or
    /// the question that kept it from deploying.
    pub(super) async fn deploy(
        &self,
        user: &str,
        mut deployment: Deployment<'_>,
    ) -> Result<(Vec<Message>, Option<v1::UpdateQuestion>), ApiError> {
        let (bramble, name) = (&self.bramble, deployment.name);
        let mut closed = Vec::new();
        if deployment.restored_bytes.is_none() {
            self.inherit_projects(name, &mut deployment.definition);
        } else {
            // The saved model may allow more than its file does.
            (deployment.definition, closed) = crate::migrate::limit(name, deployment.definition).await?;
        }
        let with_ports = |state: &cluster::State| {
            let mut outline = Outline::of(&deployment.definition.model);
            outline.limits.closed = closed.iter().cloned().map(Into::into).collect();
            let notes = ports::release_configured(state, &mut outline);
            ports::reclaim(state, name, &mut outline, &deployment.ports);
            ports::assign(state, name, &mut outline);
            (outline, notes)
        };
        let (outline, mut notes) = with_ports(&bramble.state());
        // Override files are in the sealed definition, where `Action::is_new` cannot see them.
        if !deployment.definition.project.overrides.is_empty() {
            bramble.require_current_controllers()?;
        }
        ports::check(&bramble.state(), name, &outline).map_err(ApiError::conflict)?;
        let images = self
            .find_images(
                &outline,
                &deployment.definition.model,
                deployment.images,
                deployment.restored_bytes.is_none(),
            )
            .await?;
        let definition = self.seal(name, &deployment.definition)?;
        let (mut action, replaces_lost_app) = {
            let state = bramble.state();
            // Assign the ports again, because another app may have taken one while the images were looked up.
            let (outline, _) = with_ports(&state);
            let mut old = state.apps().get(name);
            let lost = old.take_if(|old| deployment.restored_bytes.is_some() && is_lost(&state, old));
            let memory = bramble.memory();
            let nodes = memory.nodes(&state);
            let needs = Needs {
                outline: &outline,
                images: &images,
                bytes: deployment.restored_bytes.unwrap_or_default(),
                reserved: old.and_then(|old| nodes.needs(old).reserved),
                address: None,
            };
            let kept = state
                .apps()
                .kept_for(name)
                .filter(|_| deployment.restored_bytes.is_none());
            let chosen = deployment.copy.map(|copy| undescribed(state.apps(), name, copy));
            let chosen = chosen.transpose().map_err(ApiError::conflict)?;
            let place = match chosen
                .map(|copy| &copy.location)
                .or(old.map(|old| &old.home))
                .or(kept)
            {
                Some(home) => keep_place(nodes, needs, home.place(), &deployment.place)?,
                None => choose(nodes, needs, &deployment.place, None)?,
            };
            let action = AppAction::PutApp {
                name: name.to_owned(),
                replaces: old.map(|old| old.version),
                namespaces: deployment
                    .namespaces
                    .or_else(|| old.map(|old| old.namespaces.clone()))
                    .unwrap_or_default(),
                restoring: deployment.restored_bytes.is_some(),
                stopped: deployment.stopped,
                definition,
                outline,
                images,
                place,
            };
            (action, lost.is_some())
        };
        // The lost app stays until its replacement has a node. Removing it keeps all its copies.
        if replaces_lost_app {
            let remove = AppAction::change(name, AppChange::Remove { volumes: false });
            bramble.change(user, remove).await?;
        }
        let (choices, mut is_update) = (deployment.choices, false);
        if let AppAction::PutApp {
            replaces,
            definition,
            outline,
            images,
            namespaces,
            restoring: false,
            ..
        } = &action
        {
            let edition = Edition {
                definition: definition.clone(),
                outline: outline.clone(),
                images: images.clone(),
            };
            if replaces.is_none() {
                let new = NewApp {
                    name,
                    chosen: deployment.copy,
                    edition: &edition,
                    definition: &deployment.definition,
                    choices: &choices,
                };
                is_update = self.reuse_copy(user, &new, &mut action).await?;
            } else if let Some(copy) = deployment.copy {
                let edition = Box::new(edition);
                bramble
                    .change(user, AppAction::DescribeCopy { copy, edition })
                    .await?;
                let allow = AppChange::Allow(namespaces.clone());
                bramble.change(user, AppAction::change(name, allow)).await?;
                self.use_copy(user, copy).await?;
                return Ok((notes, None));
            }
        }
        if is_update {
            notes.push(message!(
                "apps.reused-by-update",
                "The app's data may have last run with other images or settings, so this deployment is an update that you can roll back."
            ));
        }
        match self.as_update(
            &bramble.state(),
            &action,
            &deployment.definition.model,
            &choices,
            is_update,
            &mut notes,
        )? {
            Some(Decision::Ask(question)) => return Ok((Vec::new(), Some(question))),
            Some(Decision::Begin(begin, more)) => {
                action = AppAction::change(name, AppChange::Update(begin));
                notes.extend(more);
            }
            None => {}
        }
        bramble.change(user, action).await?;
        Ok((notes, None))
    }

    /// Looks up the app's images that are not in `images`. A missing image is an error if `required` is set, and is
    /// skipped otherwise.
    async fn find_images(
        &self,
        outline: &Outline,
        model: &Model,
        mut images: Images,
        required: bool,
    ) -> Result<Images, ApiError> {
        let mut names: BTreeSet<_> = outline.images().collect();
        images.retain(|name, _| names.remove(name.as_str()));
        refresh_images(&self.bramble, &self.bulk, &Vec::from_iter(names.iter().copied())).await?;
        for image in names {
            match self.find_image(image, pull_policy(model, image)).await {
                Ok(facts) => images.extend([(image.to_owned(), facts)]),
                Err(problem) if required => return Err(ApiError::bad_request(problem)),
                Err(_) => {}
            }
        }
        Ok(images)
    }
}

/// Checks that the app can run on the node that holds its volumes, and that the user did not request a different node
/// or disk.
fn keep_place(
    nodes: Nodes<'_>,
    needs: Needs<'_>,
    home: Place,
    wanted: &v1::AppPlace,
) -> Result<Place, ApiError> {
    let node = nodes.state.node_name(home.node);
    if wanted.node.as_ref().is_some_and(|wanted| *wanted != node)
        || (wanted.disk.is_some() && wanted.disk != home.disk)
    {
        return Err(ApiError::conflict(message!(
            "apps.volumes-elsewhere",
            "the app's volumes are on {node}; deploy it without choosing a Pi or disk, then move it",
            node
        )));
    }
    let checked = nodes.check_home(needs, home.node);
    checked.map_err(|reason| {
        ApiError::conflict(message!(
            "apps.cannot-run-at-home",
            "the app cannot run where its volumes are ({reason}); move it, or delete its volumes",
            reason
        ))
    })?;
    Ok(home)
}

/// Returns the node and disk that the user requested. If there is no request, chooses the best location that is not on
/// the node `except`.
pub(super) fn choose(
    nodes: Nodes<'_>,
    needs: Needs<'_>,
    wanted: &v1::AppPlace,
    except: Option<api::NodeId>,
) -> Result<Place, ApiError> {
    let has_disk = |id: &&api::NodeId| {
        nodes
            .apps
            .disks(**id)
            .iter()
            .any(|disk| Some(&disk.id) == wanted.disk.as_ref())
    };
    let node = match (&wanted.node, &wanted.disk) {
        (Some(name), _) => crate::nodes::node_by_name(nodes.state, name)?,
        (None, Some(id)) => {
            let unknown = || {
                ApiError::not_found(message!(
                    "apps.disk-unusable",
                    "the USB disk {id} is not connected or not formatted",
                    id
                ))
            };
            *nodes.state.nodes().keys().find(has_disk).ok_or_else(unknown)?
        }
        (None, None) => return nodes.choose(needs, except).map_err(ApiError::conflict),
    };
    let place = Place {
        node,
        disk: wanted.disk.clone(),
    };
    nodes.check(needs, &place).map_err(ApiError::conflict)?;
    Ok(place)
}
