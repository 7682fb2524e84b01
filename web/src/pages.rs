//! The pages for signed-in users. Each page is a template with a script. Visitors who are not signed in get the sign-in
//! page.

use std::{convert::Infallible, fmt::Display};

use api::Message;
use askama::Template;
use axum::{
    extract::{FromRequestParts, Path},
    response::{Html, IntoResponse, Redirect, Response},
};
use controller::{AuthError, Controller};
use http::{HeaderMap, HeaderValue, StatusCode, header, request::Parts};

use crate::{assets, first_visit, help, policy::Nonce, rights::Rights, session, texts::Language};

/// The template data that all pages share.
#[derive(Debug)]
pub(crate) struct Frame {
    /// The nonce that permits the page's scripts and styles.
    pub(crate) nonce: String,
    /// The browser's preferred language.
    pub(crate) language: Language,
    /// The bramble's display name.
    pub(crate) name: String,
    /// The signed-in user; empty on the sign-in page.
    pub(crate) user: String,
    /// The name shown in the page header. For a pupil, this is the name that they typed when joining. For anyone else,
    /// it is the username.
    pub(crate) display_name: String,
    /// The user's permissions on this page.
    pub(crate) rights: Rights,
    /// The page's entry in the navigation.
    pub(crate) here: &'static str,
    /// The module in `static/pages/` that fills the page.
    pub(crate) module: &'static str,
    /// Explains why changes are not possible. Set only while the bramble has no leader.
    pub(crate) standstill: Option<Message>,
}

impl Frame {
    /// Creates the shared template data for a visitor who is not signed in.
    pub(crate) fn signed_out(nonce: String, language: Language, name: String) -> Self {
        Self {
            nonce,
            language,
            name,
            user: String::new(),
            display_name: String::new(),
            rights: Rights::default(),
            here: "",
            module: "",
            standstill: None,
        }
    }

    /// Returns the base URL of the static files.
    pub(crate) fn files(&self) -> String {
        assets::base_url(self.language)
    }

    /// Returns the URL of the guide for this page. Pupils always get the pupils' guide instead.
    pub(crate) fn guide(&self) -> &'static str {
        if self.rights.is_pupil() {
            return help::FOR_PUPILS;
        }
        help::guide_for(self.module)
    }

    /// Whether the page starts with links to the other pages that share its menu entry. The overview has buttons
    /// instead, so that four Pis fit on a laptop screen.
    pub(crate) fn shows_related_pages(&self) -> bool {
        matches!(
            self.module,
            "problems" | "activity" | "functions" | "images" | "secrets" | "docs"
        )
    }

    /// Returns the text for `key`.
    pub(crate) fn t(&self, key: &'static str) -> &'static str {
        self.language.text(key)
    }

    /// Returns the text for `key`, with `value` in place of `{placeholder}`.
    pub(crate) fn t_with(&self, key: &'static str, placeholder: &str, value: impl Display) -> String {
        self.t(key)
            .replace(&format!("{{{placeholder}}}"), &value.to_string())
    }

    /// Returns the `data-i18n` attribute value for an element that shows `message`, or an empty string if no
    /// translation applies.
    pub(crate) fn message_id(&self, message: &Message) -> String {
        let id = message
            .id()
            .filter(|_| !self.language.translated_features().is_empty());
        id.and_then(|id| serde_json::to_string(id).ok())
            .unwrap_or_default()
    }
}

/// Shown during a leader election, when sessions cannot be checked reliably.
#[derive(Template)]
#[template(path = "no_leader.html")]
struct NoLeaderPage {
    frame: Frame,
}

#[derive(Template)]
#[template(path = "nothing_here.html")]
struct NotFoundPage {
    frame: Frame,
}

/// Handles unknown paths below `/ui/`.
pub(crate) async fn not_found(visit: Visit) -> Response {
    render(StatusCode::NOT_FOUND, &NotFoundPage { frame: visit.frame() })
}

/// Interval at which the browser retries while there is no leader.
const RETRY_SECONDS: &str = "1";

/// A request for a page.
pub(crate) struct Visit {
    pub(crate) controller: Controller,
    nonce: String,
    pub(crate) headers: HeaderMap,
    /// The requested page, to return to after signing in.
    to: String,
    /// The namespace that the page belongs to, if any.
    namespace: Option<String>,
}

impl FromRequestParts<Controller> for Visit {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, controller: &Controller) -> Result<Self, Infallible> {
        let nonce = parts.extensions.get::<Nonce>();
        Ok(Self {
            controller: controller.clone(),
            nonce: nonce.map(|nonce| nonce.0.clone()).unwrap_or_default(),
            headers: parts.headers.clone(),
            to: parts
                .uri
                .path_and_query()
                .map_or("/ui/", |path| path.as_str())
                .to_owned(),
            namespace: None,
        })
    }
}

/// Pages that every signed-in user may open, including users whose only permission is to call functions.
const PAGES_FOR_ALL_USERS: [&str; 2] = ["people", "docs"];

impl Visit {
    /// Returns the shared template data without any user details. It selects the `door` script, which translates
    /// elements that have a `data-i18n` attribute.
    pub(crate) fn frame(&self) -> Frame {
        let language = Language::of(&self.headers);
        Frame {
            module: "door",
            standstill: self.standstill(),
            ..Frame::signed_out(self.nonce.clone(), language, self.controller.name())
        }
    }

    /// Returns the reason why nothing can be changed, if the bramble has no leader.
    pub(crate) fn standstill(&self) -> Option<Message> {
        self.controller.standstill()
    }

    /// Returns the shared template data for a signed-in user.
    fn frame_for(&self, user: String) -> Frame {
        let state = self.controller.state();
        // A pupil's account and namespace have the same name.
        let namespace = state.namespace(&user);
        let pupil = namespace.as_ref().and_then(|namespace| namespace.pupil.as_ref());
        Frame {
            display_name: pupil.map_or(&user, |pupil| &pupil.name).clone(),
            rights: Rights::of(&state, &user, self.namespace.as_deref()),
            user,
            ..self.frame()
        }
    }

    /// Returns the shared template data for a page that does not require signing in.
    pub(crate) async fn public_frame(&self) -> Frame {
        match self.controller.auth().identify_for_page(&self.headers).await {
            Ok(signed_in) => self.frame_for(signed_in.user),
            Err(_) => self.frame(),
        }
    }

    /// Whether the request has a pupil's session.
    pub(crate) async fn is_from_pupil(&self) -> bool {
        // Pupils have no password, so this avoids hashing one a second time.
        !self.headers.contains_key(header::AUTHORIZATION) && self.public_frame().await.rights.is_pupil()
    }

    /// Sets the namespace that the page belongs to.
    fn about(self, namespace: &str) -> Self {
        let namespace = (!namespace.is_empty()).then(|| namespace.to_owned());
        Self { namespace, ..self }
    }

    /// If the user is signed in, renders the page that `make` creates. Otherwise renders the sign-in page, which
    /// redirects to the requested page afterwards.
    pub(crate) async fn show<T: Template>(
        self,
        here: &'static str,
        module: &'static str,
        make: impl FnOnce(Frame) -> T,
    ) -> Response {
        match self.controller.auth().identify_for_page(&self.headers).await {
            Ok(signed_in) => {
                let frame = Frame {
                    here,
                    module,
                    ..self.frame_for(signed_in.user)
                };
                if !frame.rights.may.contains("view_functions") && !PAGES_FOR_ALL_USERS.contains(&module) {
                    return Redirect::to("/ui/people").into_response();
                }
                render(StatusCode::OK, &make(frame))
            }
            Err(AuthError::NoLeader) => {
                let page = NoLeaderPage { frame: self.frame() };
                let mut response = render(StatusCode::SERVICE_UNAVAILABLE, &page);
                let refresh = HeaderValue::from_static(RETRY_SECONDS);
                response.headers_mut().insert(header::REFRESH, refresh);
                response
            }
            Err(_) if self.controller.awaits_first_visit() => {
                let problem = self.standstill();
                first_visit::render_form(StatusCode::OK, &self, String::new(), problem)
            }
            Err(_) => {
                // Clients other than browsers rely on the status code to detect that they are not signed in.
                let status = if controller::is_browser(&self.headers) {
                    StatusCode::OK
                } else {
                    StatusCode::UNAUTHORIZED
                };
                session::render_form(status, &self, &self.to, self.standstill())
            }
        }
    }
}

/// Renders `page` as a response that browsers must not cache.
pub(crate) fn render(status: StatusCode, page: &impl Template) -> Response {
    match page.render() {
        Ok(text) => (status, [(header::CACHE_CONTROL, "no-store")], Html(text)).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

/// Defines a handler that renders the template `$file` and highlights the navigation entry `$here`.
macro_rules! page {
    ($(#[$doc:meta])* $handler:ident, $page:ident, $file:literal, $here:literal) => {
        #[derive(Template)]
        #[template(path = $file)]
        struct $page {
            frame: Frame,
        }

        $(#[$doc])*
        pub(crate) async fn $handler(visit: Visit) -> Response {
            visit.show($here, stringify!($handler), |frame| $page { frame }).await
        }
    };
}

/// The start page: the home page for pupils, and the overview for everyone else.
pub(crate) async fn start(visit: Visit) -> Response {
    if visit.is_from_pupil().await {
        home(visit).await
    } else {
        overview(visit).await
    }
}

page!(
    /// A pupil's tasks and programs, and the nodes that run them.
    home, HomePage, "home.html", "home"
);
page!(
    /// The overview page, which shows each node and its replicas.
    overview, OverviewPage, "overview.html", "overview"
);
page!(
    /// The page that explains how to add a node and lists the nodes waiting for admission.
    add_pi, AddPiPage, "add_pi.html", "overview"
);
page!(
    /// The steps for replacing a node or its card.
    replace, ReplacePage, "replace/pi.html", "overview"
);
page!(
    /// The steps for restoring a backup to a new bramble.
    restore, RestorePage, "replace/restore.html", "settings"
);
page!(
    /// All functions.
    functions, FunctionsPage, "functions.html", "functions"
);
page!(
    /// The store of built-in functions.
    store, StorePage, "store.html", "store"
);
page!(
    /// The form for deploying an image or a stack file.
    deploy, DeployPage, "deploy.html", "functions"
);
page!(
    /// All images, and the nodes that hold them.
    images, ImagesPage, "images.html", "functions"
);
page!(
    /// The secrets of every namespace.
    secrets, SecretsPage, "secrets.html", "functions"
);
page!(
    /// The problems that need attention.
    problems, ProblemsPage, "problems.html", "overview"
);
page!(
    /// The activity list.
    activity, ActivityPage, "activity.html", "overview"
);
page!(
    /// The user's account, all users, and namespaces.
    people, PeoplePage, "people.html", "people"
);
page!(
    /// Power, backups, updates and other settings.
    settings, SettingsPage, "settings.html", "settings"
);
page!(
    /// The interactive reference for the management API.
    docs, DocsPage, "docs.html", "functions"
);

page!(
    /// Classes, with their join codes and the pupils' progress.
    lessons, LessonsPage, "lessons.html", "lessons"
);
page!(
    /// A class's code and results, for printing.
    report, ReportPage, "report.html", "lessons"
);

#[derive(Template)]
#[template(path = "function.html")]
struct FunctionPage {
    frame: Frame,
    namespace: String,
    name: String,
}

/// A function's page: calls, replicas, logs and settings.
pub(crate) async fn function(Path((namespace, name)): Path<(String, String)>, visit: Visit) -> Response {
    visit
        .about(&namespace)
        .show("functions", "function", |frame| FunctionPage {
            frame,
            namespace,
            name,
        })
        .await
}

/// The editor page. `name` is empty for a new function.
#[derive(Template)]
#[template(path = "code.html")]
struct CodePage {
    frame: Frame,
    namespace: String,
    name: String,
}

/// The editor for an existing function's source code.
pub(crate) async fn code(Path((namespace, name)): Path<(String, String)>, visit: Visit) -> Response {
    visit
        .about(&namespace)
        .show("functions", "code", |frame| CodePage {
            frame,
            namespace,
            name,
        })
        .await
}

/// The editor for a new function, prefilled with an example.
pub(crate) async fn new_function(visit: Visit) -> Response {
    code(Path((String::new(), String::new())), visit).await
}
