//! Builds container images for tests, in the format of `docker save`. They contain the watchdog, the built-in functions
//! and padding.

use std::{collections::BTreeSet, io, process::Command};

use api::text::hex;
use sha2::{Digest, Sha256};
use tar::{Builder, Header};
use tests::docker::builtin_dir;

fn add_file(archive: &mut Builder<Vec<u8>>, name: &str, mode: u32, bytes: &[u8]) {
    let mut header = Header::new_gnu();
    header.set_mode(mode);
    header.set_size(bytes.len() as u64);
    archive.append_data(&mut header, name, bytes).unwrap();
}

fn add_folder(archive: &mut Builder<Vec<u8>>, name: &str, mode: u32) {
    let mut header = Header::new_gnu();
    header.set_entry_type(tar::EntryType::Directory);
    header.set_mode(mode);
    header.set_size(0);
    archive.append_data(&mut header, name, io::empty()).unwrap();
}

/// Returns Docker's name for this machine's architecture.
pub(crate) fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Returns an image whose function responds to every request with `response_body`. The image is enlarged with `padding`
/// random bytes.
pub(crate) fn image(name: &str, architecture: &str, response_body: &str, padding: usize) -> Vec<u8> {
    let mut layer = Builder::new(Vec::new());
    add_folder(&mut layer, "tmp/", 0o1777);
    add_folder(&mut layer, "usr/bin/", 0o755);
    for file in ["fwatchdog", "functions"] {
        let bytes = std::fs::read(builtin_dir().join(file)).unwrap();
        add_file(&mut layer, &format!("usr/bin/{file}"), 0o755, &bytes);
    }
    add_file(&mut layer, "says", 0o644, response_body.as_bytes());
    let mut random = fastrand::Rng::with_seed(response_body.len() as u64);
    let mut bytes = vec![0; padding];
    random.fill(&mut bytes);
    add_file(&mut layer, "ballast", 0o644, &bytes);
    let settings = serde_json::json!({
        "Env": ["PATH=/usr/bin", "fprocess=functions cat /says", "mode=serializing"],
        "Entrypoint": ["fwatchdog"],
    });
    pack(name, architecture, layer, &settings)
}

/// Returns an image that contains `programs` and their shared libraries, copied from this machine.
pub(crate) fn with_programs(name: &str, programs: &[&str], settings: &serde_json::Value) -> Vec<u8> {
    let ldd_output = Command::new("ldd").args(programs).output().unwrap();
    let ldd_output = String::from_utf8(ldd_output.stdout).unwrap();
    let libraries = ldd_output
        .split_whitespace()
        .filter(|word| word.starts_with('/') && !word.ends_with(':'));
    let mut layer = Builder::new(Vec::new());
    add_folder(&mut layer, "tmp/", 0o1777);
    for path in libraries.chain(programs.iter().copied()).collect::<BTreeSet<_>>() {
        add_file(&mut layer, &path[1..], 0o755, &std::fs::read(path).unwrap());
    }
    pack(name, architecture(), layer, settings)
}

fn pack(name: &str, architecture: &str, layer: Builder<Vec<u8>>, settings: &serde_json::Value) -> Vec<u8> {
    let layer = layer.into_inner().unwrap();
    let diff_id = format!("sha256:{}", hex(&Sha256::digest(&layer)));
    let config = serde_json::json!({
        "architecture": architecture, "os": "linux", "created": "2026-01-01T00:00:00Z",
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": [diff_id]},
        "history": [{"created": "2026-01-01T00:00:00Z", "created_by": "test"}],
    })
    .to_string();
    let config_name = format!("{}.json", hex(&Sha256::digest(config.as_bytes())));
    let manifest = serde_json::json!([{"Config": config_name, "RepoTags": [name], "Layers": ["layer.tar"]}]);
    let mut archive = Builder::new(Vec::new());
    add_file(&mut archive, "layer.tar", 0o644, &layer);
    add_file(&mut archive, &config_name, 0o644, config.as_bytes());
    add_file(
        &mut archive,
        "manifest.json",
        0o644,
        manifest.to_string().as_bytes(),
    );
    archive.into_inner().unwrap()
}
