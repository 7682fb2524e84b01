//! Monitors the Pi itself, sets its clock, and drives its status light and screen.

pub(crate) mod clock;
pub(crate) mod facts;
pub(crate) mod health_monitor;
pub mod light;
pub(crate) mod screen_message;
pub(crate) mod shortage;
mod virtual_load;
