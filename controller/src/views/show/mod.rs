//! The projector: the bramble on one screen, for a whole class.
//!
//! - `scene`, pure: all that it shows
//! - `link`: its read-only link, which needs no sign-in
//! - `plugs`: pulling the plug of a virtual Pi, in the demo
//!
//! Not here: the stream of scenes (`live`, `http::events`), the page (`web`).

pub(crate) mod link;
pub(crate) mod plugs;
mod scene;

pub use plugs::Plugs;
pub(crate) use scene::Scene;
