//! The steps in which the bramble forgets something, and what the owner does afterwards.

use std::collections::BTreeMap;

use api::Generation;
use cluster::{
    AppAction, LeaderMemory, Recovery, State,
    apps::{
        AppChange,
        copies::{found, giving_up::reuse},
        update::Edition,
        view,
    },
    sealed::Sealed,
};

use super::{
    super::{
        super::{Leader, facts, pi},
        decisions::{self, Timers},
        oracle::Automatic,
        pis::Kind,
    },
    CARD_MIB, World, edition, edition_of,
};

/// What a controller knew when it was switched off.
pub(super) struct Snapshot {
    state: State,
    automatic: BTreeMap<Generation, Automatic>,
    second: u64,
}

impl World {
    pub(super) fn reinstall_with_new_password(&mut self) -> Result<(), String> {
        let old = self.leader.shop().edition();
        let new = Edition {
            definition: Sealed(format!("password-{}", self.leader.second)),
            ..old.clone()
        };
        (self.previous, self.is_long_running) = (None, false);
        self.leader.change(AppChange::Remove { volumes: false });
        match reuse(&self.leader.state, "shop", None, &new, |kept| {
            kept.definition == new.definition
        }) {
            Some(reuse) if reuse.is_update => {
                self.leader.does(reuse.recreate);
                self.settle();
                self.update(new, false);
                (self.previous, self.is_long_running) = (None, false);
            }
            _ => self.deploy(new, false),
        }
        let rollback = self.leader.shop().updates.earlier.as_ref();
        let is_kept = rollback.is_some_and(|earlier| earlier.edition.definition == old.definition);
        is_kept
            .then_some(())
            .ok_or_else(|| "the old password is gone".to_owned())
    }

    pub(super) fn fall_behind(&mut self) {
        self.behind = Some(Snapshot {
            state: self.leader.state.clone(),
            automatic: self.oracle.automatic.clone(),
            second: self.leader.second,
        });
    }

    pub(super) fn recover(&mut self) -> Result<(), String> {
        let Some(Snapshot {
            mut state,
            mut automatic,
            second,
        }) = self.behind.take()
        else {
            return Ok(());
        };
        state.recover(&Recovery {
            on: pi(1),
            by: "ada".to_owned(),
            at: self.leader.wall(),
            after: self.leader.state.epoch(),
            tie_breaker: 0,
        });
        automatic
            .values_mut()
            .for_each(|copy| copy.second += self.leader.second - second);
        self.leader.memory = LeaderMemory::new(&state, self.leader.now());
        self.leader.state = state;
        self.forget(automatic);
        let images = |world: &Self| {
            let data = world.pis.data(&world.leader.state, world.home())?;
            Some(data.label.as_ref()?.images.clone())
        };
        let before = images(self);
        self.settle();
        if before.is_some() && images(self) != before {
            return Err("an image ran on data that another one had used since".to_owned());
        }
        if self.pis.data(&self.leader.state, self.home()).is_none() {
            let copy = self.newest_copy()?;
            self.supply_definition(copy);
            self.switch(decisions::use_copy(&self.leader, copy));
        }
        self.answer_question();
        Ok(())
    }

    pub(super) fn reflash(&mut self) -> Result<(), String> {
        self.leader = Leader {
            second: self.leader.second,
            ..Leader::new()
        };
        (1..=3).for_each(|number| self.leader.admit(number, facts(number), CARD_MIB));
        (self.pis.bramble, self.behind) = (self.pis.bramble + 1, None);
        self.forget(BTreeMap::new());
        while self.tick() {}
        let copy = self.newest_copy()?;
        self.supply_definition(copy);
        self.switch(decisions::use_copy(&self.leader, copy));
        Ok(())
    }

    /// Makes the oracle judge deletions by what the leader still knows. The rows that are owed stay the same.
    fn forget(&mut self, automatic: BTreeMap<Generation, Automatic>) {
        (self.timers, self.previous, self.is_long_running) = (Timers::default(), None, false);
        let state = &self.leader.state;
        let copies = state
            .apps()
            .earlier_copies()
            .into_iter()
            .map(|copy| copy.location.generation);
        let earlier = copies.filter_map(|copy| Some((copy, self.pis.data(state, copy)?.rows.clone())));
        (self.oracle.earlier, self.oracle.automatic) = (earlier.collect(), automatic);
    }

    fn newest_copy(&self) -> Result<Generation, String> {
        let listed = view::list(self.leader.nodes(), self.leader.wall())
            .kept
            .into_iter();
        let mut copies = listed.map(|copy| copy.id.parse().unwrap());
        let copy = copies.find(|copy| self.pis.data(&self.leader.state, *copy).is_some());
        copy.ok_or_else(|| "no copy is listed".to_owned())
    }

    /// Supplies a definition with the images that a found copy's label names.
    pub(super) fn supply_definition(&mut self, copy: Generation) {
        if found::undescribed(self.leader.state.apps(), "shop", copy).is_ok() {
            let image = self
                .data(copy)
                .label
                .as_ref()
                .and_then(|label| label.images.get("db"));
            let edition =
                image.map_or_else(|| edition(Kind::Good, 0), |image| edition_of(image.name.clone()));
            self.leader.does(AppAction::DescribeCopy {
                copy,
                edition: Box::new(edition),
            });
        }
    }

    /// Deploys the images that last ran on the data, if the app is waiting for that decision.
    pub(super) fn answer_question(&mut self) {
        if let Some(label) = found::contradiction(self.leader.nodes(), self.leader.shop()) {
            let edition = edition_of(label.images["db"].name.clone());
            self.update(edition, false);
        }
    }
}
