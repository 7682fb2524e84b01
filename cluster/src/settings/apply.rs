//! The portal's name, the time zone, the projector's link, and HTTPS.

use crate::settings::https::HttpsChange;
use crate::state::apply::Change;

impl Change<'_> {
    pub(crate) fn set_portal_name(&mut self, name: Option<String>) {
        if self.state.portal_name != name {
            self.state.portal_name = name;
            let text = format!("The portal is now called {}.", self.state.shown_name());
            self.record(None, None, text);
        }
    }

    pub(crate) fn set_time_zone(&mut self, zone: Option<String>) {
        if self.state.time_zone != zone {
            let text = match &zone {
                Some(zone) => format!("The time zone is now {zone}."),
                None => "The time zone is that of the cards again.".to_owned(),
            };
            self.state.time_zone = zone;
            self.record(None, None, text);
        }
    }

    pub(crate) fn set_show_code(&mut self, code: Option<String>) {
        if self.state.show_code != code {
            let text = match code {
                Some(_) => "There is a new link for the projector.",
                None => "The link for the projector no longer works.",
            };
            self.state.show_code = code;
            self.record(None, None, text.to_owned());
        }
    }

    /// Nodes see in their routes that they have to ask for certificates again.
    pub(crate) fn change_https(&mut self, change: HttpsChange) {
        let https = &mut self.state.https;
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
