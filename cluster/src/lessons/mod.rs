//! Lessons: a class joins with a code, and each pupil gets a namespace.

pub(crate) mod apply;
pub mod view;
