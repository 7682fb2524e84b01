//! Tracks findings, variables and the memory budget while a project is read.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    Message,
    apps::{File, Project},
    message,
    v1::{AppCheck, AppVariable, Finding, Verdict},
};

use crate::{
    messages::too_large,
    paths,
    yaml::{BUDGET, Node},
};

/// The maximum number of findings with the same verdict.
const MAX_FINDINGS: usize = 250;

pub(crate) struct Reader<'a> {
    pub(crate) project: &'a Project,
    pub(crate) check: AppCheck,
    /// The values for interpolation.
    pub(crate) values: BTreeMap<String, String>,
    pub(crate) variables: BTreeMap<String, AppVariable>,
    /// The variables that have been reported as missing.
    pub(crate) missing: BTreeSet<String>,
    /// The keys of the top-level volumes, secrets and configs that a service uses.
    pub(crate) used: BTreeSet<String>,
    pub(crate) loopback_ports: BTreeSet<api::apps::names::WebPort>,
    /// Whether a relative path leaves the project's folder through a link.
    pub(crate) leads_outside: &'a dyn Fn(&str) -> bool,
    /// The volumes that the app already uses.
    pub(crate) existing_volumes: BTreeSet<String>,
    spent: usize,
    counts: BTreeMap<Verdict, usize>,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(project: &'a Project) -> Self {
        Self {
            project,
            check: AppCheck::default(),
            values: project.variables.clone(),
            variables: BTreeMap::new(),
            loopback_ports: BTreeSet::new(),
            missing: BTreeSet::new(),
            used: BTreeSet::new(),
            leads_outside: &|_| false,
            existing_volumes: BTreeSet::new(),
            spent: 0,
            counts: BTreeMap::new(),
        }
    }

    /// Returns the texts of the Compose file and its override files.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let overrides = self.project.overrides.iter().map(|file| file.compose.as_str());
        [self.project.compose.as_str()].into_iter().chain(overrides)
    }

    pub(crate) fn has_refused(&self) -> bool {
        self.counts.contains_key(&Verdict::Refused)
    }

    pub(crate) fn report(&mut self, at: &Node, verdict: Verdict, reason: Message) {
        let count = self.counts.entry(verdict).or_default();
        *count += 1;
        let reason = match *count {
            ..MAX_FINDINGS => reason,
            MAX_FINDINGS => message!(
                "compose.more-findings",
                "further findings of this kind are not listed"
            ),
            _ => return,
        };
        let line = (at.line != 0).then_some(at.line);
        let file = at
            .file
            .checked_sub(1)
            .and_then(|index| self.project.overrides.get(index));
        self.check.findings.push(Finding {
            file: file.map(|file| file.name.clone()),
            line,
            key: at.key.clone(),
            verdict,
            reason: reason.into(),
        });
    }

    pub(crate) fn refuse(&mut self, at: &Node, reason: Message) {
        self.report(at, Verdict::Refused, reason);
    }

    pub(crate) fn ignore(&mut self, at: &Node, reason: Message) {
        self.report(at, Verdict::Ignored, reason);
    }

    pub(crate) fn change(&mut self, at: &Node, reason: Message) {
        self.report(at, Verdict::Changed, reason);
    }

    /// Reports a Compose key as ignored. Use this for keys that an app works without.
    pub(crate) fn no_effect(&mut self, at: &Node) {
        self.ignore(
            at,
            message!("compose.no-effect", "Bramble does not use this setting"),
        );
    }

    /// Rejects an unsupported Compose key. Use this if ignoring the key would stop the app from working as intended.
    pub(crate) fn unsupported(&mut self, at: &Node) {
        self.refuse(
            at,
            message!(
                "compose.unsupported",
                "Bramble does not support this setting; remove it"
            ),
        );
    }

    /// Refuses a key that would break the container's isolation.
    pub(crate) fn unsafe_setting(&mut self, at: &Node) {
        self.refuse(
            at,
            message!(
                "compose.unsafe",
                "this setting would give the service access to the Pi itself; remove it"
            ),
        );
    }

    pub(crate) fn unknown(&mut self, at: &Node) {
        self.refuse(
            at,
            message!(
                "compose.unknown-key",
                "unknown key; check its spelling and indentation"
            ),
        );
    }

    /// Takes memory from the budget. Returns `None`, and refuses the project, if too little is left.
    pub(crate) fn spend(&mut self, at: &Node, bytes: usize) -> Option<()> {
        let had_room = self.spent <= BUDGET;
        self.spent = self.spent.saturating_add(bytes);
        if had_room && self.spent > BUDGET {
            self.refuse(at, too_large());
        }
        (self.spent <= BUDGET).then_some(())
    }

    /// Returns the project file that the setting `at` names. Reports an error if the file is `required` but was not
    /// uploaded.
    pub(crate) fn file(&mut self, at: &Node, required: bool) -> Option<&'a File> {
        let path = paths::normalise_local(self.text(at)?);
        if !paths::is_inside(&path) {
            self.outside(at, required);
            return None;
        }
        self.request_path(at, &path)?;
        let file = self.project.files.get(&path);
        if file.is_none() && required {
            self.missing_file(at, path);
        }
        self.spend(at, file?.content.len())?;
        file
    }

    /// Records that the client must send the file or folder at a relative path.
    pub(crate) fn request_path(&mut self, at: &Node, path: &str) -> Option<()> {
        self.stays_inside(at, path)?;
        self.check.paths.insert(path.to_owned());
        Some(())
    }

    /// Rejects a path with a symlink that leaves the project's folder, because a downloaded project could use such a
    /// link to read any of the user's files.
    pub(crate) fn stays_inside(&mut self, at: &Node, path: &str) -> Option<()> {
        if !(self.leads_outside)(path) {
            return Some(());
        }
        let reason = message!(
            "compose.link-outside",
            "a link in this path leads out of the Compose file's folder; replace the link with a copy"
        );
        self.refuse(at, reason);
        None
    }

    pub(crate) fn outside(&mut self, at: &Node, required: bool) {
        let reason = message!(
            "compose.file-outside",
            "this file is outside the Compose file's folder; put it in that folder and use a relative path"
        );
        self.report(
            at,
            if required {
                Verdict::Refused
            } else {
                Verdict::Ignored
            },
            reason,
        );
    }

    pub(crate) fn missing_file(&mut self, at: &Node, path: String) {
        let reason = message!(
            "compose.file-missing",
            "the file for {entry} is missing; add it next to the Compose file",
            entry = at.written
        );
        self.report(at, Verdict::Missing, reason);
        self.check.missing_files.insert(path);
    }

    pub(crate) fn finish(mut self) -> AppCheck {
        let mut texts = self.texts().enumerate();
        if self.has_refused()
            && let Some((file, line)) =
                texts.find_map(|(file, text)| Some((file, crate::yaml::paste_damage(text)?)))
        {
            let reason = message!(
                "compose.pasted",
                "this line has a tab, a non-breaking space or a Markdown fence; use ordinary spaces, and remove any fence"
            );
            self.refuse(
                &Node {
                    line,
                    file,
                    ..Node::default()
                },
                reason,
            );
        }
        self.check
            .findings
            .sort_by_key(|finding| (finding.file.clone(), finding.line, finding.verdict));
        self.check.findings.dedup();
        self.check.accepted = self
            .counts
            .keys()
            .all(|verdict| matches!(verdict, Verdict::Ignored | Verdict::Changed));
        self.check.variables = self.variables.into_values().collect();
        self.check
    }
}
