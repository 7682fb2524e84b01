//! The pages for apps: the list, one app, its files, and the editor for a Compose file.

use askama::Template;
use axum::{extract::Path, response::Response};

use crate::visit::{Frame, Visit};

#[derive(Template)]
#[template(path = "apps/list.html")]
struct ListPage {
    frame: Frame,
}

#[derive(Template)]
#[template(path = "apps/app.html")]
struct AppPage {
    frame: Frame,
    name: String,
}

/// The file browser for an app's volumes. `name` may also be the id of an earlier copy.
#[derive(Template)]
#[template(path = "apps/files.html")]
struct FilesPage {
    frame: Frame,
    name: String,
}

/// The Compose file editor. `name` is empty for a new app.
#[derive(Template)]
#[template(path = "apps/edit.html")]
struct EditPage {
    frame: Frame,
    name: String,
}

impl EditPage {
    fn title(&self) -> String {
        if self.name.is_empty() {
            self.frame.t("apps.new").to_owned()
        } else {
            self.frame.t_with("apps.edit_named", "name", &self.name)
        }
    }
}

/// Renders the page that lists apps, earlier copies, USB disks and ready-made apps.
pub(crate) async fn list(visit: Visit) -> Response {
    visit.show("apps", "apps", |frame| ListPage { frame }).await
}

/// Renders an app's services, volumes, logs and settings.
pub(crate) async fn app(Path(name): Path<String>, visit: Visit) -> Response {
    visit.show("apps", "app", |frame| AppPage { frame, name }).await
}

/// Renders the file browser for an app's volumes.
pub(crate) async fn files(Path(name): Path<String>, visit: Visit) -> Response {
    let page = |frame| FilesPage { frame, name };
    visit.show("apps", "app_files", page).await
}

/// Renders the editor for an existing app.
pub(crate) async fn edit(Path(name): Path<String>, visit: Visit) -> Response {
    let page = |frame| EditPage { frame, name };
    visit.show("apps", "app_edit", page).await
}

/// Renders the editor for a new app.
pub(crate) async fn new(visit: Visit) -> Response {
    edit(Path(String::new()), visit).await
}
