//! Resolves the `extends` key between services in the same Compose file.

use api::message;

use crate::{
    merge::merge,
    messages::{cycle, undefined},
    reader::Reader,
    yaml::{Node, Value},
};

/// The maximum length of a chain of services that extend each other.
const MAX_CHAIN: usize = 8;

/// Merges each service of the document `root` with those that it extends, or removes it if that fails.
pub(crate) fn resolve_all(reader: &mut Reader, root: &mut Node) {
    let Value::Map(top) = &mut root.value else { return };
    let Some(services) = top.get_mut("services") else {
        return;
    };
    let extending = services
        .fields()
        .filter(|(_, service)| service.get("extends").is_some());
    let resolved = extending.map(|(name, service)| (name.to_owned(), resolve(reader, services, service)));
    let resolved = Vec::from_iter(resolved);
    let Value::Map(services) = &mut services.value else {
        return;
    };
    for (name, service) in resolved {
        match service {
            Some(service) => services.insert(name, service),
            None => services.remove(&name),
        };
    }
}

/// Returns `service` merged with the services that it extends.
fn resolve(reader: &mut Reader, services: &Node, service: &Node) -> Option<Node> {
    let (mut chain, mut current) = (vec![service], service);
    for _ in 0..MAX_CHAIN {
        let Some(extends) = current.get("extends") else {
            let chain = chain.into_iter().rev().map(|service| Node {
                tag: None,
                ..service.clone()
            });
            let merged = chain.reduce(|base, overlay| merge(reader, &["services", ""], base, overlay))?;
            return Some(Node {
                tag: service.tag,
                ..merged
            });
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
        chain.push(current);
    }
    reader.refuse(service, cycle());
    None
}

pub(crate) fn other_file() -> api::Message {
    message!(
        "compose.other-file",
        "a Compose file cannot refer to another; use an override file, or merge the files with `docker compose config --no-path-resolution`"
    )
}
