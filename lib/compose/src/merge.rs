//! Merges override files and extended services by the rules of Docker Compose.

use api::message;

use crate::{
    paths,
    reader::Reader,
    yaml::{Map, Node, Tag, Value},
};

/// Merges `overlay` into `base`. `path` holds the keys that lead to both, starting at the top of the file.
pub(crate) fn merge(reader: &mut Reader, path: &[&str], mut base: Node, mut overlay: Node) -> Node {
    let setting = path.strip_prefix(&["services"]).and_then(|rest| rest.get(1..));
    let setting = setting.unwrap_or_default();
    let is_replaced = matches!(
        setting,
        ["command" | "entrypoint"]
            | ["healthcheck", "test"]
            | ["environment" | "labels" | "sysctls" | "ulimits", _]
            | ["build", "args", _]
    );
    if is_replaced || overlay.tag.is_some() || base.tag == Some(Tag::Reset) {
        return overlay;
    }
    if overlay.is_null() {
        return base;
    }
    if !matches!(setting, ["depends_on" | "networks"]) {
        drop_resets_of_items(reader, &base, &mut overlay);
    }
    for node in [&mut base, &mut overlay] {
        expand(setting, node);
    }
    overlay.value = match (base.value, std::mem::take(&mut overlay.value)) {
        (Value::Map(mut base), Value::Map(overlay)) => {
            for (key, node) in overlay {
                let node = match base.remove(&key) {
                    Some(inherited) => merge(reader, &[path, &[key.as_str()]].concat(), inherited, node),
                    None => node,
                };
                base.insert(key, node);
            }
            Value::Map(base)
        }
        (Value::List(base), Value::List(overlay)) => Value::List(append(setting, base, overlay)),
        (Value::List(_), Value::Map(_)) | (Value::Map(_), Value::List(_)) => {
            reader.refuse(&overlay, message!(
                "compose.cannot-merge",
                "this cannot be merged with the earlier value, because only one of them is a valid list; check the dashes and indentation of both"
            ));
            Value::Unknown
        }
        (_, overlay) => overlay,
    };
    // An extending service may itself be merged into that of an earlier file.
    Node {
        tag: base.tag,
        ..overlay
    }
}

/// Removes everything that is marked `!reset`, and all tags.
pub(crate) fn finish(node: &mut Node) {
    let is_kept = |child: &mut Node| {
        let is_kept = child.tag != Some(Tag::Reset);
        finish(child);
        is_kept
    };
    node.tag = None;
    match &mut node.value {
        Value::Map(map) => map.retain(|_, child| is_kept(child)),
        Value::List(list) => list.retain_mut(is_kept),
        _ => {}
    }
}

/// Reports and removes each `!reset` in `overlay` that aims at an item of the list `base`.
fn drop_resets_of_items(reader: &mut Reader, base: &Node, overlay: &mut Node) {
    if !matches!(base.value, Value::List(_)) {
        return;
    }
    let mut is_kept = |item: &Node| {
        let is_reset = item.tag == Some(Tag::Reset);
        if is_reset {
            reader.ignore(item, message!(
                "compose.reset-item",
                "as in Docker Compose, !reset cannot remove one item of a list; put !override after the list's key, and repeat the items to keep"
            ));
        }
        !is_reset
    };
    match &mut overlay.value {
        Value::Map(map) => map.retain(|_, item| is_kept(item)),
        Value::List(list) => list.retain(is_kept),
        _ => {}
    }
}

/// Converts a setting that has several forms to the one in which it is merged.
fn expand(setting: &[&str], node: &mut Node) {
    let with = |item: &Node, value| Node {
        value,
        ..item.clone()
    };
    let text = |item: &Node, text: &str| with(item, Value::Text(text.to_owned()));
    let entry = |item: &Node| {
        let name = item.as_str()?;
        let (name, value) = match (setting, name.split_once('=')) {
            (["depends_on"], _) => {
                let defaults = [("condition", "service_started"), ("required", "true")];
                let defaults = defaults.map(|(key, value)| (key.to_owned(), text(item, value)));
                (name, with(item, Value::Map(defaults.into())))
            }
            (_, Some((name, value))) => (name, text(item, value)),
            (_, None) => (name, with(item, Value::Null)),
        };
        Some((name.to_owned(), value))
    };
    node.value = match (setting, &node.value) {
        (["env_file" | "dns" | "dns_search" | "tmpfs"], Value::Text(_)) => Value::List(vec![node.clone()]),
        (["build"], Value::Text(_)) => Value::Map(Map::from([("context".to_owned(), node.clone())])),
        (["extra_hosts"], Value::Map(hosts)) => {
            let host = |(name, address): (&String, &Node)| {
                let item = address
                    .as_str()
                    .map(|value| text(address, &format!("{name}={value}")));
                item.unwrap_or_else(|| address.clone())
            };
            Value::List(hosts.iter().map(host).collect())
        }
        (
            ["depends_on" | "environment" | "labels" | "networks" | "sysctls"] | ["build", "args"],
            Value::List(list),
        ) => {
            let items = list
                .iter()
                .filter(|item| item.tag != Some(Tag::Reset) && !matches!(item.value, Value::Unknown));
            // A list with an invalid item stays as it is, so that the item is reported.
            let Some(map) = items.map(entry).collect() else {
                return;
            };
            Value::Map(map)
        }
        _ => return,
    };
}

/// Joins two lists. An item of `overlay` takes the place of one that has the same [`identity`].
fn append(setting: &[&str], mut base: Vec<Node>, overlay: Vec<Node>) -> Vec<Node> {
    let mut places = std::collections::BTreeMap::new();
    for (place, item) in base.iter().enumerate() {
        places.extend(identity(setting, item).map(|identity| (identity, place)));
    }
    for item in overlay {
        match identity(setting, &item).and_then(|identity| places.get(&identity)) {
            Some(&place) => base[place] = item,
            None => base.push(item),
        }
    }
    base
}

/// Returns what an item of a list must not have in common with another: a mount's target, or else the whole text.
fn identity(setting: &[&str], item: &Node) -> Option<String> {
    let field = |key| item.get(key)?.as_str();
    let target = match (setting, item.as_str()) {
        (["volumes" | "devices"], Some(text)) => {
            let mut paths = text.rsplit(':').filter(|part| part.starts_with('/'));
            paths.next()?
        }
        (["volumes" | "devices"], None) => field("target")?,
        (["tmpfs"], Some(text)) => text.split(':').next()?,
        (["secrets" | "configs"], text) => {
            let target = text.or(field("target")).or(field("source"))?;
            let folder = if setting == ["secrets"] {
                "/run/secrets/"
            } else {
                "/"
            };
            target.strip_prefix(folder).unwrap_or(target)
        }
        (["env_file"], None) => return field("path").map(str::to_owned),
        (_, text) => return text.map(str::to_owned),
    };
    Some(paths::normalise(target))
}
