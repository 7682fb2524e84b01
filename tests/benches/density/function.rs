//! The Python functions under test. Each response identifies the code, the secret and the request that produced it, so
//! that mix-ups are detected.

use serde_json::{Value, json};
use tests::classroom::python;

#[derive(Debug)]
pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) namespace: String,
}

pub(crate) fn namespace(number: usize) -> String {
    format!("lab-{number}")
}

/// Returns the value of the secret named `word` in `namespace`.
pub(crate) fn secret(namespace: &str) -> String {
    format!("secret-of-{namespace}")
}

impl Function {
    pub(crate) fn new(name: &str, namespace_number: usize) -> Self {
        Self {
            name: name.to_owned(),
            namespace: namespace(namespace_number),
        }
    }

    /// Returns `count` functions, spread evenly over `namespaces`.
    pub(crate) fn many(prefix: &str, count: usize, namespaces: usize) -> Vec<Self> {
        (0..count)
            .map(|number| Self::new(&format!("{prefix}-{number}"), number % namespaces))
            .collect()
    }

    pub(crate) fn deployment(&self, labels: Value) -> Value {
        let code = format!(
            "word = open('/var/openfaas/secrets/word').read()\n\
             def handle(event, context):\n    return '{} ' + word + ' ' + event.body.decode()\n",
            self.name
        );
        let mut deployment = python(&self.name, &self.namespace, &code);
        deployment["secrets"] = json!(["word"]);
        deployment["labels"] = labels;
        deployment
    }

    pub(crate) fn path(&self) -> String {
        format!("/function/{}.{}", self.name, self.namespace)
    }

    pub(crate) fn response_to(&self, body: &str) -> String {
        format!("{} {} {body}", self.name, secret(&self.namespace))
    }
}
