//! A bramble of Pis whose cards can lose power.

use std::{ops::Deref, time::Duration};

use crate::{
    apps::Bramble,
    hosts::{Host, Lan, Pi},
};

const TIMEOUT: Duration = Duration::from_secs(240);

/// A [`Bramble`] with a [`Pi`] for each host.
#[derive(Debug)]
pub struct Rack {
    /// The hosts.
    pub bramble: Bramble,
    /// Their cards and daemons, in the same order.
    pub pis: Vec<Pi>,
}

impl Deref for Rack {
    type Target = Bramble;

    fn deref(&self) -> &Bramble {
        &self.bramble
    }
}

impl Rack {
    /// Returns `count` Pis with new cards, which are off. Returns `None` if network namespaces are not available.
    pub fn new(count: usize) -> Option<Self> {
        let pis = Vec::from_iter((0..count).map(|_| Pi::with_new_card()));
        let mut lan = Lan::create()?;
        lan.add(count, "");
        pis.iter()
            .zip(&mut lan.hosts)
            .for_each(|(pi, host)| pi.install(host));
        let bramble = Bramble { lan };
        Some(Self { bramble, pis })
    }

    /// Like [`Self::new`], but starts the Pis.
    pub fn start(count: usize) -> Option<Self> {
        let mut rack = Self::new(count)?;
        rack.start_all();
        Some(rack)
    }

    /// Starts the Pis for the first time, and waits until they have formed a bramble.
    pub fn start_all(&mut self) {
        self.power_on(0);
        self.lan.wait_for_one_bramble(TIMEOUT);
        (1..self.pis.len()).for_each(|index| self.power_on(index));
        self.wait_until_up();
    }

    /// Starts a Pi, without waiting for it.
    pub fn power_on(&mut self, index: usize) {
        let (pi, host) = self.parts(index);
        pi.power_on(host);
    }

    /// Pulls a Pi's plug.
    pub fn cut_power(&mut self, index: usize) {
        let (pi, host) = self.parts(index);
        pi.cut_power(host);
    }

    /// Pulls the plugs of several Pis at the same moment.
    pub fn cut_power_to(&mut self, indexes: &[usize]) {
        indexes
            .iter()
            .for_each(|index| self.lan.hosts[*index].pause(true));
        indexes.iter().for_each(|index| self.lan.hosts[*index].stop_all());
        indexes.iter().for_each(|index| self.cut_power(*index));
    }

    /// Pulls a Pi's plug, starts it again and waits for it.
    pub fn power_cycle(&mut self, index: usize) {
        self.cut_power(index);
        self.power_on(index);
        self.wait_until_up();
    }

    /// Waits until every Pi is in the bramble and its Docker responds.
    pub fn wait_until_up(&self) {
        (0..self.pis.len()).for_each(|index| self.engine(index).wait());
        self.lan.wait_for_one_bramble(TIMEOUT);
    }

    fn parts(&mut self, index: usize) -> (&mut Pi, &mut Host) {
        (&mut self.pis[index], &mut self.bramble.lan.hosts[index])
    }
}

impl Drop for Rack {
    fn drop(&mut self) {
        for (pi, host) in self.pis.iter_mut().zip(&mut self.bramble.lan.hosts) {
            pi.kill(host);
        }
    }
}
