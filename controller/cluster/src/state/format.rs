//! Chooses the oldest format that can hold the state, so that earlier releases refuse data that they would ignore and
//! then lose (docs/internals/decisions/0023-versions-side-by-side.md).

use std::sync::Arc;

use api::encoding::versioned::Versioned;

use super::{State, versions::Release};
use crate::{
    functions::{Function, spec_release},
    lessons::Pupil,
};

impl Versioned for State {
    const NAME: &'static str = "state";
    const VERSION: u32 = 1;
    const NEWEST: u32 = Release::CURRENT.state_version();
    const EXACT: bool = true;

    fn version(&self) -> u32 {
        self.release().state_version().max(self.version_in_0_6())
    }
}

impl State {
    /// Returns the first release that can hold everything in the state that is newer than 0.6.
    pub fn release(&self) -> Release {
        let functions = self.functions.values();
        let namespaces = self.namespaces.values();
        let pupils = namespaces
            .clone()
            .filter_map(|namespace| namespace.pupil.as_ref());
        Release::newest([
            Release::newest(functions.clone().map(|function| spec_release(&function.spec))),
            Release::V0_10.when(functions.clone().any(|function| function.fallback.is_some())),
            Release::newest(functions.map(|function| function.source_release())),
            Release::newest(namespaces.map(|namespace| namespace.release())),
            Release::newest(pupils.map(Pupil::release)),
            Release::newest(self.lessons.values().map(|lesson| lesson.release())),
            Release::newest(self.tokens.values().map(|token| token.release())),
            self.retained.release(),
            Release::V0_9.when(self.exempts_handouts),
            Release::V0_9.when(!self.replacements.is_empty()),
            self.apps.release(),
            self.settings.release(),
            Release::V0_7.when(self.mqtt.is_some()),
            Release::V0_7.when(self.updates.has_system()),
            Release::V0_7.when(!self.packages.is_unused()),
            Release::V0_8.when(self.problems.is_configured()),
            Release::V0_8.when(!self.queue.events.is_unused()),
            Release::V0_8.when(self.exempt_from_pause.is_some()),
        ])
    }

    /// Returns the version that release 0.6 would write. It has five, and this list never changes.
    fn version_in_0_6(&self) -> u32 {
        let settings = &self.settings;
        let strings = [&settings.portal_name, &settings.time_zone, &settings.show_code];
        let has_orders = self.nodes.values().any(|node| node.is_evacuating());
        let has_source =
            |function: &Arc<Function>| function.source.is_some() || !function.earlier_sources.is_empty();
        let has_access_data = !self.tokens.is_empty()
            || !self.card_passwords.is_empty()
            || !self.namespaces.is_empty()
            || !self.lessons.is_empty()
            || self.users.values().any(|user| user.namespaces.is_some());
        if strings.iter().any(|string| string.is_some()) || !settings.https.is_unused() {
            5
        } else if has_orders || !self.updates.is_unused() || settings.sticks.is_some() {
            4
        } else if has_access_data
            || !self.kv.is_empty()
            || self.functions.values().any(has_source)
            || !settings.gateway.is_usual()
        {
            3
        } else if !self.queue.is_unused() || settings.sleep_after_s.is_some() {
            2
        } else {
            1
        }
    }
}
