//! Finds the Dockerfile stages that the final image depends on. BuildKit skips unneeded stages, such as tests, but the
//! classic builder builds every stage. This module performs no I/O.

use std::{collections::BTreeSet, iter};

/// The stages of a Dockerfile, in order.
#[derive(Debug)]
pub(super) struct Stages(Vec<Stage>);

#[derive(Debug)]
struct Stage {
    /// The stage's name in lower case, if it has one.
    name: Option<String>,
    /// The images and stages that this stage is based on or copies from.
    sources: Vec<String>,
}

/// Whether `instruction` begins a stage.
pub(super) fn begins_stage(instruction: &str) -> bool {
    let keyword = instruction.split_whitespace().next();
    keyword.is_some_and(|keyword| keyword.eq_ignore_ascii_case("FROM"))
}

impl Stages {
    /// Finds the stages in `instructions`, each of which is a single line.
    pub(super) fn read<'a>(instructions: impl Iterator<Item = &'a str>) -> Self {
        let mut stages: Vec<Stage> = Vec::new();
        for instruction in instructions {
            let mut words = instruction.split_whitespace().skip(1).peekable();
            let flags = iter::from_fn(|| words.next_if(|word| word.starts_with("--")));
            let copied: Vec<_> = flags.filter_map(|flag| flag.strip_prefix("--from=")).collect();
            if begins_stage(instruction) {
                stages.push(Stage {
                    sources: words.next().map(str::to_owned).into_iter().collect(),
                    // The name follows `AS`.
                    name: words.nth(1).map(str::to_lowercase),
                });
            } else if let Some(stage) = stages.last_mut() {
                stage.sources.extend(copied.into_iter().map(str::to_owned));
            }
        }
        Self(stages)
    }

    /// The number of stages.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the index of the stage that `source` refers to, by name or by number. Only stages before stage `number`
    /// are searched.
    pub(super) fn find(&self, source: &str, number: usize) -> Option<usize> {
        (0..number).find(|earlier| self.matches_source(*earlier, source))
    }

    /// Whether stage `number` starts without any files.
    pub(super) fn is_from_scratch(&self, number: usize) -> bool {
        let base = self.0[number].sources.first();
        base.is_some_and(|base| base == "scratch")
    }

    fn matches_source(&self, number: usize, source: &str) -> bool {
        let name = self.0[number].name.as_ref();
        name == Some(&source.to_lowercase()) || source == number.to_string()
    }

    /// Returns the numbers of the last stage and of all stages that it depends on.
    pub(super) fn needed(&self) -> BTreeSet<usize> {
        let mut needed: BTreeSet<_> = self.0.len().checked_sub(1).into_iter().collect();
        // One backward pass is enough, because a stage can refer only to earlier stages.
        for (number, stage) in self.0.iter().enumerate().rev() {
            if needed.contains(&number) {
                // A variable could refer to any earlier stage.
                let is_source = |earlier: &usize| {
                    let mut sources = stage.sources.iter();
                    sources.any(|source| source.contains('$') || self.matches_source(*earlier, source))
                };
                needed.extend((0..number).filter(is_source));
            }
        }
        needed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needed(dockerfile: &str) -> Vec<usize> {
        Stages::read(dockerfile.lines()).needed().into_iter().collect()
    }

    #[test]
    fn only_the_last_stage_and_its_dependencies_are_needed() {
        let tested = "ARG V=3\nFROM w AS watchdog\nFROM --platform=x python:$V AS Build\nCOPY --from=watchdog /a /b\n\
                      FROM build AS test\nRUN tox\nFROM build AS ship\n";
        assert_eq!(needed(tested), [0, 1, 3]);
        assert_eq!(
            needed("FROM a\nFROM b\nFROM c\nCOPY --chown=x --from=1 /a /b\n"),
            [1, 2]
        );
        assert_eq!(
            needed("FROM a AS small\nFROM b AS large\nFROM $SIZE\n"),
            [0, 1, 2],
            "the variable could refer to either stage"
        );
        assert!(needed("RUN x\n").is_empty());
    }
}
