//! Pupils' drafts and progress.

pub mod drafts;
pub mod progress;
