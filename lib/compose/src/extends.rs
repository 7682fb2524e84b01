//! Resolves the `extends` key between services in the same Compose file.

use api::message;

use crate::{
    messages::{cycle, undefined},
    reader::Reader,
    yaml::{Map, Node, Value},
};

/// The maximum length of a chain of services that extend each other.
const MAX_CHAIN: usize = 8;

/// Returns `service` merged with the services that it extends.
pub(crate) fn resolve(reader: &mut Reader, services: &Node, service: &Node) -> Option<Node> {
    let (mut merged, mut current) = (service.clone(), service);
    for _ in 0..MAX_CHAIN {
        let Some(extends) = current.get("extends") else {
            return Some(merged);
        };
        if let Some(file) = extends.get("file") {
            reader.refuse(file, other_file());
            return None;
        }
        reader.only_keys(extends, &["service"]);
        let name = extends.get("service").unwrap_or(extends);
        current = services.get(reader.text(name)?).or_else(|| {
            reader.refuse(name, undefined("services"));
            None
        })?;
        reader.spend(extends, current.bytes())?;
        merged = merge("", current.clone(), merged);
    }
    reader.refuse(service, cycle());
    None
}

pub(crate) fn other_file() -> api::Message {
    message!(
        "compose.other-file",
        "an app is a single Compose file; merge the files with `docker compose config --no-path-resolution`"
    )
}

fn merge(key: &str, mut base: Node, mut overlay: Node) -> Node {
    if matches!(key, "env_file" | "dns" | "dns_search" | "tmpfs") {
        for node in [&mut base, &mut overlay]
            .into_iter()
            .filter(|node| node.as_str().is_some())
        {
            node.value = Value::List(vec![node.clone()]);
        }
    }
    if base.is_map() != overlay.is_map() {
        to_map(key, &mut base);
        to_map(key, &mut overlay);
    }
    overlay.value = match (base.value, overlay.value) {
        (Value::Map(mut base), Value::Map(overlay)) => {
            for (key, node) in overlay {
                let node = match base.remove(&key) {
                    Some(inherited) => merge(&key, inherited, node),
                    None => node,
                };
                base.insert(key, node);
            }
            Value::Map(base)
        }
        (Value::List(mut base), Value::List(overlay))
            if !matches!(key, "command" | "entrypoint" | "test") =>
        {
            base.extend(overlay);
            Value::List(base)
        }
        (_, overlay) => overlay,
    };
    overlay
}

/// Converts a setting from Compose's short syntax (a list or string) to the equivalent mapping.
fn to_map(key: &str, node: &mut Node) {
    let entry = |item: &Node| {
        let text = item.as_str()?;
        let (name, value) = text.split_once('=').map_or((text, Value::Null), |(name, value)| {
            (name, Value::Text(value.to_owned()))
        });
        Some((
            name.to_owned(),
            Node {
                value,
                ..item.clone()
            },
        ))
    };
    match &node.value {
        Value::List(list) => node.value = Value::Map(list.iter().filter_map(entry).collect()),
        Value::Text(_) if key == "build" => {
            node.value = Value::Map(Map::from([("context".to_owned(), node.clone())]))
        }
        _ => {}
    }
}
