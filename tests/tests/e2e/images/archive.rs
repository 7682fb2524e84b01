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
    let layer = program_layer(response_body, padding);
    pack(name, architecture, vec![layer], &program_settings())
}

/// Like [`image`], but the padding is a second layer.
pub(crate) fn two_layers(name: &str, response_body: &str, padding: usize) -> Vec<u8> {
    let mut second = Builder::new(Vec::new());
    add_file(&mut second, "zeros", 0o644, &vec![0; padding]);
    let layers = vec![program_layer(response_body, 0), second];
    pack(name, architecture(), layers, &program_settings())
}

/// Returns an image that is labelled for this machine, but whose program is not built for it.
pub(crate) fn foreign_program(name: &str) -> Vec<u8> {
    let mut program = std::fs::read(builtin_dir().join("fwatchdog")).unwrap();
    // The ELF header now names a VAX, for which no machine has an emulator installed.
    program[18..20].copy_from_slice(&75_u16.to_le_bytes());
    let mut layer = Builder::new(Vec::new());
    add_file(&mut layer, "usr/bin/fwatchdog", 0o755, &program);
    pack(name, architecture(), vec![layer], &program_settings())
}

fn program_layer(response_body: &str, padding: usize) -> Builder<Vec<u8>> {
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
    layer
}

fn program_settings() -> serde_json::Value {
    serde_json::json!({
        "Env": ["PATH=/usr/bin", "fprocess=functions cat /says", "mode=serializing"],
        "Entrypoint": ["fwatchdog"],
    })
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
    pack(name, architecture(), vec![layer], settings)
}

/// Combines archives from [`image`] as containerd's store saves an image with several platforms: `index.json` lists all
/// of them, and `manifest.json` only the first.
pub(crate) fn multi_platform(name: &str, images: &[Vec<u8>]) -> Vec<u8> {
    let mut archive = Builder::new(Vec::new());
    let mut add_blob = |kind: &str, bytes: &[u8]| {
        let hash = hex(&Sha256::digest(bytes));
        let path = format!("blobs/sha256/{hash}");
        add_file(&mut archive, &path, 0o644, bytes);
        let descriptor = serde_json::json!({
            "mediaType": format!("application/vnd.oci.image.{kind}"),
            "digest": format!("sha256:{hash}"),
            "size": bytes.len(),
        });
        (path, descriptor)
    };
    let (mut manifests, mut listed) = (Vec::new(), Vec::new());
    for image in images {
        let mut files = Vec::new();
        let mut image = tar::Archive::new(image.as_slice());
        for entry in image.entries().unwrap().take(2) {
            let mut bytes = Vec::<u8>::new();
            io::copy(&mut entry.unwrap(), &mut bytes).unwrap();
            files.push(bytes);
        }
        let layer = add_blob("layer.v1.tar", files[0].as_slice());
        let config = add_blob("config.v1+json", files[1].as_slice());
        let manifest = serde_json::json!({"schemaVersion": 2, "config": config.1, "layers": [layer.1]});
        let (_, mut descriptor) = add_blob("manifest.v1+json", manifest.to_string().as_bytes());
        let settings: serde_json::Value = serde_json::from_slice(&files[1]).unwrap();
        descriptor["platform"] = serde_json::json!({"os": "linux", "architecture": settings["architecture"]});
        manifests.push(descriptor);
        listed.push(serde_json::json!([{"Config": config.0, "RepoTags": [name], "Layers": [layer.0]}]));
    }
    let list = serde_json::json!({"schemaVersion": 2, "manifests": manifests});
    let (_, mut list) = add_blob("index.v1+json", list.to_string().as_bytes());
    list["annotations"] = serde_json::json!({"io.containerd.image.name": name});
    let index = serde_json::json!({"schemaVersion": 2, "manifests": [list]});
    add_file(
        &mut archive,
        "oci-layout",
        0o644,
        br#"{"imageLayoutVersion":"1.0.0"}"#,
    );
    add_file(&mut archive, "index.json", 0o644, index.to_string().as_bytes());
    add_file(
        &mut archive,
        "manifest.json",
        0o644,
        listed[0].to_string().as_bytes(),
    );
    archive.into_inner().unwrap()
}

fn pack(
    name: &str,
    architecture: &str,
    layers: Vec<Builder<Vec<u8>>>,
    settings: &serde_json::Value,
) -> Vec<u8> {
    let mut archive = Builder::new(Vec::new());
    let (mut paths, mut diff_ids) = (Vec::new(), Vec::new());
    for layer in layers {
        let (layer, path) = (layer.into_inner().unwrap(), format!("layer{}.tar", paths.len()));
        add_file(&mut archive, &path, 0o644, &layer);
        diff_ids.push(format!("sha256:{}", hex(&Sha256::digest(&layer))));
        paths.push(path);
    }
    let history = serde_json::json!({"created": "2026-01-01T00:00:00Z", "created_by": "test"});
    let config = serde_json::json!({
        "architecture": architecture, "os": "linux", "created": "2026-01-01T00:00:00Z",
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": diff_ids},
        "history": vec![history; paths.len()],
    })
    .to_string();
    let config_name = format!("{}.json", hex(&Sha256::digest(config.as_bytes())));
    let manifest = serde_json::json!([{"Config": config_name, "RepoTags": [name], "Layers": paths}]);
    add_file(&mut archive, &config_name, 0o644, config.as_bytes());
    add_file(
        &mut archive,
        "manifest.json",
        0o644,
        manifest.to_string().as_bytes(),
    );
    archive.into_inner().unwrap()
}

/// Returns a build archive like the one that `faas-cli publish` creates.
pub(crate) fn build_archive(image: &str, args: &serde_json::Value, files: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = Builder::new(Vec::new());
    let mut add = |name: &str, mode, bytes: &[u8]| {
        let mut header = Header::new_ustar();
        header.set_mode(mode);
        header.set_uid(1000);
        header.set_size(bytes.len() as u64);
        archive.append_data(&mut header, name, bytes).unwrap();
    };
    for (name, text) in files {
        add(&format!("context/{name}"), 0o600, text.as_bytes());
    }
    let config =
        serde_json::json!({"image": image, "buildArgs": args, "platforms": ["linux/amd64"]}).to_string();
    add("com.openfaas.docker.config", 0o664, config.as_bytes());
    archive.into_inner().unwrap()
}
