//! Tests loading the runtime's modules from the precompiled byte code in its image.

use std::fs;

use super::Runtime;
use crate::programs::Programs;

/// A handler that reports whether the runtime compiled its modules from source.
const CODE: &str = "
import sys
def handle(req):
    return str('pending' in vars(sys.modules['__main__'])) + req[0]
";

#[test]
fn byte_code_is_used_only_for_a_matching_python_version() {
    let mut command = Programs::find().functions();
    let output = command.args(["runtime", "python-byte-code"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let mut other_python = output.stdout.clone();
    let version = other_python.windows(2).position(|pair| pair == b"3.").unwrap();
    other_python[version] = b'2';

    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("byte-code");
    let env = [("BRAMBLE_PYTHON_BYTE_CODE", path.to_str().unwrap())];
    for (bytes, expected) in [
        (output.stdout, "False!"),
        (other_python, "True!"),
        (Vec::new(), "True!"),
    ] {
        fs::write(&path, bytes).unwrap();
        let mut function = Runtime::with_files(&[("handler.py", CODE)], &env);
        assert_eq!(function.post("!").body, expected);
        assert!(function.post("").body.contains("the index is out of range"));
    }
}
