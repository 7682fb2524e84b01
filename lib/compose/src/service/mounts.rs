//! Parses `volumes`, `tmpfs`, `secrets` and `configs`.

use api::{
    apps::{File, Mount, MountSource, Service},
    message,
};

use super::{Scope, overridden};
use crate::{
    folders::{Request, Source, host_path, readable_by_all},
    messages::undefined,
    reader::Reader,
    yaml::Node,
};

pub(super) fn volumes(reader: &mut Reader, scope: &mut Scope, name: &str, at: &Node, service: &mut Service) {
    let mut requests = std::collections::BTreeMap::new();
    for item in reader.list(at) {
        let mut request = Request {
            at: item.get("source").unwrap_or(item).clone(),
            service: name.to_owned(),
            source: Source::Anonymous,
            target: String::new(),
            read_only: false,
            no_copy: false,
        };
        let read = if item.is_map() {
            parse_long_syntax(reader, item, &mut request, service)
        } else {
            parse_short_syntax(reader, item, &mut request)
        };
        // As in Compose, the last entry for a target wins.
        if let Some(earlier) = read.and_then(|()| requests.insert(request.target.clone(), request)) {
            overridden(reader, &earlier.at);
        }
    }
    scope.volumes.requests.extend(requests.into_values());
}

fn parse_short_syntax(reader: &mut Reader, at: &Node, request: &mut Request) -> Option<()> {
    const EXAMPLE: &str = "./data:/data:ro";
    let text = reader.parsed(at, EXAMPLE, Some)?;
    // A Windows path such as C:\data is a host folder like any other. Without a target, c:/data mounts the volume c.
    let is_path = |rest: &str| rest.starts_with('\\') || (rest.starts_with('/') && rest.contains(":/"));
    let text = match text.split_once(':') {
        Some((drive, rest)) if drive.len() == 1 && is_path(rest) => {
            format!("/{drive}{}", rest.replace('\\', "/"))
        }
        _ => text.to_owned(),
    };
    let parts: Vec<_> = text.split(':').collect();
    let (source, target, options) = match parts[..] {
        [target] => (None, target, ""),
        [source, target] if !source.is_empty() => (Some(source), target, ""),
        [source, target, options] if !source.is_empty() => (Some(source), target, options),
        _ => return reader.invalid(at, EXAMPLE),
    };
    request.target = reader.target(at, target)?;
    request.source = match source {
        None => Source::Anonymous,
        Some(path) if path.starts_with(['.', '/', '~']) => Source::Host(host_path(reader, path)),
        Some(name) => Source::Named(name.to_owned()),
    };
    for option in options.split(',') {
        match option {
            "" | "rw" => {}
            "ro" => request.read_only = true,
            "nocopy" => request.no_copy = true,
            "z" | "Z" | "cached" | "delegated" | "consistent" | "shared" | "rshared" | "slave" | "rslave"
            | "private" | "rprivate" => {
                reader.ignore(
                    at,
                    message!(
                        "compose.mount-option",
                        "only the mount options ro, rw and nocopy have an effect"
                    ),
                );
            }
            _ => return reader.invalid(at, EXAMPLE),
        }
    }
    Some(())
}

fn parse_long_syntax(
    reader: &mut Reader,
    at: &Node,
    request: &mut Request,
    service: &mut Service,
) -> Option<()> {
    let (mut source, mut options) = (None, Vec::new());
    for (key, node) in reader.settings(at) {
        match key {
            "type" | "target" => {}
            "source" => source = Some(reader.text(node)?),
            "read_only" => request.read_only = reader.flag(node),
            "volume" | "tmpfs" if at.get("type").and_then(Node::as_str) != Some(key) => {
                reader.no_effect(node)
            }
            "volume" | "tmpfs" => {
                let is_tmpfs = key == "tmpfs";
                for (key, node) in reader.settings(node) {
                    match key {
                        "nocopy" if !is_tmpfs => request.no_copy = reader.flag(node),
                        "size" if is_tmpfs => {
                            options.extend(reader.memory(node).map(|size| format!("size={}", size.bytes())))
                        }
                        "mode" if is_tmpfs => {
                            options.extend(mode(reader, node).map(|mode| format!("mode={mode:o}")))
                        }
                        "labels" => reader.no_effect(node),
                        "subpath" => reader.unsupported(node),
                        _ => reader.unknown(node),
                    }
                }
            }
            "bind" | "consistency" => reader.no_effect(node),
            "image" => reader.unsupported(node),
            _ => reader.unknown(node),
        }
    }
    let (Some(kind), Some(target)) = (at.get("type"), at.get("target")) else {
        return reader.invalid(at, "{type: volume, source: data, target: /data}");
    };
    let path = reader.text(target)?;
    request.target = reader.target(target, path)?;
    request.source = match (reader.text(kind)?, source) {
        ("volume", None) => Source::Anonymous,
        ("volume", Some(name)) => Source::Named(name.to_owned()),
        ("bind", Some(path)) if !path.is_empty() => Source::Host(host_path(reader, path)),
        ("tmpfs", None) => {
            options.extend(request.read_only.then(|| "ro".to_owned()));
            service.tmpfs.insert(request.target.clone(), options.join(","));
            return None;
        }
        _ => return reader.invalid(at, "{type: bind, source: ./data, target: /data}"),
    };
    Some(())
}

/// Reads file permissions. As in YAML, a number is octal if it starts with 0.
fn mode(reader: &mut Reader, at: &Node) -> Option<u32> {
    reader.parsed(at, "0755", |text| {
        u32::from_str_radix(
            text.trim_start_matches("0o"),
            if text.starts_with('0') { 8 } else { 10 },
        )
        .ok()
    })
}

pub(super) fn tmpfs(reader: &mut Reader, at: &Node, service: &mut Service) {
    const OPTIONS: &str =
        "defaults exec gid mode noatime nodev noexec nosuid nr_inodes relatime ro rw size suid uid";
    let is_known = |option: &str| {
        OPTIONS
            .split(' ')
            .any(|known| option.split('=').next() == Some(known))
    };
    for item in reader.one_or_more(at) {
        let Some(text) = reader.text(item) else { continue };
        let (path, options) = text.split_once(':').unwrap_or((text, ""));
        if !options.split_terminator(',').all(is_known) {
            reader.invalid::<()>(item, "/tmp:size=64m,mode=1777");
        }
        service
            .tmpfs
            .extend(reader.target(item, path).map(|path| (path, options.to_owned())));
    }
}

/// Reads a service's `secrets` or `configs`, whichever `section` names.
pub(super) fn files(reader: &mut Reader, scope: &Scope, section: &str, at: &Node, service: &mut Service) {
    for item in reader.list(at) {
        if let Some(mount) = file(reader, scope, section, item) {
            service.mounts.retain(|earlier| earlier.target != mount.target);
            service.mounts.push(mount);
        }
    }
}

fn file(reader: &mut Reader, scope: &Scope, section: &str, at: &Node) -> Option<Mount> {
    let name = reader.text(at.get("source").unwrap_or(at))?;
    let (mut target, mut executable) = (name, false);
    for (key, node) in if at.is_map() {
        reader.settings(at)
    } else {
        Vec::new()
    } {
        match key {
            "source" => {}
            "target" => target = reader.text(node)?,
            "uid" | "gid" | "mode" => {
                executable |= key == "mode" && mode(reader, node)? & 0o111 != 0;
                reader.change(node, readable_by_all());
            }
            _ => reader.unknown(node),
        }
    }
    let folder = if section == "secrets" && !target.starts_with('/') {
        "/run/secrets"
    } else {
        ""
    };
    let target = reader.target(at, &format!("{folder}/{target}"))?;
    let Some(definition) = scope.root.get(section).and_then(|all| all.get(name)) else {
        reader.refuse(at, undefined(section));
        return None;
    };
    reader.used.insert(definition.key.clone());
    let mut file = content(reader, definition)?;
    file.executable |= executable;
    reader.spend(at, 1024 + file.content.len())?;
    Some(Mount {
        target,
        source: MountSource::File(file),
    })
}

/// Reads the top-level definition of a secret or config.
fn content(reader: &mut Reader, at: &Node) -> Option<File> {
    let file_from_text = |text: String| File {
        content: text.into_bytes(),
        ..File::default()
    };
    let mut sources = Vec::new();
    for (key, node) in reader.settings(at) {
        match key {
            "file" => sources.push(reader.file(node, true).cloned()),
            "content" => sources.push(reader.text(node).map(str::to_owned).map(file_from_text)),
            "environment" => sources.push(
                reader
                    .text(node)
                    .and_then(|name| reader.expand(node, &format!("${{{name}}}"), 0))
                    .map(file_from_text),
            ),
            "name" | "labels" => reader.no_effect(node),
            "external" if !node.is_map() && !reader.flag(node) => {}
            "external" | "driver" | "driver_opts" | "template_driver" => reader.unsupported(node),
            _ => reader.unknown(node),
        }
    }
    if sources.len() != 1 {
        return reader.invalid(at, "file: ./password.txt");
    }
    sources.pop()?
}
