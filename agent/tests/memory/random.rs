//! Writes a random script for each seed.

use api::functions::source::Runtime;
use fastrand::Rng;

use crate::script::{Act, Condition, Function, Ms, PI_3, PI_ZERO, Script, Style, Work};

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
            let capacity = self.pick(&[PI_3, PI_3, PI_ZERO]);
            let room = self.pick(&[140, 140, 180, PI_ZERO]);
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
        Function {
            namespace: NAMESPACES[self.rng.usize(..self.namespaces)],
            used_mib: function.mib / self.rng.u32(1..=3),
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
        match self.rng.u8(..14) {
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
            9 | 10 => self.add_fault(time),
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
        let condition = self.pick(&[Condition::Slow, Condition::Hung, Condition::Dead]);
        self.script.at(time, Act::Engine { pi, condition });
        let end = time + self.pick(&[1500, 6000, 14_000]);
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

    fn choose_steady(&mut self, mut room: u32) {
        let mut candidates: Vec<_> = self.script.functions.iter().enumerate().collect();
        self.rng.shuffle(&mut candidates);
        for (index, function) in candidates {
            // A job leaves several replicas behind, which need not fit.
            let has_job = self.script.acts.iter().any(|(_, act)| {
                matches!(act, Act::Call(Work { function, style: Style::Job(_), .. }) if *function == index)
            });
            if function.mib <= room && !has_job {
                room -= function.mib;
                self.script.steady.push(index);
            }
        }
    }
}
