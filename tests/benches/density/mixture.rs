//! Generates mixtures of functions, and the order in which they are called, from the seed.

use std::iter;

use fastrand::Rng;

use crate::{
    function::Function,
    options,
    sorts::{Language, Sort},
};

pub(crate) struct Mixture {
    pub(crate) count: usize,
    /// Each entry gets an equal share of the functions.
    pub(crate) sorts: &'static [&'static [Sort]],
    pub(crate) memory_limits: &'static [Option<&'static str>],
    /// Whether a tenth of the Python functions have a wheel, and a tenth a data file.
    pub(crate) has_files: bool,
}

impl Mixture {
    /// Returns the functions. Each property is independent of the others and of the position in the list.
    pub(crate) fn functions(&self) -> Vec<Function> {
        let mut random = Rng::with_seed(options::seed());
        // Shuffling keeps the shares exact for every seed.
        let choices = [
            self.sorts.len(),
            self.memory_limits.len(),
            options::namespaces(),
            5,
            4,
            10,
            10,
        ];
        let decks = choices.map(|choices| {
            let mut deck = Vec::from_iter((0..choices).cycle().take(self.count));
            random.shuffle(&mut deck);
            deck
        });
        let function = |number: usize| {
            let [sorts, limit, namespace, script, secret, wheel, data] =
                decks.each_ref().map(|deck| deck[number]);
            let sort = *random.choice(self.sorts[sorts]).expect("no list is empty");
            let is_python = sort.language == Language::Python;
            Function {
                sort,
                memory_limit: self.memory_limits[limit],
                is_script: is_python && script == 0,
                has_secret: secret == 0,
                has_wheel: is_python && self.has_files && wheel == 0,
                has_data: is_python && self.has_files && data == 0,
                ..Function::empty(&format!("f-{number}"), namespace)
            }
        };
        (0..self.count).map(function).collect()
    }
}

#[derive(Clone, Copy)]
pub(crate) enum Popularity {
    Equal,
    /// The function of rank `k` gets `1 / k` times the calls of the most popular one.
    Zipf,
}

impl Popularity {
    /// Picks `functions` at random. Their ranks are unrelated to the order of deployment.
    pub(crate) fn pick(self, functions: &[Function]) -> impl Iterator<Item = &Function> {
        let mut random = Rng::with_seed(!options::seed());
        let mut ranked = Vec::from_iter(functions);
        random.shuffle(&mut ranked);
        let mut total = 0.0;
        let bounds = Vec::from_iter((1..=ranked.len()).map(|rank| {
            total += match self {
                Self::Equal => 1.0,
                Self::Zipf => 1.0 / rank as f64,
            };
            total
        }));
        iter::repeat_with(move || {
            let point = random.f64() * total;
            ranked[bounds.partition_point(|bound| *bound < point)]
        })
    }
}
