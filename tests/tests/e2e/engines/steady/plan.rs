//! The versions of the function `shop`, and a random sequence of changes that leads through them.

use std::{collections::BTreeMap, fs, path::Path};

use fastrand::Rng;

/// A part of a version, which carries the number of the change that last touched it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Handler,
    Module,
    Data,
    Variable,
}

/// A reason why a version does not work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Syntax,
    Import,
    Variable,
    Data,
    NoHandler,
    /// The folder is past a limit, so it never becomes a version.
    TooLarge,
}

impl Fault {
    const ALL: [Self; 6] = [
        Self::Syntax,
        Self::Import,
        Self::Variable,
        Self::Data,
        Self::NoHandler,
        Self::TooLarge,
    ];

    fn part(self) -> Part {
        match self {
            Self::Syntax | Self::NoHandler => Part::Handler,
            Self::Import => Part::Module,
            Self::Variable => Part::Variable,
            Self::Data | Self::TooLarge => Part::Data,
        }
    }

    /// Returns text that the explanation must contain. The lines are those of [`Version::code`].
    pub(super) fn explanation(self) -> &'static str {
        match self {
            Self::Syntax | Self::NoHandler => "handler.py, line 2",
            Self::Import => "shelf.py, line 1",
            Self::Variable => "shelf.py, line 2",
            Self::Data => "shelf.py, line 3",
            Self::TooLarge => "8 MiB",
        }
    }
}

/// The code, files and settings of the function.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Version {
    handler: usize,
    module: usize,
    data: usize,
    data_name: usize,
    variable: usize,
    pub(super) fault: Option<Fault>,
}

impl Version {
    /// Returns `broken` if the version has this `fault`, and otherwise `healthy`.
    fn unless(&self, fault: Fault, healthy: &'static str, broken: &'static str) -> &'static str {
        if self.fault == Some(fault) {
            broken
        } else {
            healthy
        }
    }

    /// Returns the source files. A call reads the data again, so it notices files that change beneath running code.
    pub(super) fn code(&self) -> BTreeMap<&'static str, String> {
        let name = self.unless(Fault::NoHandler, "handle", "handler");
        let colon = self.unless(Fault::Syntax, ":", "");
        let handler = format!(
            "import shelf
def {name}(event, context){colon}
    return 'handler={} ' + shelf.describe()
",
            self.handler
        );
        let missing = self.unless(Fault::Import, "", ", no_such_module");
        let module = format!(
            "import glob, os, time{missing}
VARIABLE = int(os.environ['STAMP'])
DATA = int(open(glob.glob('*.bin')[0], 'rb').read()[2:])

def describe():
    time.sleep(0.01)
    files = [name + ':' + open(name, 'rb').read()[2:].decode() for name in glob.glob('*.bin')]
    return 'module={} variable=%d data=%d files=%s' % (VARIABLE, DATA, ','.join(files))
",
            self.module
        );
        BTreeMap::from([("handler.py", handler), ("shelf.py", module)])
    }

    /// Returns the value of the variable `STAMP`.
    pub(super) fn variable(&self) -> String {
        format!("{}{}", self.variable, self.unless(Fault::Variable, "", "x"))
    }

    /// Replaces the contents of `folder` with the version's files.
    pub(super) fn write(&self, folder: &Path) {
        _ = fs::remove_dir_all(folder);
        fs::create_dir(folder).unwrap();
        for (name, text) in self.code() {
            fs::write(folder.join(name), text).unwrap();
        }
        let stamp = format!("{}{}", self.data, self.unless(Fault::Data, "", "x"));
        let data = [&[0, 0xff], stamp.as_bytes()].concat();
        fs::write(folder.join(format!("stock-{}.bin", self.data_name)), data).unwrap();
        if self.fault == Some(Fault::TooLarge) {
            fs::write(folder.join("film"), "x".repeat(9 << 20)).unwrap();
        }
    }

    /// Returns the response to a call, or `None` if the version does not work.
    pub(super) fn response(&self) -> Option<String> {
        self.fault.is_none().then(|| {
            format!(
                "handler={} module={} variable={} data={3} files=stock-{4}.bin:{3}",
                self.handler, self.module, self.variable, self.data, self.data_name
            )
        })
    }

    fn stamp(&mut self, part: Part, number: usize, rng: &mut Rng) {
        match part {
            Part::Handler => self.handler = number,
            Part::Module => self.module = number,
            Part::Variable => self.variable = number,
            Part::Data if rng.bool() => (self.data, self.data_name) = (number, number),
            Part::Data => self.data = number,
        }
    }
}

/// The way in which a change is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Up,
    /// The editor's **Save**.
    Save,
    /// A request that changes one setting.
    Patch,
    /// `bramble rollback`, to the version that the change with this number made.
    Rollback(usize),
}

impl Route {
    fn parts(self) -> &'static [Part] {
        match self {
            Self::Save => &[Part::Handler, Part::Module],
            Self::Patch => &[Part::Variable],
            Self::Up | Self::Rollback(_) => &[Part::Handler, Part::Module, Part::Data, Part::Variable],
        }
    }
}

/// One step of the plan.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    /// Its position in the plan.
    pub(super) number: usize,
    pub(super) version: Version,
    pub(super) route: Route,
    /// Whether the next change follows without waiting for this one's trial.
    pub(super) is_hurried: bool,
}

impl Change {
    fn up(number: usize, version: Version) -> Self {
        Self {
            number,
            version,
            route: Route::Up,
            is_hurried: false,
        }
    }
}

/// Returns the first deployment and `count` changes, of which a third are broken. Every fault and route occurs.
pub(super) fn draw(count: usize, rng: &mut Rng) -> Vec<Change> {
    assert!(count / 3 >= Fault::ALL.len());
    loop {
        let plan = draw_any(count, rng);
        if is_varied(&plan) {
            return plan;
        }
    }
}

fn draw_any(count: usize, rng: &mut Rng) -> Vec<Change> {
    // The first change is of code alone, so that every run compares the replicas at least once.
    let edited = Version {
        handler: 1,
        ..Version::default()
    };
    let mut plan = vec![Change::up(0, Version::default()), Change::up(1, edited)];
    let mut faults = Vec::from_iter(Fault::ALL.map(Some).into_iter().cycle().take(count.div_ceil(3)));
    faults.resize(count - 1, None);
    rng.shuffle(&mut faults);
    for fault in faults {
        let change = next(&plan, fault, rng);
        plan.push(change);
    }
    plan
}

/// Draws a change after which the function has this `fault`.
fn next(plan: &[Change], fault: Option<Fault>, rng: &mut Rng) -> Change {
    let mut deployed = plan
        .iter()
        .rev()
        .filter(|change| change.version.fault != Some(Fault::TooLarge));
    let (number, latest) = (plan.len(), deployed.next().unwrap().version);
    // The bramble keeps ten versions, and a change that is repeated after an election can use up several.
    let mut recent = deployed.take(3);
    let earlier = recent.find(|change| change.version.fault == fault && change.version != latest);
    let wish = match (rng.u8(..10), earlier) {
        (0, Some(earlier)) => {
            return Change {
                route: Route::Rollback(earlier.number),
                ..Change::up(number, earlier.version)
            };
        }
        (1 | 2, _) => Route::Save,
        (3, _) => Route::Patch,
        _ => Route::Up,
    };
    // A fault that stays need not be touched, so other parts can change on top of it.
    let moved = [latest.fault, fault]
        .into_iter()
        .flatten()
        .filter(|_| latest.fault != fault);
    let mut parts = Vec::from_iter(moved.map(Fault::part));
    let is_possible = parts.iter().all(|part| wish.parts().contains(part));
    let route = if is_possible { wish } else { Route::Up };
    parts.extend(route.parts().iter().filter(|_| rng.u8(..3) == 0));
    if parts.is_empty() {
        parts.extend(rng.choice(route.parts()));
    }
    let mut version = Version { fault, ..latest };
    for part in parts {
        version.stamp(part, number, rng);
    }
    Change {
        number,
        version,
        route,
        is_hurried: fault != Some(Fault::TooLarge) && rng.u8(..4) == 0,
    }
}

fn is_varied(plan: &[Change]) -> bool {
    let count = |matches: &dyn Fn(&Change) -> bool| plan.iter().filter(|change| matches(change)).count();
    let is_broken = |change: &Change| change.version.fault.is_some();
    let is_rollback = |change: &Change| matches!(change.route, Route::Rollback(_));
    count(&|change| change.route == Route::Up) > plan.len() / 2
        && count(&|change| change.route == Route::Save) > 0
        && count(&|change| change.route == Route::Patch) > 0
        && count(&is_rollback) > 0
        && count(&|change| change.is_hurried && is_broken(change)) > 0
        && count(&|change| change.is_hurried && !is_broken(change)) > 0
        && count(&|change| !change.is_hurried && is_broken(change)) >= plan.len() / 5
        && count(&|change| !change.is_hurried && !is_broken(change) && !is_rollback(change)) >= plan.len() / 3
}
