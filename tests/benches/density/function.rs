//! The functions under test. Each response identifies the code, the files and the request that produced it, so that
//! mix-ups are detected. It ends with 1 if the function had already been called since it was loaded, and otherwise 0.

use std::process::Command;

use serde_json::{Value, json};

use crate::sorts::{EMPTY, Language, Sort};

pub(crate) const DATA_FILE: &str = "data.txt";
pub(crate) const WHEEL_FILE: &str = "units-1.0-py3-none-any.whl";
const DATA_BYTES: usize = 200_000;
const SECRET_FILE: &str = "/var/openfaas/secrets/word";

/// Prints a wheel of ten modules with fifty functions each.
const MAKE_WHEEL: &str = r#"
import io, sys, zipfile
with zipfile.ZipFile(wheel := io.BytesIO(), "w") as archive:
    archive.writestr("units/__init__.py", "".join(f"from .part{part} import *\n" for part in range(10)))
    for part in range(10):
        archive.writestr(f"units/part{part}.py", "".join(f"def times_{i}(x):\n    return {i} * x\n" for i in range(part, 500, 10)))
    archive.writestr("units-1.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: units\nVersion: 1.0\n")
    archive.writestr("units-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
sys.stdout.buffer.write(wheel.getvalue())
"#;

/// Only Python functions are scripts by choice, or have a wheel or a data file.
pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) namespace: String,
    pub(crate) sort: Sort,
    pub(crate) memory_limit: Option<&'static str>,
    pub(crate) is_script: bool,
    pub(crate) has_secret: bool,
    pub(crate) has_wheel: bool,
    pub(crate) has_data: bool,
}

pub(crate) fn namespace(number: usize) -> String {
    format!("lab-{number}")
}

/// Returns the value of the secret named `word` in `namespace`.
pub(crate) fn secret(namespace: &str) -> String {
    format!("secret-of-{namespace}")
}

pub(crate) fn wheel() -> Vec<u8> {
    let output = Command::new("python3").args(["-c", MAKE_WHEEL]).output();
    output.expect("Python is installed").stdout
}

impl Function {
    /// Returns a Python handler that does nothing but identify itself.
    pub(crate) fn empty(name: &str, namespace_number: usize) -> Self {
        Self {
            name: name.to_owned(),
            namespace: namespace(namespace_number),
            sort: EMPTY,
            memory_limit: None,
            is_script: false,
            has_secret: true,
            has_wheel: false,
            has_data: false,
        }
    }

    /// Returns `count` empty functions, spread evenly over `namespaces`.
    pub(crate) fn many(count: usize, namespaces: usize) -> Vec<Self> {
        (0..count)
            .map(|number| Self::empty(&format!("f-{number}"), number % namespaces))
            .collect()
    }

    pub(crate) fn deployment(&self, labels: Value) -> Value {
        let (runtime, file, code) = self.source();
        let mut deployment = json!({
            "service": self.name,
            "namespace": self.namespace,
            "source": {"runtime": runtime, "files": {file: code}},
            "labels": labels,
        });
        if self.has_secret {
            deployment["secrets"] = json!(["word"]);
        }
        if self.has_wheel {
            deployment["source"]["files"]["requirements.txt"] = json!("units\n");
        }
        if let Some(limit) = self.memory_limit {
            deployment["limits"] = json!({"memory": limit});
        }
        deployment
    }

    /// Returns the runtime, and the name and text of the main file.
    fn source(&self) -> (&'static str, &'static str, String) {
        match self.sort.language {
            Language::Python => ("python", "handler.py", self.python()),
            Language::JavaScript => ("javascript", "handler.js", self.javascript()),
            Language::Shell => ("shell", "handler.sh", self.shell()),
        }
    }

    fn python(&self) -> String {
        let Sort {
            imports, expression, ..
        } = self.sort;
        let mut code = format!("{imports}\n");
        let mut words = format!("'{}'", self.name);
        if self.has_secret {
            words += &format!(", open('{SECRET_FILE}').read()");
        }
        if self.has_wheel {
            code += "import units\n";
            words += ", units.times_7(6)";
        }
        if self.has_data {
            words += &format!(", open('{DATA_FILE}').read()[{DATA_BYTES}:]");
        }
        if self.is_script {
            return format!(
                "{code}n = int(input())\nwith open('/tmp/calls', 'a') as calls:\n    \
                 print({words}, {expression}, min(calls.tell(), 1))\n    calls.write('.')\n"
            );
        }
        format!(
            "{code}words = [{words}]\ncalls = iter([0])\ndef handle(event, context):\n    n = int(event.body)\n    \
             return ' '.join(map(str, [*words, {expression}, next(calls, 1)]))\n"
        )
    }

    fn javascript(&self) -> String {
        let Sort {
            imports, expression, ..
        } = self.sort;
        let mut words = format!("'{}'", self.name);
        if self.has_secret {
            words += &format!(", require('fs').readFileSync('{SECRET_FILE}', 'utf8')");
        }
        format!(
            "{imports}\nconst words = [{words}];\nlet calls = 0;\nmodule.exports = async (event) => {{\n  \
             const n = Number(event.body);\n  return [...words, {expression}, Math.min(calls++, 1)].join(' ');\n}};\n"
        )
    }

    fn shell(&self) -> String {
        let mut words = self.name.clone();
        if self.has_secret {
            words += &format!(" $(cat {SECRET_FILE})");
        }
        format!(
            "n=$(cat)\ncalled=0\nif [ -e /tmp/called ]; then called=1; fi\n: >/tmp/called\necho {words} {} $called\n",
            self.sort.expression
        )
    }

    /// Returns the contents of the data file, which differ between functions.
    pub(crate) fn data(&self) -> String {
        let row = format!("{:019}\n", fastrand::u32(..));
        format!("{}data-of-{}", row.repeat(DATA_BYTES / row.len()), self.name)
    }

    pub(crate) fn path(&self) -> String {
        format!("/function/{}.{}", self.name, self.namespace)
    }

    /// Returns the correct response without its last word.
    pub(crate) fn response_to(&self, number: u64) -> String {
        let words = [
            Some(self.name.clone()),
            self.has_secret.then(|| secret(&self.namespace)),
            self.has_wheel.then(|| "42".to_owned()),
            self.has_data.then(|| format!("data-of-{}", self.name)),
            Some((self.sort.expected)(number).to_string()),
        ];
        Vec::from_iter(words.into_iter().flatten()).join(" ")
    }

    pub(crate) fn describe(&self) -> String {
        let traits = [
            Some(self.source().0),
            self.is_script.then_some("script"),
            self.memory_limit,
            self.has_secret.then_some("secret"),
            self.has_wheel.then_some("wheel"),
            self.has_data.then_some("data file"),
        ];
        let traits = Vec::from_iter(traits.into_iter().flatten().chain(self.sort.imports.lines()));
        format!("{}.{} ({})", self.name, self.namespace, traits.join("; "))
    }
}
