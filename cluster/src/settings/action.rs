//! The actions that change settings.

use std::fmt;

use api::{gateway::GatewaySettings, light::LightSettings};
use serde::{Deserialize, Serialize};

use crate::{
    roles::{Permission, Requirement},
    settings::{https::HttpsChange, sticks::StickBackups},
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal, versions::Release},
};

/// A change to settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SettingsAction {
    /// Change the status light settings.
    SetLights {
        /// The settings.
        settings: LightSettings,
    },
    /// Set whether functions without a sleep label go to sleep.
    SetSleep {
        /// The idle time in seconds, or `None` to keep them running.
        after_s: Option<u32>,
    },
    /// Change the gateway settings.
    SetGateway {
        /// The settings.
        settings: GatewaySettings,
    },
    /// Switch backups to USB sticks on or off.
    SetStickBackups {
        /// The encryption key, or `None` to turn the backups off.
        sticks: Option<StickBackups>,
    },
    /// Set the name that the portal shows.
    SetPortalName {
        /// The name, or `None` to use the bramble's name.
        name: Option<String>,
    },
    /// Set the time zone for quiet hours, and for schedules that do not specify one.
    SetTimeZone {
        /// Its name, such as `Europe/Berlin`, or `None` to use the zone on the leader's card.
        zone: Option<String>,
    },
    /// Set the code in the projector's link, which lets anyone watch.
    SetShowCode {
        /// The code, or `None` to revoke the link.
        code: Option<String>,
    },
    /// Change the HTTPS certificates or settings.
    ChangeHttps {
        /// The change.
        change: HttpsChange,
    },
}

impl FeatureAction for SettingsAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::SetLights { settings } => change.set_lights(settings),
            Self::SetSleep { after_s } => change.set_sleep(after_s),
            Self::SetGateway { settings } => change.set_gateway(settings),
            Self::SetStickBackups { sticks } => change.set_stick_backups(sticks),
            Self::SetPortalName { name } => change.set_portal_name(name),
            Self::SetTimeZone { zone } => change.set_time_zone(zone),
            Self::SetShowCode { code } => change.set_show_code(code),
            Self::ChangeHttps { change: how } => change.change_https(how),
        }
        Ok(())
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(match self {
            Self::SetSleep { .. } => Permission::ChangeFunctions,
            Self::SetShowCode { .. } => Permission::Teach,
            Self::SetLights { .. }
            | Self::SetGateway { .. }
            | Self::SetStickBackups { .. }
            | Self::SetPortalName { .. }
            | Self::SetTimeZone { .. }
            | Self::ChangeHttps { .. } => Permission::ChangeNodes,
        })
    }

    fn first_release(&self) -> Release {
        match self {
            Self::SetLights { .. } => Release::V0_1,
            Self::SetSleep { .. }
            | Self::SetGateway { .. }
            | Self::SetStickBackups { .. }
            | Self::SetPortalName { .. }
            | Self::SetTimeZone { .. }
            | Self::SetShowCode { .. }
            | Self::ChangeHttps { .. } => Release::V0_6,
        }
    }
}

impl fmt::Display for SettingsAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SetLights { settings } => {
                write!(f, "set the status light brightness to {}%", settings.brightness)
            }
            Self::SetSleep { after_s: Some(after) } => write!(f, "let functions sleep after {after} s"),
            Self::SetSleep { after_s: None } => f.write_str("let only functions with a sleep label sleep"),
            Self::SetGateway { .. } => f.write_str("change the gateway settings"),
            Self::SetStickBackups { sticks: Some(_) } => f.write_str("enable backups to USB sticks"),
            Self::SetStickBackups { sticks: None } => f.write_str("disable backups to USB sticks"),
            Self::SetPortalName { .. } => f.write_str("set the portal name"),
            Self::SetTimeZone { .. } => f.write_str("set the time zone"),
            Self::SetShowCode { code: Some(_) } => f.write_str("create a projector link"),
            Self::SetShowCode { code: None } => f.write_str("revoke the projector link"),
            Self::ChangeHttps { change } => f.write_str(match change {
                HttpsChange::Authority(_) => "store the HTTPS certificate authority",
                HttpsChange::Given(Some(_)) => "store an HTTPS certificate",
                HttpsChange::Given(None) => "remove the HTTPS certificate",
                HttpsChange::Only(true) => "serve only HTTPS",
                HttpsChange::Only(false) => "serve both HTTP and HTTPS",
            }),
        }
    }
}
