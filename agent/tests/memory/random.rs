//! Writes a random script for each seed.

use api::functions::source::Runtime;
use fastrand::Rng;

use crate::script::{Act, Condition, Function, Ms, PI_3, PI_4, PI_ZERO, Script, Style, Work};

const NAMESPACES: [&str; 3] = ["ada", "ben", "cy"];

/// The most MiB that reserved functions and a late app can take from one Pi.
const RESERVATIONS: u32 = 72;

pub(crate) fn script(seed: u64) -> Script {
    let mut author = Author {
        rng: Rng::with_seed(seed),
        script: Script::default(),
        namespaces: 1,
    };
    author.namespaces = author.rng.usize(1..=NAMESPACES.len());
    let smallest = author.add_pis();
    for _ in 0..author.rng.usize(5..10) + author.script.pis.len() {
        let function = author.function();
        author.script.deploy(200, function);
    }
    if author.rng.bool() {
        let function = Function {
            reserved: author.rng.u32(1..=2),
            used_mib: author.pick(&[24, 24, 36]),
            ..Function::python()
        };
        author.script.deploy(100, function);
    }

    // After the longer pause, the first calls find frozen replicas.
    let mut time = author.pick(&[1000, 5000, 5000, 36_000]);
    if author.rng.u8(..4) == 0 {
        author
            .script
            .at(time + author.rng.u64(..5000), Act::App { pi: 0, mib: 24 });
    }
    for _ in 0..author.rng.u32(3..7) {
        author.add_episode(time);
        time += author.rng.u64(..2500);
    }
    author.choose_steady(smallest - RESERVATIONS);
    author.script
}

struct Author {
    rng: Rng,
    script: Script,
    namespaces: usize,
}

impl Author {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.usize(..choices.len())]
    }

    /// Adds Pis whose apps leave room for only a few functions, and returns the smallest room.
    fn add_pis(&mut self) -> u32 {
        let mut smallest = u32::MAX;
        for pi in 0..self.pick(&[1, 1, 2, 2, 3]) {
            let capacity = self.pick(&[PI_3, PI_3, PI_ZERO, PI_ZERO, PI_4]);
            let room = self.pick(&[140, 140, 180, PI_ZERO, 600]).min(capacity);
            self.script.pis.push(capacity);
            if room < capacity {
                self.script.at(
                    50,
                    Act::App {
                        pi,
                        mib: capacity - room,
                    },
                );
            }
            smallest = smallest.min(room);
        }
        smallest
    }

    fn function(&mut self) -> Function {
        let function = match self.rng.u8(..10) {
            0..5 => Function::python(),
            5 => Function {
                mib: 48,
                limit_mib: 256,
                ..Function::python()
            },
            6 => Function {
                runtime: Some(Runtime::JavaScript),
                mib: 16,
                ..Function::python()
            },
            _ => Function::image(self.pick(&[32, 64, 64, 120])),
        };
        let is_image = function.runtime.is_none();
        let greed = self.pick(&[0, 0, 0, 0, 0, 40, 80]);
        Function {
            namespace: NAMESPACES[self.rng.usize(..self.namespaces)],
            used_mib: greed.max(function.mib / self.rng.u32(1..=3)),
            limit_mib: greed.max(function.limit_mib),
            boot_ms: if is_image {
                self.pick(&[50, 50, 50, 2000, 8000])
            } else {
                50
            },
            pull_ms: if is_image {
                self.pick(&[0, 0, 0, 0, 12_000])
            } else {
                0
            },
            idle_s: self.pick(&[10, 900, 900, 900]),
            ..function
        }
    }

    fn work(&mut self) -> Work {
        let function = self.rng.usize(..self.script.functions.len());
        Work::new(function, self.pick(&[10, 10, 100, 700, 3000]))
    }

    fn call(&mut self, time: Ms, work: Work) {
        self.script.at(time + self.rng.u64(..200), Act::Call(work));
    }

    fn add_episode(&mut self, time: Ms) {
        let work = self.work();
        let all = 0..self.script.functions.len();
        let has_source = self.script.functions[work.function].runtime.is_some();
        match self.rng.u8(..17) {
            // Every function calls the same helper.
            0 | 1 => all.for_each(|caller| self.call(time, Work::new(caller, 1000).calling(work.clone()))),
            2 => {
                for _ in 0..3 {
                    let chain = self.work().calling(self.work());
                    let tree = self.work().calling(chain).calling(self.work());
                    self.call(time, tree);
                }
            }
            3 | 4 => {
                let style = Style::Impatient(self.rng.u64(100..2000));
                self.call(time, Work::new(work.function, 5000).styled(style));
                all.for_each(|other| self.call(time + 2000, Work::new(other, 100)));
            }
            5 | 6 => {
                for _ in 0..4 {
                    let function = self.work().function;
                    self.call(time, Work::new(function, 8000).styled(Style::Console));
                }
            }
            7 if has_source => {
                let items = self.rng.u64(4..24);
                self.call(time, work.styled(Style::Job(items)));
            }
            8 => {
                self.script.at(time + 100, Act::Deploy(work.function));
                self.call(time, work);
            }
            9..=11 => self.add_fault(time),
            12 => self.add_crowd(time, work.function),
            _ => {
                let pause = self.pick(&[0, 300]);
                for turn in 0..10 {
                    let work = self.work();
                    self.call(time + turn * pause, work);
                }
            }
        }
    }

    /// Impairs an engine for a while, and deploys and calls a new function in the meantime.
    fn add_fault(&mut self, time: Ms) {
        let pi = self.rng.usize(..self.script.pis.len());
        let condition = self.pick(&[
            Condition::Slow,
            Condition::Crawling,
            Condition::Stuck,
            Condition::Hung,
            Condition::Dead,
        ]);
        self.script.at(time, Act::Engine { pi, condition });
        let end = time + self.pick(&[1500, 6000, 14_000, 45_000]);
        self.script.at(
            end,
            Act::Engine {
                pi,
                condition: Condition::Healthy,
            },
        );
        let function = self.function();
        let function = self.script.deploy(time + 500, function);
        self.call(time + 700, Work::new(function, 10));
    }

    /// Lets enough clients call `function` to scale it out, and sometimes updates it or takes memory away meanwhile.
    fn add_crowd(&mut self, time: Ms, function: usize) {
        let end = time + self.pick(&[6000, 20_000]);
        for _ in 0..self.pick(&[2, 12]) {
            self.call(time, Work::new(function, 900).styled(Style::Loop(end)));
        }
        let pi = self.rng.usize(..self.script.pis.len());
        if self.rng.bool() {
            self.script.at(time + 3000, Act::Intruder { pi, mib: 100 });
            self.script.at(end, Act::Intruder { pi, mib: 0 });
        } else {
            self.script.at(time + 3000, Act::Deploy(function));
        }
    }

    fn choose_steady(&mut self, mut room: u32) {
        let mut candidates: Vec<_> = self.script.functions.iter().enumerate().collect();
        self.rng.shuffle(&mut candidates);
        for (index, function) in candidates {
            // A job leaves several replicas behind, which need not fit.
            let has_job = self.script.acts.iter().any(|(_, act)| {
                matches!(act, Act::Call(Work { function, style: Style::Job(_), .. }) if *function == index)
            });
            // Nor can a slow start be over by the end of the warm-up.
            if function.charge_mib() <= room && !has_job && function.boot_ms + function.pull_ms < 1000 {
                room -= function.charge_mib();
                self.script.steady.push(index);
            }
        }
    }
}
