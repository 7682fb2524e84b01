//! Refuses a process for the built-in functions that could only ignore it.

use super::{FunctionSpec, SpecError};
use crate::functions::images::built_in;

/// The built-in functions that serve HTTP themselves, without a watchdog. A test compares this list with the catalogue.
const SERVERS: &str = "base64 blink caesar certinfo cows csv2json curl dice echo figlet grayscale guestbook hey identicon jq \
    left-pad load-page markdown moon morse nslookup palette primes qrcode resize temperature tone wordcount";

impl FunctionSpec {
    pub(super) fn check_process(&self) -> Result<(), SpecError> {
        let mut variables = ["fprocess", "function_process"]
            .iter()
            .filter_map(|name| self.env.get(*name));
        let has_process = self.process.is_some() || variables.any(|value| !value.trim().is_empty());
        match built_in(&self.image) {
            Some(name) if has_process && SERVERS.split(' ').any(|server| server == name) => {
                Err(SpecError::UnusedProcess(self.image.clone()))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn process_is_refused_by_exactly_the_built_in_functions_without_a_watchdog() {
        let catalogue = include_str!("../../../../functions/tests/list.json");
        let catalogue: Value = serde_json::from_str(catalogue).unwrap();
        for function in catalogue["functions"].as_array().unwrap() {
            let image = format!("bramble/{}:latest", function["name"].as_str().unwrap());
            let check = |process: &str, variable: &str| {
                let deployment = json!({"service": "a", "image": image, "envProcess": process, "envVars": {"fprocess": variable}});
                FunctionSpec::check(&serde_json::from_value(deployment).unwrap(), "").err()
            };
            let is_server = function["entrypoint"][0] == "functions";
            let expected = is_server.then(|| SpecError::UnusedProcess(image.clone()));
            assert_eq!(check("rev", ""), expected, "{image}");
            assert_eq!(check("", "rev"), expected, "{image}");
            assert_eq!(check("", ""), None, "{image}");
        }
    }
}
