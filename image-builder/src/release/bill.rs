//! Generates an SPDX 2.3 bill of materials, without I/O. It lists the Debian packages, and the crates that Bramble's
//! programs use.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use percent_encoding::utf8_percent_encode;
use serde_json::{Value, json};

use super::{ImageInfo, PLAIN};

/// The workspace's `Cargo.lock`, which lists every crate in the build.
const LOCK: &str = include_str!("../../../Cargo.lock");

/// The workspace crates whose programs are shipped on a card (see `scripts/dist`).
const ON_THE_CARD: &[&str] = &["appliance", "bramble", "functions", "watchdog"];

/// Builds an image's bill of materials from dpkg's status file and `os-release`.
///
/// # Errors
/// If the embedded `Cargo.lock` cannot be parsed.
pub fn bill(info: &ImageInfo, dpkg_status: &str, os_release: &str) -> Result<Value> {
    let mut packages = Vec::new();
    let mut relationships = vec![json!({
        "spdxElementId": "SPDXRef-DOCUMENT", "relationshipType": "DESCRIBES", "relatedSpdxElement": "SPDXRef-bramble",
    })];
    let mut add = |id: &str, name: &str, version: &str, licence: &str, purl: Option<String>| {
        let mut package = json!({
            "SPDXID": id, "name": name, "versionInfo": version, "downloadLocation": "NOASSERTION",
            "filesAnalyzed": false, "licenseConcluded": "NOASSERTION", "licenseDeclared": licence,
            "copyrightText": "NOASSERTION",
        });
        if let Some(purl) = purl {
            package["externalRefs"] = json!([{
                "referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": purl,
            }]);
            relationships.push(json!({
                "spdxElementId": "SPDXRef-bramble", "relationshipType": "CONTAINS", "relatedSpdxElement": id,
            }));
        }
        packages.push(package);
    };
    add(
        "SPDXRef-bramble",
        "bramble",
        &info.version,
        "Apache-2.0 OR MIT",
        None,
    );
    let encoded = |text: &str| utf8_percent_encode(text, PLAIN).to_string();
    // Scanners need the distribution to find the right list of vulnerabilities.
    let distribution = distribution(os_release).map_or_else(String::new, |name| format!("&distro={name}"));
    for (name, version) in installed(dpkg_status) {
        let arch = info.arch.name();
        let purl = format!(
            "pkg:deb/debian/{}@{}?arch={arch}{distribution}",
            encoded(name),
            encoded(version)
        );
        add(&id("deb", &[name]), name, version, "NOASSERTION", Some(purl));
    }
    for (name, version) in crates(LOCK, ON_THE_CARD)? {
        let purl = format!("pkg:cargo/{}@{}", encoded(&name), encoded(&version));
        add(
            &id("cargo", &[&name, &version]),
            &name,
            &version,
            "NOASSERTION",
            Some(purl),
        );
    }
    Ok(json!({
        "spdxVersion": "SPDX-2.3", "dataLicense": "CC0-1.0", "SPDXID": "SPDXRef-DOCUMENT",
        "name": format!("bramble-{}-{}", info.version, info.arch.name()),
        "documentNamespace": format!("urn:sha256:{}", info.image.1),
        "creationInfo": {
            "created": info.date.to_rfc3339(),
            "creators": [format!("Tool: bramble-image-{}", info.version)],
        },
        "packages": packages,
        "relationships": relationships,
    }))
}

/// Returns the distribution and its version, such as `debian-13`.
fn distribution(os_release: &str) -> Option<String> {
    let field = |name: &str| {
        let value = os_release.lines().find_map(|line| line.strip_prefix(name))?;
        Some(value.trim().trim_matches('"'))
    };
    Some(format!("{}-{}", field("ID=")?, field("VERSION_ID=")?))
}

/// Builds an SPDX identifier, which may contain only letters, digits, `.` and `-`.
fn id(kind: &str, parts: &[&str]) -> String {
    let allowed = |letter: char| letter.is_ascii_alphanumeric() || letter == '.' || letter == '-';
    let parts = parts.join("-").replace('+', "-plus");
    format!("SPDXRef-{kind}-{}", parts.replace(|letter| !allowed(letter), "-"))
}

/// Parses the installed packages and their versions from dpkg's status file. Skips removed packages whose configuration
/// remains.
pub fn installed(dpkg_status: &str) -> Vec<(&str, &str)> {
    let mut found: Vec<(&str, &str)> = dpkg_status
        .split("\n\n")
        .filter_map(|entry| {
            let field = |name: &str| entry.lines().find_map(|line| line.strip_prefix(name));
            let is_installed = field("Status: ")?.split(' ').next_back() == Some("installed");
            is_installed.then_some((field("Package: ")?, field("Version: ")?))
        })
        .collect();
    found.sort_unstable();
    found
}

/// Returns the third-party crates and versions that `roots` depend on. This includes dev-dependencies, because the lock
/// file does not mark them.
fn crates(lock: &str, roots: &[&str]) -> Result<BTreeSet<(String, String)>> {
    let lock: toml::Table = lock.parse().context("Cargo.lock cannot be read")?;
    let packages = lock.get("package").and_then(toml::Value::as_array);
    let mut known: BTreeMap<&str, Vec<&toml::Value>> = BTreeMap::new();
    for package in packages.into_iter().flatten() {
        if let Some(name) = text(package, "name") {
            known.entry(name).or_default().push(package);
        }
    }
    let mut found = BTreeSet::new();
    let mut seen = BTreeSet::new();
    let mut pending: Vec<&str> = roots.to_vec();
    while let Some(dependency) = pending.pop() {
        if !seen.insert(dependency) {
            continue;
        }
        // A dependency is "name", or "name version" if there are several versions.
        let (name, version) = dependency.split_once(' ').unwrap_or((dependency, ""));
        for package in known.get(name).into_iter().flatten() {
            let package_version = text(package, "version").unwrap_or_default();
            if !version.is_empty() && !version.split(' ').any(|word| word == package_version) {
                continue;
            }
            // Workspace crates have no source.
            if package.get("source").is_some() {
                found.insert((name.to_owned(), package_version.to_owned()));
            }
            let needed = package.get("dependencies").and_then(toml::Value::as_array);
            pending.extend(needed.into_iter().flatten().filter_map(toml::Value::as_str));
        }
    }
    Ok(found)
}

fn text<'a>(package: &'a toml::Value, key: &str) -> Option<&'a str> {
    package.get(key)?.as_str()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arch::Arch;

    const STATUS: &str = "Package: zlib\nStatus: install ok installed\nVersion: 1:1.3+dfsg~1\n\n\
        Package: gone\nStatus: deinstall ok config-files\nVersion: 1\n\n\
        Package: g++\nStatus: hold ok installed\nVersion: 4\n";

    fn sample_bill() -> Value {
        let info = ImageInfo {
            arch: Arch::Arm64,
            version: "0.1.0".to_owned(),
            url: String::new(),
            date: api::Timestamp::default(),
            icon: String::new(),
            image: (1024, "a".to_owned()),
            download: (512, "b".to_owned()),
        };
        bill(
            &info,
            STATUS,
            "NAME=\"Debian GNU/Linux\"\nVERSION_ID=\"13\"\nID=debian\n",
        )
        .unwrap()
    }

    #[test]
    fn sbom_lists_only_installed_packages() {
        assert_eq!(installed(STATUS), [("g++", "4"), ("zlib", "1:1.3+dfsg~1")]);
        let bill = sample_bill();
        assert_eq!(bill["packages"][1]["SPDXID"], "SPDXRef-deb-g-plus-plus");
        assert_eq!(
            bill["packages"][2]["externalRefs"][0]["referenceLocator"],
            "pkg:deb/debian/zlib@1%3A1.3%2Bdfsg%7E1?arch=arm64&distro=debian-13"
        );
        assert_eq!(distribution("ID=debian\n"), None, "testing has no version");
    }

    #[test]
    fn sbom_identifiers_are_valid() {
        let bill = sample_bill();
        let packages = bill["packages"].as_array().unwrap();
        let ids: BTreeSet<&str> = packages
            .iter()
            .map(|package| package["SPDXID"].as_str().unwrap())
            .collect();
        assert_eq!(ids.len(), packages.len());
        let allowed = |letter: char| letter.is_ascii_alphanumeric() || letter == '.' || letter == '-';
        assert!(ids.iter().all(|id| id.chars().all(allowed)));
        let relationships = bill["relationships"].as_array().unwrap();
        assert_eq!(relationships.len(), packages.len());
        assert_eq!(relationships[0]["relationshipType"], "DESCRIBES");
        let related =
            |relationship: &Value| ids.contains(relationship["relatedSpdxElement"].as_str().unwrap());
        assert!(relationships.iter().all(related));
    }

    #[test]
    fn sbom_lists_only_dependencies_of_shipped_programs() {
        let lock = "[[package]]\nname = \"ours\"\nversion = \"1.0.0\"\ndependencies = [\"a\", \"b 2.0.0\"]\n\
            [[package]]\nname = \"a\"\nversion = \"1.0.0\"\nsource = \"x\"\ndependencies = [\"a-sys\"]\n\
            [[package]]\nname = \"a-sys\"\nversion = \"0.1.0+up\"\nsource = \"x\"\n\
            [[package]]\nname = \"b\"\nversion = \"1.0.0\"\nsource = \"x\"\n\
            [[package]]\nname = \"b\"\nversion = \"2.0.0\"\nsource = \"x\"\n\
            [[package]]\nname = \"other\"\nversion = \"1.0.0\"\nsource = \"x\"\n";
        let found: Vec<String> = crates(lock, &["ours"])
            .unwrap()
            .into_iter()
            .map(|(name, version)| format!("{name} {version}"))
            .collect();
        assert_eq!(found, ["a 1.0.0", "a-sys 0.1.0+up", "b 2.0.0"]);
        let real = crates(LOCK, ON_THE_CARD).unwrap();
        assert!(
            real.iter().any(|(name, _)| name == "tokio") && !real.iter().any(|(name, _)| name == "fatfs")
        );
    }
}
