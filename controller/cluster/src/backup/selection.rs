//! Finds the parts of a backup that the owner has selected, and what they need in order to work.
//!
//! Each part has a key such as `function:dice.openfaas-fn`. Keys use the names in the backup, even for a pupil who is
//! restored under another one.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api::{
    FunctionName, Message, ToMessage as _, backup::RestoreChoice, ids::DEFAULT_NAMESPACE, message,
    packages::Requirements,
};

use super::{DisplacedPupils, Item, SavedFunction, already_exists, in_use::drop_outdated_access};
use crate::{functions::secrets::SecretName, lists::abridged, state::State};

/// The name that selects everything, or with `setting:` before it, every setting.
pub const ALL: &str = "all";

/// The kinds of key that can be selected, in the order in which they are listed.
const KINDS: [&str; 9] = [
    "class",
    "pupil",
    "app",
    "function",
    "user",
    "secret",
    "namespace",
    "setting",
    "wheel",
];

/// The secret with which a namespace's images are pulled.
const REGISTRY_SECRET: &str = "registry";

/// The maximum number of keys that an error suggests.
const MAX_SUGGESTED: usize = 40;

/// One part of a backup.
#[derive(Debug, Default)]
struct Part {
    label: Message,
    /// A class's title, a pupil's name or a wheel's file name, which can be selected in place of the key's name.
    alias: Option<String>,
    is_missing: bool,
    /// Whether only a function that needs this part can bring it back.
    is_internal: bool,
    /// The part that contains this one. Selecting the parent selects this part too, which in turn needs its parent.
    parent: Option<String>,
    /// The other parts that come back with this one.
    needs: Vec<String>,
}

/// The parts of a backup, compared with a bramble.
#[derive(Debug)]
pub struct Contents {
    parts: BTreeMap<String, Part>,
    /// The namespaces that belonged to pupils.
    pupils: BTreeSet<String>,
    /// The other namespaces whose names now belong to pupils, who must not receive their contents.
    taken: BTreeSet<String>,
}

/// The keys of the selected parts, and of the parts that they need.
#[derive(Debug)]
pub struct Selected<'a> {
    contents: &'a Contents,
    keys: BTreeSet<&'a str>,
    /// The parts that come with all of their contents.
    whole: BTreeSet<&'a str>,
}

fn kind_of(key: &str) -> &str {
    key.split_once(':').map_or(key, |(kind, _)| kind)
}

fn position(key: &str) -> Option<usize> {
    KINDS.iter().position(|kind| *kind == kind_of(key))
}

/// Joins the first few of `keys` for an error.
pub fn suggest<'a>(keys: impl IntoIterator<Item = &'a str>) -> String {
    abridged(keys, MAX_SUGGESTED)
}

/// Returns the keys of the secrets and packages that a function needs.
fn needs_of(saved: &SavedFunction) -> Vec<String> {
    // A fallback gets only the secrets that the latest version has too.
    let spec = &saved.spec;
    let mut images = saved.versions().filter(|(_, source)| source.is_none());
    let is_pulled = images.any(|(spec, _)| !spec.image.starts_with("bramble/"));
    let registry = is_pulled.then_some(REGISTRY_SECRET);
    let secrets = spec.secrets.iter().map(String::as_str).chain(registry);
    let secrets = secrets.map(|name| format!("secret:{}", SecretName::new(spec.name.namespace(), name)));
    let requirements = saved
        .versions()
        .filter_map(|(_, code)| code?.source.requirements());
    let locks = requirements.filter_map(|text| Requirements::parse(text).ok()?.key());
    secrets.chain(locks.map(|key| format!("lock:{key}"))).collect()
}

/// Returns `item` as it must be restored, or `None` if its owner already has it. A secret's value must have been
/// encrypted for its new name.
fn relocate(displaced: &DisplacedPupils, mut item: Item) -> Option<Item> {
    if let Item::Secret { name, .. } = &mut item {
        *name = displaced.secret(name);
    }
    displaced.relocate(item)
}

/// Whether `item` is the account of a pupil whose class has ended with their work kept. It is never restored.
fn has_left(state: &State, item: &Item) -> bool {
    let is_kept = |name: &String| state.namespaces.contains_key(name) && !state.is_in_lesson(name);
    matches!(item, Item::User { name, user } if user.is_pupil() && is_kept(name))
}

impl Contents {
    /// Compares a backup's `items` with `state`. `apps` has the backup's apps, each with whether it is missing.
    pub fn new(state: &State, items: &[Item], apps: &[(String, bool)], displaced: &DisplacedPupils) -> Self {
        let namespaces = items.iter().filter_map(Item::namespace);
        let (pupils, others): (Vec<_>, Vec<_>) = namespaces.partition(|(_, stored)| stored.pupil.is_some());
        let others = others.into_iter().map(|(name, _)| name.clone());
        let mut contents = Self {
            // A backup has the default namespace only if its settings were changed.
            parts: [(format!("namespace:{DEFAULT_NAMESPACE}"), Part::default())].into(),
            pupils: pupils.into_iter().map(|(name, _)| name.clone()).collect(),
            taken: others.filter(|name| state.pupil(name).is_some()).collect(),
        };
        let titles = items.iter().filter_map(|item| match item {
            Item::Lesson { code, lesson } => Some((code, &*lesson.title)),
            _ => None,
        });
        let titles: BTreeMap<_, _> = titles.collect();
        for item in items {
            let moved = relocate(displaced, item.clone());
            let mut part = contents.describe(item, &titles);
            part.is_missing = !contents.is_withheld(item)
                && moved.is_some_and(|moved| !already_exists(state, &moved) && !has_left(state, &moved));
            contents.parts.insert(contents.key(item), part);
        }
        for (name, is_missing) in apps {
            let part = Part {
                label: message!("backup.app", "app {name}", name),
                is_missing: *is_missing,
                ..Part::default()
            };
            contents.parts.insert(format!("app:{name}"), part);
        }
        contents
    }

    fn namespace_key(&self, name: &str) -> String {
        let kind = if self.pupils.contains(name) {
            "pupil"
        } else {
            "namespace"
        };
        format!("{kind}:{name}")
    }

    fn key(&self, item: &Item) -> String {
        match item {
            Item::Setting(setting) => format!("setting:{}", setting.name()),
            Item::PackageIndex(_) => "setting:package-index".to_owned(),
            Item::Namespace { name, .. } => self.namespace_key(name),
            Item::Lesson { code, .. } => format!("class:{code}"),
            Item::User { name, .. } => format!("user:{name}"),
            Item::Secret { name, .. } => format!("secret:{name}"),
            Item::Wheel { sha256, .. } => format!("wheel:{sha256}"),
            Item::Lock { key, .. } => format!("lock:{key}"),
            Item::Function(saved) => {
                format!("function:{}", saved.spec.name)
            }
        }
    }

    /// Whether restoring `item` would hand it to a pupil.
    fn is_withheld(&self, item: &Item) -> bool {
        item.contained_in().is_some_and(|name| self.taken.contains(name))
    }

    /// `titles` has the title of each class, by its code.
    fn describe(&self, item: &Item, titles: &BTreeMap<&String, &str>) -> Part {
        let mut part = Part {
            label: item.message(),
            parent: item.contained_in().map(|name| self.namespace_key(name)),
            needs: item.function().map(needs_of).unwrap_or_default(),
            ..Part::default()
        };
        if let Some((namespace, stored)) = item.namespace()
            && let Some(pupil) = &stored.pupil
        {
            let (name, title) = (
                &pupil.name,
                titles.get(&pupil.lesson).copied().unwrap_or_default(),
            );
            part.label = message!("backup.item-pupil", "pupil {name} ({title})", name, title);
            part.alias = Some(name.clone());
            part.parent = Some(format!("class:{}", pupil.lesson));
            part.needs = vec![format!("user:{namespace}")];
        }
        match item {
            Item::Lesson { lesson, .. } => {
                part.label = message!("backup.item-class", "class {title}", title = lesson.title);
                part.alias = Some(lesson.title.clone());
                part.needs = Vec::from_iter(lesson.tasks.iter().map(|task| format!("function:{task}")));
            }
            Item::User { name, .. } if self.pupils.contains(name) => {
                part.parent = Some(self.namespace_key(name));
            }
            // A right to a pupil's namespace does not bring that pupil back, because this key then matches nothing.
            Item::User { user, .. } => {
                let own = user.namespaces.iter().flatten();
                part.needs = own.map(|name| format!("namespace:{name}")).collect();
            }
            Item::Wheel { wheel, .. } => {
                part.alias = Some(wheel.file.clone());
                part.is_internal = wheel.downloaded_for.is_some();
            }
            Item::Lock { lock, .. } => {
                part.needs = lock.wheels().map(|sha256| format!("wheel:{sha256}")).collect();
                part.is_internal = true;
            }
            _ => {}
        }
        part
    }

    /// Whether `part` is missing and has its own line in lists. A missing pupil stands for all of their work.
    fn is_listed(&self, part: &Part) -> bool {
        let pupil = part.parent.as_ref().filter(|key| kind_of(key) == "pupil");
        let pupil = pupil.and_then(|key| self.parts.get(key));
        part.is_missing && !part.is_internal && pupil.is_none_or(|pupil| !pupil.is_missing)
    }

    /// Returns the missing parts. Each description also names what comes back with that part.
    pub fn choices(&self) -> Vec<RestoreChoice> {
        let mut listed: Vec<_> = self
            .parts
            .iter()
            .filter(|(_, part)| self.is_listed(part))
            .collect();
        listed.sort_by_key(|(key, _)| position(key));
        let choice = |(key, part): (&String, &Part)| {
            let mut others = self.with_needs(vec![key.as_str()]);
            others.keys.remove(key.as_str());
            let (item, others) = (part.label.clone(), others.names());
            RestoreChoice {
                select: key.clone(),
                text: if others.is_empty() {
                    item
                } else {
                    let others = Message::join(", ", others);
                    message!("backup.choice-with", "{item}, with {others}", item, others)
                },
            }
        };
        listed.into_iter().map(choice).collect()
    }

    /// Selects the parts with these `names`. `is_same` compares titles and names as the join page does.
    ///
    /// # Errors
    /// Fails if a name matches no part, or several.
    pub fn select(
        &self,
        names: &[String],
        is_same: impl Fn(&str, &str) -> bool,
    ) -> Result<Selected<'_>, Message> {
        let mut keys = Vec::new();
        for name in names {
            keys.extend(self.find(name, &is_same)?);
        }
        Ok(self.with_needs(keys))
    }

    fn find(&self, text: &str, is_same: impl Fn(&str, &str) -> bool) -> Result<Vec<&str>, Message> {
        let parts = self.parts.iter().map(|(key, part)| (key.as_str(), part));
        if text == ALL {
            // Include the packages that exist, because restoring them repairs damaged files.
            let parts = parts.filter(|(_, part)| !part.is_internal || !part.is_missing);
            return Ok(parts.map(|(key, _)| key).collect());
        }
        let Some((kind, name)) = text.split_once(':').filter(|(kind, _)| KINDS.contains(kind)) else {
            return Err(message!(
                "backup.invalid-selection",
                "invalid selection {text}: use KIND:NAME, where KIND is one of {kinds}",
                text,
                kinds = KINDS.join(", ")
            ));
        };
        let parts = parts.filter(|(key, _)| kind_of(key) == kind);
        let all = parts.clone().map(|(key, _)| key);
        let exact = match kind {
            "setting" if name == ALL => return Ok(all.collect()),
            "function" => name
                .parse::<FunctionName>()
                .map_or(text.to_owned(), |name| format!("{kind}:{name}")),
            "secret" if !name.contains('/') => format!("{kind}:{DEFAULT_NAMESPACE}/{name}"),
            _ => text.to_owned(),
        };
        if let Some((key, _)) = self.parts.get_key_value(&exact) {
            return Ok(vec![key.as_str()]);
        }
        let found = parts.filter(|(_, part)| part.alias.as_ref().is_some_and(|alias| is_same(alias, name)));
        match &Vec::from_iter(found)[..] {
            [(key, _)] => Ok(vec![*key]),
            [] if all.clone().next().is_none() => Err(message!(
                "backup.none-of-kind",
                "this backup has no {text}, and nothing else of that kind; choose another backup",
                text
            )),
            [] => Err(message!(
                "backup.no-such-part",
                "this backup has no {text}; choose one of these: {keys}",
                text,
                keys = suggest(all)
            )),
            several => {
                let describe = |(key, part): &(&str, &Part)| {
                    Message::join(" = ", [Message::from((*key).to_owned()), part.label.clone()])
                };
                Err(message!(
                    "backup.ambiguous-part",
                    "{text} matches several items in this backup; choose one of these: {items}",
                    text,
                    items = Message::join(", ", several.iter().map(describe))
                ))
            }
        }
    }

    /// Adds the contents of `selected`, and then whatever the missing parts need.
    fn with_needs<'a>(&'a self, selected: Vec<&'a str>) -> Selected<'a> {
        let mut selected = BTreeSet::from_iter(selected);
        // A class contains pupils, who contain functions.
        for kinds in [&["class"][..], &["pupil", "namespace"]] {
            if selected.iter().any(|key| kinds.contains(&kind_of(key))) {
                let is_selected = |key: &str| kinds.contains(&kind_of(key)) && selected.contains(key);
                let parts = self.parts.iter();
                let inside = parts.filter(|(_, part)| part.parent.as_deref().is_some_and(is_selected));
                let inside: Vec<_> = inside.map(|(key, _)| key.as_str()).collect();
                selected.extend(inside);
            }
        }
        let (mut keys, mut pending) = (BTreeSet::new(), Vec::from_iter(selected.iter().copied()));
        while let Some(key) = pending.pop() {
            if let Some(part) = self.parts.get(key)
                && keys.insert(key)
                && part.is_missing
            {
                pending.extend(part.needs.iter().chain(&part.parent).map(String::as_str));
            }
        }
        Selected {
            contents: self,
            keys,
            whole: selected,
        }
    }
}

impl Selected<'_> {
    /// Names what will be added.
    pub fn names(&self) -> Vec<Message> {
        let mut keys = Vec::from_iter(&self.keys);
        keys.sort_by_key(|key| position(key));
        let name = |key: &&str| {
            let part = self.contents.parts.get(*key)?;
            let is_single_work = part.is_missing
                && kind_of(key) != "user"
                && part
                    .parent
                    .as_deref()
                    .is_some_and(|parent| !self.whole.contains(parent));
            (is_single_work || self.contents.is_listed(part)).then(|| part.label.clone())
        };
        keys.into_iter().filter_map(name).collect()
    }

    /// Whether the app `name` is selected.
    pub fn has_app(&self, name: &str) -> bool {
        self.keys.contains(format!("app:{name}").as_str())
    }

    /// Returns the selected `items` as they must be restored, and the warnings about them. Passwords and devices are
    /// kept only if the bramble `is_new`.
    pub fn prepare(
        &self,
        state: &State,
        items: Vec<Item>,
        mut displaced: DisplacedPupils,
        is_new: bool,
    ) -> (Vec<Item>, Vec<Message>) {
        let contents = self.contents;
        let items = items.into_iter();
        let items = items.filter(|item| self.keys.contains(contents.key(item).as_str()));
        let (withheld, items): (Vec<_>, Vec<_>) = items.partition(|item| contents.is_withheld(item));
        let mut items = Vec::from_iter(items.into_iter().filter_map(|item| relocate(&displaced, item)));
        items.retain(|item| !has_left(state, item));
        displaced.retain(|namespace| self.keys.contains(contents.namespace_key(namespace).as_str()));
        let mut warnings = displaced.notices();
        let withheld = BTreeSet::from_iter(withheld.iter().filter_map(Item::contained_in));
        warnings.extend(withheld.into_iter().map(|name| {
            message!(
                "backup.namespace-taken",
                "Nothing was restored to namespace {name}, because it now belongs to a pupil. To get its contents, restore the backup to a new bramble.",
                name
            )
        }));
        if !is_new {
            warnings.extend(drop_outdated_access(state, &mut items, &contents.taken));
        }
        (items, warnings)
    }
}
