//! Python and shell source code for a test function, shared by the Docker and process engine tests.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::Path,
};

/// A Python handler whose imports depend on shared libraries, additional files or many other modules.
const PYTHON: &str = r#"
import json, sqlite3, ssl, urllib.request

def handle(event, context):
    two = sqlite3.connect(":memory:").execute("select 1 + 1").fetchone()[0]
    authorities = ssl.create_default_context().cert_store_stats()["x509_ca"]
    return {"statusCode": 200, "body": json.dumps([two, authorities > 0])}
"#;

/// A Python handler that uses every preinstalled library (the "kit"). The boot test runs it too.
pub(crate) const KIT: &str = include_str!("kit_handler.py");

/// The settings for [`KIT`]: the default memory limit, and enough time for its imports on a busy machine.
pub(crate) const KIT_SETTINGS: &str = r#","limits":{"memory":"128Mi"},"envVars":{"exec_timeout":"5m"}"#;

/// The response of [`KIT`].
pub(crate) const KIT_RESPONSE: &[u8] = b"the kit works";

/// A shell handler that echoes the request, using features that the built-in shell lacks.
const SHELL: &str = r#"
while read -r line; do
  echo "$line"
done >"${TMPDIR:-/tmp}/lines"
cat "${TMPDIR:-/tmp}/lines"
"#;

/// Writes the function's source code under `sources`, as a node would.
pub(crate) fn write(sources: &Path, function: &str) {
    write_with(sources, function, PYTHON);
}

/// Writes the function's source code, with `python` as its Python handler.
pub(crate) fn write_with(sources: &Path, function: &str, python: &str) {
    let home = sources.join(format!("{function}@1"));
    fs::create_dir_all(home.join("1")).unwrap();
    fs::write(home.join("1/handler.py"), python).unwrap();
    fs::write(home.join("1/handler.sh"), SHELL).unwrap();
    fs::write(home.join("current"), "1").unwrap();
    // Replicas run as other users, and need access regardless of the umask.
    for (name, mode) in [
        (".", 0o755),
        ("1", 0o755),
        ("1/handler.py", 0o644),
        ("1/handler.sh", 0o644),
        ("current", 0o644),
    ] {
        fs::set_permissions(home.join(name), Permissions::from_mode(mode)).unwrap();
    }
}

/// Returns the Python handler's expected response, which depends on whether this machine has CA certificates.
pub(crate) fn python_response() -> Vec<u8> {
    let certificates = Path::new("/etc/ssl/certs/ca-certificates.crt");
    format!("[2, {}]", certificates.exists()).into_bytes()
}
