//! State transitions for settings.

use std::sync::Arc;

use api::{gateway::GatewaySettings, light::LightSettings, message};

use crate::{
    settings::{https::HttpsChange, sticks::StickBackups},
    state::apply::Change,
};

impl Change<'_> {
    /// Gateways get the settings with their routes.
    pub(crate) fn set_gateway(&mut self, settings: GatewaySettings) {
        if std::mem::replace(&mut self.state.settings.gateway, settings.clone()) != settings {
            self.routes_changed();
            let text = message!("settings.gateway-changed", "The gateway settings were changed.");
            self.record(None, None, text);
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
        let percent = settings.brightness;
        let text = match settings.quiet {
            None => message!(
                "settings.lights-changed",
                "The status lights were set to {percent}% brightness.",
                percent
            ),
            Some(quiet) => message!(
                "settings.lights-changed-quiet",
                "The status lights were set to {percent}% brightness, with quiet hours {quiet}.",
                percent,
                quiet
            ),
        };
        self.record(None, None, text);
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
                message!(
                    "settings.sleep-enabled",
                    "Functions without a sleep label now sleep after {seconds} s without calls.",
                    seconds = after
                )
            }
            None => message!(
                "settings.sleep-disabled",
                "Functions now sleep only if they have a sleep label."
            ),
        };
        self.record(None, None, text);
    }

    pub(crate) fn set_stick_backups(&mut self, sticks: Option<StickBackups>) {
        let text = match &sticks {
            Some(_) => message!(
                "settings.stick-backups-enabled",
                "Backups are now saved to any USB stick that is plugged into a Pi."
            ),
            None => message!(
                "settings.stick-backups-disabled",
                "Backups are no longer saved to USB sticks."
            ),
        };
        self.state.settings.sticks = sticks;
        self.record(None, None, text);
    }

    pub(crate) fn set_portal_name(&mut self, name: Option<String>) {
        if self.state.settings.portal_name != name {
            self.state.settings.portal_name = name;
            let text = message!(
                "settings.portal-renamed",
                "The portal was renamed to {name}.",
                name = self.state.shown_name()
            );
            self.record(None, None, text);
        }
    }

    pub(crate) fn set_time_zone(&mut self, zone: Option<String>) {
        if self.state.settings.time_zone != zone {
            let text = match &zone {
                Some(zone) => message!("settings.time-zone-changed", "The time zone is now {zone}.", zone),
                None => message!(
                    "settings.time-zone-reset",
                    "The time zone was reset to the one set on the SD cards."
                ),
            };
            self.state.settings.time_zone = zone;
            self.record(None, None, text);
        }
    }

    pub(crate) fn set_show_code(&mut self, code: Option<String>) {
        if self.state.settings.show_code != code {
            let text = match code {
                Some(_) => message!(
                    "settings.projector-link-created",
                    "A new projector link was created."
                ),
                None => message!(
                    "settings.projector-link-revoked",
                    "The projector link was revoked."
                ),
            };
            self.state.settings.show_code = code;
            self.record(None, None, text);
        }
    }

    /// The routes notify nodes that they must request certificates again.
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
                    Some(_) => message!(
                        "settings.certificate-uploaded",
                        "A new HTTPS certificate was uploaded."
                    ),
                    None => message!(
                        "settings.certificate-removed",
                        "The uploaded HTTPS certificate was removed."
                    ),
                })
            }
            HttpsChange::Only(only) if https.only != only => {
                https.only = only;
                Some(match only {
                    true => message!(
                        "settings.https-only-enabled",
                        "The bramble now serves only HTTPS."
                    ),
                    false => message!(
                        "settings.https-only-disabled",
                        "The bramble now serves both HTTP and HTTPS."
                    ),
                })
            }
            _ => return,
        };
        https.revision = self.revision;
        self.routes_changed();
        if let Some(text) = text {
            self.record(None, None, text);
        }
    }
}
