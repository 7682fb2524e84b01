//! State transitions for settings.

use std::sync::Arc;

use api::{gateway::GatewaySettings, light::LightSettings};

use crate::{
    settings::{https::HttpsChange, sticks::StickBackups},
    state::apply::Change,
};

impl Change<'_> {
    /// Gateways get the settings with their routes.
    pub(crate) fn set_gateway(&mut self, settings: GatewaySettings) {
        if std::mem::replace(&mut self.state.settings.gateway, settings.clone()) != settings {
            self.routes_changed();
            self.record(
                None,
                None,
                "The settings of the gateways were changed.".to_owned(),
            );
        }
    }

    pub(crate) fn set_lights(&mut self, settings: LightSettings) {
        let settings = LightSettings {
            brightness: settings.brightness.min(100),
            ..settings
        };
        if self.state.settings.lights == settings {
            return;
        }
        self.state.settings.lights = settings;
        let mut text = format!("Lights shine at {} %", settings.brightness);
        if let Some(quiet) = settings.quiet {
            text.push_str(&format!(", and not at all from {quiet}"));
        }
        self.record(None, None, text + ".");
    }

    /// Every node gets new orders, because these specify whether its replicas may sleep.
    pub(crate) fn set_sleep(&mut self, after_s: Option<u32>) {
        if std::mem::replace(&mut self.state.settings.sleep_after_s, after_s) == after_s {
            return;
        }
        for node in self.state.nodes.values_mut() {
            Arc::make_mut(node).generation = self.revision;
        }
        let text = match after_s {
            Some(after) => {
                format!("Functions without a label for it sleep once nobody has called them for {after} s.")
            }
            None => "Only functions with a label for it sleep.".to_owned(),
        };
        self.record(None, None, text);
    }

    pub(crate) fn set_stick_backups(&mut self, sticks: Option<StickBackups>) {
        let text = match &sticks {
            Some(_) => "Backups go to any USB stick that is plugged into a Pi.",
            None => "Backups no longer go to USB sticks.",
        };
        self.state.settings.sticks = sticks;
        self.record(None, None, text.to_owned());
    }

    pub(crate) fn set_portal_name(&mut self, name: Option<String>) {
        if self.state.settings.portal_name != name {
            self.state.settings.portal_name = name;
            let text = format!("The portal is now called {}.", self.state.shown_name());
            self.record(None, None, text);
        }
    }

    pub(crate) fn set_time_zone(&mut self, zone: Option<String>) {
        if self.state.settings.time_zone != zone {
            let text = match &zone {
                Some(zone) => format!("The time zone is now {zone}."),
                None => "The time zone is that of the cards again.".to_owned(),
            };
            self.state.settings.time_zone = zone;
            self.record(None, None, text);
        }
    }

    pub(crate) fn set_show_code(&mut self, code: Option<String>) {
        if self.state.settings.show_code != code {
            let text = match code {
                Some(_) => "There is a new link for the projector.",
                None => "The link for the projector no longer works.",
            };
            self.state.settings.show_code = code;
            self.record(None, None, text.to_owned());
        }
    }

    /// Nodes see in their routes that they have to ask for certificates again.
    pub(crate) fn change_https(&mut self, change: HttpsChange) {
        let https = &mut self.state.settings.https;
        let text = match change {
            HttpsChange::Authority(authority) if https.authority.is_none() => {
                https.authority = Some(authority);
                None
            }
            HttpsChange::Given(given) if https.given != given => {
                https.given = given;
                Some(match https.given {
                    Some(_) => "HTTPS has a new certificate.",
                    None => "The given certificate for HTTPS was removed.",
                })
            }
            HttpsChange::Only(only) if https.only != only => {
                https.only = only;
                Some(match only {
                    true => "Only HTTPS is served from now on.",
                    false => "HTTP is served again, beside HTTPS.",
                })
            }
            _ => return,
        };
        https.revision = self.revision;
        self.routes_changed();
        if let Some(text) = text {
            self.record(None, None, text.to_owned());
        }
    }
}
