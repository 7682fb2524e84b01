//! The projector, which shows the bramble on one screen for a whole class.
//!
//! - `screens`: renders a [`cluster::views::Scene`] for each class
//! - `link`: its read-only link, which works without signing in
//! - `plugs`: unplugs virtual Pis in the demo
//!
//! `live` and `events` stream the scenes, and `web` serves the page.

pub(crate) mod link;
pub(crate) mod plugs;
mod screens;

pub use plugs::Plugs;
pub(crate) use screens::Screens;
