//! Cuts the power at random moments of everything that writes to a card. Afterwards, all that was acknowledged must be
//! there and run without help.
//!
//! `BRAMBLE_CUTS` sets the number of cuts, and `BRAMBLE_CUT_SEED` the seed. The seed decides what is cut and when, but
//! the machine's speed decides how far the work has got by then.

mod operations;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, thread,
    time::{Duration, Instant},
};

use fastrand::Rng;
use fixtures::update::PUBLIC_KEY;
use serde_json::{Value, json};
use tests::demo::Client;

use super::{
    registry::Registries,
    site::{Site, TIMEOUT, deploy},
};
use operations::{APP, OPERATIONS};

/// The share of cuts that a second one follows during the recovery, and the latest moment for that.
const SECOND_CUT: (f64, Duration) = (0.25, Duration::from_millis(2500));

/// A bramble from its first start, and everything that it has acknowledged.
struct Sweep {
    site: Site,
    registries: Registries,
    random: Rng,
    /// The number of cuts so far, without second ones. It also makes names unique.
    cuts: usize,
    /// The response of each function.
    responses: BTreeMap<String, String>,
    /// The checksums of the files that the app has synced. Empty until it is deployed.
    files: String,
    /// The images on each Pi that were intact after a cut.
    proven: BTreeSet<(usize, String)>,
}

impl Sweep {
    fn pis(&self) -> Vec<usize> {
        Vec::from_iter(0..self.site.rack.pis.len())
    }

    fn power_on(&mut self, pi: usize) {
        self.registries.serve(&self.site.rack.lan.hosts[pi]);
        self.site.rack.power_on(pi);
    }

    /// Runs `work`, and cuts the power of `victims` within the time that it usually takes. Returns its result.
    fn cut<T: Send>(
        &mut self,
        victims: &[usize],
        usual: Duration,
        work: impl FnOnce(Client) -> T + Send,
    ) -> T {
        let (client, delay) = (self.site.client(), usual.mul_f64(self.random.f64()));
        let again = (self.random.f64() < SECOND_CUT.0).then(|| SECOND_CUT.1.mul_f64(self.random.f64()));
        let keeps_names = self.random.bool();
        self.site
            .rack
            .pis
            .iter_mut()
            .for_each(|pi| pi.keeps_names = keeps_names);
        println!(
            "  cut {victims:?} after {delay:.2?}, and again after {again:.2?}; keeps names: {keeps_names}"
        );
        self.cuts += 1;
        thread::scope(|scope| {
            let work = scope.spawn(|| work(client));
            for delay in [delay].into_iter().chain(again) {
                thread::sleep(delay);
                self.site.rack.cut_power_to(victims);
                victims.iter().for_each(|pi| self.power_on(*pi));
            }
            victims
                .iter()
                .for_each(|pi| self.site.rack.bramble.lan.hosts[*pi].repair_docker_if_failed());
            work.join().unwrap()
        })
    }

    /// Starts each Pi for the first time, and cuts while it founds or joins the bramble and creates a runtime.
    fn first_start(&mut self) {
        for pi in self.pis() {
            println!("{}: first start", self.cuts + 1);
            let host = &mut self.site.rack.bramble.lan.hosts[pi];
            let key = host.folder().join("update.pub");
            fs::write(&key, PUBLIC_KEY).unwrap();
            host.environment
                .push(("BRAMBLE_UPDATE_KEY", key.display().to_string()));
            self.power_on(pi);
            let name = format!("python-{pi}");
            let source = json!({"runtime": "python", "files": {"handler.py": "print('hello')"}});
            let node = self
                .site
                .rack
                .wait("the node's name", || self.site.rack.lan.hosts[pi].name());
            let deployment =
                json!({"service": name, "source": source, "constraints": [format!("node={node}")]});
            let usual = Duration::from_secs(if pi == 0 { 8 } else { 4 });
            self.cut(&[pi], usual, |client| deploy(&client, &deployment));
            self.site.responds(&name, "hello\n");
            self.responses.insert(name, "hello\n".to_owned());
        }
        self.check(&[]);
    }

    fn images(&self) -> Vec<(usize, String)> {
        let on_pi = |pi| {
            let ids = self
                .site
                .rack
                .engine(pi)
                .docker(&["images", "--quiet", "--no-trunc"])
                .unwrap();
            Vec::from_iter(ids.lines().map(|id| (pi, id.to_owned())))
        };
        self.pis().into_iter().flat_map(on_pi).collect()
    }

    /// Checks everything that was acknowledged. `survivors` are the images that were there before the last cut.
    fn check(&mut self, survivors: &[(usize, String)]) {
        let rack = &self.site.rack;
        rack.wait_until_up();
        for (name, response) in &self.responses {
            self.site.responds(name, response);
        }
        if !self.files.is_empty() {
            assert_eq!(self.checksums(APP), self.files);
        }
        let archive = format!("{}/saved.tar", rack.lan.hosts[0].folder().display());
        for image in self
            .images()
            .into_iter()
            .filter(|image| !self.proven.contains(image))
        {
            // Docker compares each file with its checksum. An unacknowledged image may have been removed meanwhile.
            let saved = rack
                .engine(image.0)
                .docker(&["save", "--output", &archive, &image.1]);
            assert!(
                saved.is_ok() || !self.images().contains(&image),
                "{image:?}: {saved:?}"
            );
        }
        self.proven.extend(survivors.iter().cloned());
        // A repair would hide that an acknowledged image was not durable.
        let activity = self.site.activity();
        assert!(!activity.contains("was damaged"), "{activity}");
    }

    /// Waits until an app runs, and returns the checksums of its files.
    fn checksums(&self, app: &str) -> String {
        self.exec(app, "cd /data; md5sum *")
    }

    fn exec(&self, app: &str, script: &str) -> String {
        let rack = &self.site.rack;
        rack.wait(&format!("app {app} to run `{script}`"), || {
            let (status, containers) = (rack.app(app)["status"].clone(), rack.containers(app));
            match &containers[..] {
                [(pi, id)] if status == "running" => {
                    rack.engine(*pi).docker(&["exec", id, "sh", "-ec", script])
                }
                _ => Err(format!("it is {status}, in {containers:?}")),
            }
        })
    }

    /// Repeats a request until it succeeds, as a user would after a cut.
    fn repeat(&self, request: impl Fn(&Client) -> Result<Value, String>) -> Value {
        wait::Wait::up_to(TIMEOUT).until("the request to succeed", || request(&self.site.client()))
    }
}

fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|value| value.parse().unwrap())
}

#[test]
fn everything_that_was_acknowledged_survives_random_cuts() {
    let seed = setting("BRAMBLE_CUT_SEED").unwrap_or(1);
    let wanted = setting("BRAMBLE_CUTS").map_or(OPERATIONS.len() + 2, |cuts| cuts.try_into().unwrap());
    let (mut random, mut cuts, started) = (Rng::with_seed(seed), 0, Instant::now());
    println!("seed {seed}");
    for count in [2, 1].into_iter().cycle() {
        let Some(site) = Site::new(count).filter(|_| cuts < wanted) else {
            break;
        };
        let mut sweep = Sweep {
            site,
            registries: Registries::new(),
            random: random.fork(),
            cuts,
            responses: BTreeMap::new(),
            files: String::new(),
            proven: BTreeSet::new(),
        };
        sweep.first_start();
        // Each bramble goes through all operations, and then through the usual ones again in a random order.
        let mut again = [&OPERATIONS[1..OPERATIONS.len() - 1]; 2].concat();
        sweep.random.shuffle(&mut again);
        for (name, pis, operation) in OPERATIONS.iter().chain(&again) {
            if *pis <= count && sweep.cuts < wanted {
                println!("{}: {name}, at {:.0?}", sweep.cuts + 1, started.elapsed());
                let survivors = sweep.images();
                operation(&mut sweep);
                sweep.check(&survivors);
            }
        }
        cuts = sweep.cuts;
    }
    println!("{cuts} cuts in {:.0?}", started.elapsed());
    assert!(
        cuts >= wanted || setting("BRAMBLE_CUTS").is_none(),
        "this computer cannot run the sweep"
    );
}
