//! The Python modules that a sandbox's parent interpreter can import in advance
//! (docs/internals/decisions/0041-sandboxes.md).

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The slow standard modules and the kit's libraries. Importing one must not start a thread, keep a file open, or create
/// a secret, as `multiprocessing` does.
const MODULES: &[&str] = &[
    "argparse",
    "asyncio",
    "base64",
    "calendar",
    "collections",
    "concurrent.futures",
    "configparser",
    "copy",
    "csv",
    "dataclasses",
    "datetime",
    "decimal",
    "difflib",
    "email",
    "enum",
    "fractions",
    "functools",
    "glob",
    "gzip",
    "hashlib",
    "hmac",
    "html",
    "html.parser",
    "http.client",
    "inspect",
    "ipaddress",
    "json",
    "logging",
    "pathlib",
    "pickle",
    "platform",
    "pprint",
    "queue",
    "random",
    "re",
    "secrets",
    "shutil",
    "smtplib",
    "socket",
    "sqlite3",
    "ssl",
    "statistics",
    "string",
    "subprocess",
    "tarfile",
    "tempfile",
    "textwrap",
    "threading",
    "tomllib",
    "traceback",
    "typing",
    "urllib.parse",
    "urllib.request",
    "uuid",
    "xml.etree.ElementTree",
    "zipfile",
    "zoneinfo",
    "PIL",
    "numpy",
    "paho.mqtt",
    "pygal",
    "requests",
    Imports::JOBS,
];

const _: () = assert!(MODULES.len() <= 64);

/// A set of such modules. It is serialised as a list of names, in which unknown ones are ignored.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Imports(u64);

impl Imports {
    /// The empty set.
    pub const NONE: Self = Self(0);

    /// The name that stands for the modules that a job needs.
    pub const JOBS: &str = "bramble.map";

    /// Returns the modules that Python `code` appears to import. A wrong guess only costs time or memory.
    pub fn scan(code: &str) -> Self {
        let lines = code.lines().filter(|line| line.contains("import "));
        let statements = lines.flat_map(|line| line.split('#').next().unwrap_or(line).split([';', ':']));
        let paths: Vec<String> = statements.filter_map(imported_paths).flatten().collect();
        // `import a.b` also imports `a`.
        let packages = paths
            .iter()
            .flat_map(|path| path.match_indices('.').map(move |(end, _)| &path[..end]));
        let mentions = |name: &str| code.contains(name) || paths.iter().any(|path| path == name);
        let jobs = (mentions(Self::JOBS) || mentions("bramble.Executor")).then_some(Self::JOBS);
        packages
            .chain(paths.iter().map(String::as_str))
            .chain(jobs)
            .collect()
    }

    /// Whether the set has no modules.
    pub fn is_empty(self) -> bool {
        self == Self::NONE
    }

    /// Returns the modules that are in either set.
    pub fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Whether this set has every module of `other`.
    pub fn includes(self, other: Self) -> bool {
        self.union(other) == self
    }

    /// Returns the modules' names.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        (0..MODULES.len())
            .filter(move |index| self.0 & (1_u64 << *index) != 0)
            .map(|index| MODULES[index])
    }
}

/// Returns the full names of everything that `statement` imports, or `None` if it is not an import.
pub(super) fn imported_paths(statement: &str) -> Option<Vec<String>> {
    let (before, list) = statement.split_once("import ")?;
    let package = match before.trim() {
        "" => String::new(),
        from => format!("{}.", from.strip_prefix("from ")?.trim()),
    };
    let path = |item: &str| {
        let mut words = item.trim_matches([' ', '(', ')']).split_whitespace();
        format!("{package}{}", words.next().unwrap_or_default())
    };
    Some(list.split(',').map(path).collect())
}

impl<'a> FromIterator<&'a str> for Imports {
    fn from_iter<T: IntoIterator<Item = &'a str>>(names: T) -> Self {
        let indexes = names
            .into_iter()
            .filter_map(|name| MODULES.iter().position(|known| *known == name));
        Self(indexes.fold(0, |bits, index| bits | (1_u64 << index)))
    }
}

impl fmt::Debug for Imports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.names()).finish()
    }
}

impl Serialize for Imports {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.names().collect::<Vec<_>>().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Imports {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let names = Vec::<String>::deserialize(deserializer)?;
        Ok(names.iter().map(String::as_str).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_import_is_found() {
        for (code, expected) in [
            ("import os, numpy.linalg as la, json # , csv", "json numpy"),
            ("from PIL import (\n    Image,\n)", "PIL"),
            ("from urllib import (error, request)", "urllib.request"),
            ("def f():\r\n\ttry: import re; import csv\r\n", "csv re"),
            ("from . import random\nfrom dice import json", ""),
            ("# import re\nimport requests_cache\nprint('import csv ')", ""),
        ] {
            let found: Vec<_> = Imports::scan(code).names().collect();
            assert_eq!(found.join(" "), expected, "{code}");
        }
    }

    #[test]
    fn modules_of_a_later_version_are_ignored() {
        let imports: Imports = serde_json::from_str(r#"["requests","pandas","csv"]"#).unwrap();
        assert_eq!(serde_json::to_string(&imports).unwrap(), r#"["csv","requests"]"#);
        assert!(imports.includes(Imports::scan("import csv")));
        assert!(!imports.includes(Imports::scan("import csv, re")));
    }
}
