//! Lessons: a class joins with a code, and each pupil has a namespace of their own (docs/teaching/lessons.md).
//!
//! - `http`: the teacher's routes, below `/api/v1/lessons`
//! - `join`: `/api/v1/join`, where pupils come in
//! - `codes`, `seats`, `copies`, `export`, pure: codes of two words, the namespaces of pupils, who gets a copy of a function, all work as
//!   files
//!
//! Not here: what a pupil may change and use (`cluster`), the pages (`web`).

mod codes;
mod copies;
mod export;
pub(crate) mod http;
pub(crate) mod join;
mod seats;

pub(crate) use seats::Joins;
