//! A request for a page, and the data that all templates share.

use std::{convert::Infallible, fmt::Display};

use api::Message;
use askama::Template;
use axum::{
    extract::FromRequestParts,
    response::{Html, IntoResponse, Response},
};
use controller::Controller;
use http::{HeaderMap, StatusCode, header, request::Parts};

use crate::{assets, guides, policy::Nonce, rights::Rights, texts::Language};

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
            return guides::FOR_PUPILS;
        }
        guides::guide_for(self.module)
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

/// A request for a page.
pub(crate) struct Visit {
    pub(crate) controller: Controller,
    nonce: String,
    pub(crate) headers: HeaderMap,
    /// The requested page, to return to after signing in.
    pub(crate) to: String,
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
    pub(crate) fn frame_for(&self, user: String) -> Frame {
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
    pub(crate) fn about(self, namespace: &str) -> Self {
        let namespace = (!namespace.is_empty()).then(|| namespace.to_owned());
        Self { namespace, ..self }
    }
}

/// Renders `page` as a response that browsers must not cache.
pub(crate) fn render(status: StatusCode, page: &impl Template) -> Response {
    match page.render() {
        Ok(text) => (status, [(header::CACHE_CONTROL, "no-store")], Html(text)).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
