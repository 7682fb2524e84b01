//! Packs the built-in functions as images, in the format that every `docker load` accepts (`docker save`, version 1).
//!
//! All images share one layer with the `fwatchdog` and `functions` binaries, so the engine stores that layer once. The
//! images differ only in their configuration, except that images which need a host program have extra layers. The
//! output is reproducible and contains no names from this machine.

use std::{
    collections::BTreeMap,
    io::{self, Write},
    sync::Arc,
};

use api::text::hex;
use serde::Serialize;
use sha2::{Digest, Sha256};
use tar::{Builder, EntryType};

use super::{
    Builtins, Function, INTERNAL, Need, Program,
    layer::{Content, Layer, header},
    python,
};

/// The user id that built-in functions run as. OpenFaaS images use the same id.
const USER: &str = "12000";

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Built-in images in one file for `docker load`.
#[derive(Debug)]
pub struct Archive {
    layers: Vec<Layer>,
    /// The archive's metadata files, as pairs of name and content.
    files: Vec<(String, Vec<u8>)>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ManifestEntry {
    config: String,
    repo_tags: [String; 1],
    layers: Vec<String>,
}

#[derive(Serialize)]
struct ImageConfig<'a> {
    architecture: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    variant: Option<&'a str>,
    os: &'static str,
    created: &'static str,
    config: ContainerConfig,
    rootfs: RootFs,
    history: Vec<History>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ContainerConfig {
    user: &'static str,
    env: Vec<String>,
    /// The command, set as `CMD` as in OpenFaaS images. There is no entry point, because Docker would pass a derived
    /// image's `CMD` to it as arguments.
    cmd: Vec<String>,
    working_dir: &'static str,
    labels: BTreeMap<&'static str, String>,
    exposed_ports: BTreeMap<&'static str, Empty>,
}

#[derive(Serialize)]
struct Empty {}

#[derive(Serialize)]
struct RootFs {
    r#type: &'static str,
    diff_ids: Vec<String>,
}

#[derive(Serialize)]
struct History {
    created: &'static str,
    created_by: &'static str,
}

const EPOCH: &str = "1970-01-01T00:00:00Z";

impl Archive {
    /// Collects the images of all built-in functions that need the host `program`. If `program` is `None`, collects the
    /// images that need no host program. Blocks while reading the images' files.
    ///
    /// # Errors
    /// Fails if a file is no longer readable.
    pub fn new(builtins: &Arc<Builtins>, program: Option<&Arc<Program>>) -> io::Result<Self> {
        let mut layers = vec![Layer::new(Content::Builtins(builtins.clone()))?];
        if let Some(program) = program {
            layers.push(Layer::new(Content::Program(program.clone()))?);
            if program.need == Need::Python3
                && let Some(bytes) = python::byte_code(&builtins.functions())
            {
                layers.push(Layer::new(Content::ByteCode(bytes))?);
            }
        }
        let labels = builtins.labels(program.map(Arc::as_ref));
        let (mut files, mut manifest) = (Vec::new(), Vec::new());
        let need = program.map(|program| program.need);
        let is_slim = program.is_some_and(|program| program.mounts.is_some());
        let prefix = if is_slim { INTERNAL } else { "bramble/" };
        let functions = builtins.table.functions.iter();
        for function in functions.filter(|function| function.needs == need) {
            let config = config(builtins, function, &layers, &labels);
            let name = format!("{}.json", hex(&Sha256::digest(&config)));
            files.push((name.clone(), config));
            manifest.push(ManifestEntry {
                config: name,
                repo_tags: [format!("{prefix}{}:latest", function.name)],
                layers: layers.iter().map(Layer::name).collect(),
            });
        }
        files.push(("manifest.json".to_owned(), serde_json::to_vec(&manifest)?));
        Ok(Self { layers, files })
    }

    /// Writes the archive, using blocking I/O.
    ///
    /// # Errors
    /// Fails if a file is no longer readable, or writing fails.
    pub fn write(&self, out: impl Write) -> io::Result<()> {
        let mut archive = Builder::new(out);
        for layer in &self.layers {
            let mut header = header(EntryType::Regular, 0o644, layer.bytes);
            // A layer consists of whole tar blocks, so it can follow its header without padding.
            archive.append_data(&mut header, layer.name(), io::empty())?;
            layer.write(archive.get_mut())?;
        }
        for (name, bytes) in &self.files {
            let mut header = header(EntryType::Regular, 0o644, bytes.len() as u64);
            archive.append_data(&mut header, name, bytes.as_slice())?;
        }
        archive.into_inner()?.flush()
    }

    /// Returns the size of the contents.
    pub fn bytes(&self) -> u64 {
        self.layers.iter().map(|layer| layer.bytes).sum()
    }
}

/// Returns the JSON configuration of one image.
fn config(
    builtins: &Builtins,
    function: &Function,
    layers: &[Layer],
    labels: &BTreeMap<&'static str, String>,
) -> Vec<u8> {
    let (cmd, env) = function.command_and_env();
    let platform = builtins.platform.to_string();
    let mut parts = platform.split('/').skip(1);
    let history_entry = |_| History {
        created: EPOCH,
        created_by: "bramble",
    };
    let config = ImageConfig {
        architecture: parts.next().unwrap_or_default(),
        variant: parts.next(),
        os: "linux",
        created: EPOCH,
        config: ContainerConfig {
            user: USER,
            env: std::iter::once(format!("PATH={PATH}"))
                .chain(env.iter().map(|(name, value)| format!("{name}={value}")))
                .collect(),
            cmd,
            working_dir: "/home/app",
            labels: labels.clone(),
            exposed_ports: BTreeMap::from([("8080/tcp", Empty {})]),
        },
        rootfs: RootFs {
            r#type: "layers",
            diff_ids: layers
                .iter()
                .map(|layer| format!("sha256:{}", layer.hash))
                .collect(),
        },
        history: layers.iter().map(history_entry).collect(),
    };
    serde_json::to_vec(&config).expect("strings and maps with string keys always serialise")
}

#[cfg(test)]
mod tests {
    use std::{
        fs::{self, File},
        io::Read,
        os::unix::fs::symlink,
        path::Path,
        time::{Duration, UNIX_EPOCH},
    };

    use api::Platform;
    use serde_json::Value;

    use super::*;
    use crate::images::builtin::{Kit, Table};

    const TABLE: &str = r#"{"v":1,"functions":[
        {"name":"env","title":"Environment","sentence":"Prints it.","fprocess":"env","mode":"serializing"},
        {"name":"python","title":"Python","sentence":"Runs it.","mode":"direct","hidden":true,"needs":"python3"},
        {"name":"shell","title":"Shell","sentence":"Runs it.","mode":"direct","hidden":true,"needs":"sh"}],
        "tools":["cat"]}"#;

    /// The content and modification time of each file in a tar archive, by name.
    type Files = BTreeMap<String, (Vec<u8>, u64)>;

    /// Creates built-in functions with two dummy programs in `directory`.
    fn builtins(directory: &Path) -> Arc<Builtins> {
        for name in ["fwatchdog", "functions"] {
            fs::write(directory.join(name), name).unwrap();
        }
        Arc::new(Builtins {
            directory: directory.to_owned(),
            table: Table::parse(TABLE.as_bytes()).unwrap(),
            platform: Platform::new("linux", "arm64", ""),
            hash: "of the files".to_owned(),
            bytes: 0,
        })
    }

    fn unpacked(tar: &[u8]) -> Files {
        let mut files = BTreeMap::new();
        for entry in tar::Archive::new(tar).entries().unwrap() {
            let mut entry = entry.unwrap();
            let mut bytes = Vec::new();
            entry.read_to_end(&mut bytes).unwrap();
            let name = entry.path().unwrap().display().to_string();
            files.insert(name, (bytes, entry.header().mtime().unwrap()));
        }
        files
    }

    /// Returns the name, configuration and layer contents of the archive's only image.
    fn image(archive: &Archive) -> (String, Value, Vec<Files>) {
        let mut bytes = Vec::new();
        archive.write(&mut bytes).unwrap();
        let files = unpacked(&bytes);
        let json = |name: &str| serde_json::from_slice::<Value>(&files[name].0).unwrap();
        let manifest = json("manifest.json");
        let [image] = manifest.as_array().unwrap().as_slice() else {
            panic!("{manifest}")
        };
        let config = json(image["Config"].as_str().unwrap());
        let layers = image["Layers"].as_array().unwrap();
        let ids = config["rootfs"]["diff_ids"].as_array().unwrap();
        assert_eq!(
            (layers.len(), config["history"].as_array().unwrap().len()),
            (ids.len(), ids.len())
        );
        let layer = |(name, id): (&Value, &Value)| {
            let layer = &files[name.as_str().unwrap()].0;
            assert_eq!(*id, format!("sha256:{}", hex(&Sha256::digest(layer))));
            unpacked(layer)
        };
        let layers = layers.iter().zip(ids).map(layer).collect();
        (image["RepoTags"][0].as_str().unwrap().to_owned(), config, layers)
    }

    #[test]
    fn host_program_is_copied_only_into_images_that_need_it() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        let library = root.join("lib/python3.13");
        fs::create_dir_all(library.join("test")).unwrap();
        fs::write(library.join("test/long.py"), "").unwrap();
        fs::write(library.join("os.py"), "import posix").unwrap();
        let long_ago = UNIX_EPOCH + Duration::from_secs(1_000_000_000);
        File::options()
            .write(true)
            .open(library.join("os.py"))
            .unwrap()
            .set_modified(long_ago)
            .unwrap();
        let python = Arc::new(Program {
            need: Need::Python3,
            version: "3.13.5".to_owned(),
            files: [library.clone()].into(),
            links: [("/usr/bin/python3".into(), "python3.13".into())].into(),
            kit: Some(Kit::default()),
            mounts: None,
        });
        let builtins = builtins(&root);

        let (name, config, layers) = image(&Archive::new(&builtins, None).unwrap());
        assert_eq!((name.as_str(), layers.len()), ("bramble/env:latest", 1));
        assert_eq!(layers[0]["usr/bin/functions"].0, b"functions");
        assert_eq!(
            config["config"]["Labels"],
            serde_json::json!({"bramble.builtin": "of the files"})
        );
        assert_eq!(config["config"]["Cmd"], serde_json::json!(["fwatchdog"]));

        let (name, config, layers) = image(&Archive::new(&builtins, Some(&python)).unwrap());
        assert_eq!((name.as_str(), layers.len()), ("bramble/python:latest", 2));
        assert_eq!(config["config"]["Labels"]["bramble.program"], "3.13.5");
        assert_eq!(config["config"]["Labels"]["bramble.kit"], "1");
        assert!(layers[1].contains_key("opt/kit/lib"));
        let inside = |path: &Path| path.strip_prefix("/").unwrap().display().to_string();
        let os = (b"import posix".to_vec(), 1_000_000_000);
        assert_eq!(layers[1][&inside(&library.join("os.py"))], os);
        assert!(layers[1].contains_key("usr/bin/python3") && layers[1].contains_key("usr/bin"));
        assert!(
            !layers[1]
                .keys()
                .any(|name| name.ends_with("test") || name.ends_with("long.py"))
        );

        // If the `functions` binary can compile the runtime, the image gets an extra layer. Fake the binary with a
        // symlink, to avoid executing a file that was just written.
        let compiling = tempfile::tempdir().unwrap();
        let compiler = self::builtins(compiling.path());
        fs::remove_file(compiler.functions()).unwrap();
        symlink("/bin/echo", compiler.functions()).unwrap();
        let (_, _, layers) = image(&Archive::new(&compiler, Some(&python)).unwrap());
        assert_eq!(layers[2][python::BYTE_CODE].0, b"runtime python-byte-code\n");

        // A shell that is a symlink is stored as a file under the link's name.
        let shell = root.join("sh");
        symlink(root.join("functions"), &shell).unwrap();
        let program = Arc::new(Program {
            need: Need::Sh,
            version: "2".to_owned(),
            files: [shell.clone()].into(),
            links: BTreeMap::new(),
            kit: None,
            mounts: None,
        });
        let (name, _, layers) = image(&Archive::new(&builtins, Some(&program)).unwrap());
        assert_eq!(name, "bramble/shell:latest");
        assert_eq!(layers[1][&inside(&shell)].0, b"functions");
    }
}
