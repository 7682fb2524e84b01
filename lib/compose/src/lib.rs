//! Reads Compose files (docs/apps/compose.md), and holds the ready-made apps. This crate does no I/O.
//!
//! ```text
//!   yaml                 parses text into a tree with line numbers
//!   variables, dotenv    interpolate variables
//!   merge, extends       merge override files and extended services
//!   app, service/        convert the tree to a model
//!   folders              converts host folders to volumes
//!   optional             says what an app loses with the lines that are accepted but never granted
//!   differences          lists differences from Docker Compose that concern no single line
//!   migrate              applies a file's limits on access to a model that was stored without them
//!   reader, values       collect findings, and parse typed values
//!   messages             words the findings that several modules report
//! ```
//!
//! The crate uses its own tree instead of typed structures, because every key needs a line number, and reading
//! continues after an error.

#![cfg_attr(not(test), warn(missing_docs))]

mod app;
mod differences;
mod dotenv;
mod extends;
mod folders;
#[doc(hidden)]
pub mod fuzz;
mod merge;
mod messages;
mod migrate;
mod optional;
mod paths;
mod reader;
mod service;
pub mod store;
#[cfg(test)]
mod tests;
mod values;
mod variables;
mod yaml;

use std::collections::BTreeSet;

use api::{
    apps::{Model, Project, names::WebPort},
    v1::AppCheck,
};

pub use app::{FILE_VARIABLE, NAME_VARIABLE, listed_files};
pub use migrate::apply_limits;

/// The result of reading a project.
#[derive(Debug, Default)]
pub struct Reading {
    /// The errors, warnings and other check results to show to the user.
    pub check: AppCheck,
    /// The parsed app, or `None` if `check.accepted` is false.
    pub model: Option<Model>,
    /// The TCP ports that the file binds to one address. An app's names lead there only if an admin chooses that.
    pub loopback_ports: BTreeSet<WebPort>,
}

/// Reads `project` for the app `name`, which defaults to the name in the file.
pub fn read(name: Option<&str>, project: &Project) -> Reading {
    read_with(reader::Reader::new(project), name)
}

/// Like [`read`], for an app that already uses `volumes`. Mounts keep the volumes that they have.
pub fn read_for_bramble(name: Option<&str>, project: &Project, volumes: BTreeSet<String>) -> Reading {
    let mut reader = reader::Reader::new(project);
    reader.existing_volumes = volumes;
    read_with(reader, name)
}

/// Like [`read`], but also rejects relative paths that leave the project's folder through a symlink. The callback
/// `leads_outside` identifies such paths.
pub fn read_from_folder(
    name: Option<&str>,
    project: &Project,
    leads_outside: &dyn Fn(&str) -> bool,
) -> Reading {
    let mut reader = reader::Reader::new(project);
    reader.leads_outside = leads_outside;
    read_with(reader, name)
}

fn read_with(mut reader: reader::Reader, name: Option<&str>) -> Reading {
    let model = app::read(&mut reader, name);
    let loopback_ports = std::mem::take(&mut reader.loopback_ports);
    let mut check = reader.finish();
    let model = model.filter(|_| check.accepted);
    check.differences = model.as_ref().map(differences::of).unwrap_or_default();
    Reading {
        check,
        model,
        loopback_ports,
    }
}

/// Returns the variables in the text of a `.env` file.
///
/// # Errors
/// The first problem in the file.
pub fn env_file(text: &str) -> Result<Vec<(String, String)>, String> {
    let project = Project::default();
    let mut reader = reader::Reader::new(&project);
    let variables = reader.variables_in(&yaml::Node::default(), text.as_bytes());
    let problem = reader.finish().findings.into_iter().next();
    problem.map_or(Ok(variables), |finding| Err(finding.reason.text.into()))
}
