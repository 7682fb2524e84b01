//! The projector, which shows the bramble on one screen for a whole class.
//!
//! - `scene`: the data that it shows (pure)
//! - `link`: its read-only link, which works without signing in
//! - `plugs`: unplugs virtual Pis in the demo
//!
//! `live` and `events` stream the scenes, and `web` serves the page.

pub(crate) mod link;
pub(crate) mod plugs;
mod scene;

pub use plugs::Plugs;
pub(crate) use scene::Scene;
