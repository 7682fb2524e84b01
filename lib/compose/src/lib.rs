//! Reads Compose files.

use api::{Memory, Message, Platform, apps::{Model, Project}, v1::AppCheck};

/// The result of reading a project.
#[derive(Debug, Default)]
pub struct Reading {
    /// What users are told.
    pub check: AppCheck,
    /// The app, if `check.accepted`.
    pub model: Option<Model>,
}

/// Reads `project` for the app `name`, which defaults to the name in the file.
pub fn read(_name: Option<&str>, _project: &Project) -> Reading {
    Reading::default()
}

/// The ready-made apps.
pub mod store {
    use super::{Memory, Message, Platform, Project};

    /// A ready-made app.
    #[derive(Debug)]
    pub struct Entry {
        /// The suggested name.
        pub name: &'static str,
        /// The product's name.
        pub title: &'static str,
        /// What it is for.
        pub description: Message,
        /// Its files.
        pub project: Project,
        /// Its images.
        pub images: Vec<String>,
        /// The platforms that all its images support. Empty means all.
        pub platforms: Vec<Platform>,
        /// The memory that it reserves.
        pub memory: Memory,
    }

    /// Returns all entries.
    pub fn entries() -> Vec<Entry> {
        Vec::new()
    }
}
