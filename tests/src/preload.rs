//! `LD_PRELOAD` libraries that override system calls. Their sources are in `preload/`.

use std::{path::Path, process::Command};

use tempfile::{NamedTempFile, TempPath};

/// Builds `preload/NAME.c`. The library is deleted when the returned path is dropped.
pub fn library(name: &str) -> TempPath {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("preload/{name}.c"));
    let library = NamedTempFile::with_suffix(".so").expect("a file can be made");
    let library = library.into_temp_path();
    let built = Command::new("cc")
        .args(["-shared", "-fPIC", "-Wall", "-Werror", "-o"])
        .args([&*library, &*source])
        .status()
        .expect("a C compiler is installed");
    assert!(built.success(), "{} does not compile", source.display());
    library
}
