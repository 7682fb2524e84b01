//! Refuses a process for the built-in functions that could only ignore it.

use super::{FunctionSpec, SpecError};
use crate::functions::images::built_in;

/// The built-in functions that serve HTTP themselves, without a watchdog. A test compares this list with the catalogue.
const SERVERS: &str = "base64 blink caesar certinfo cows csv2json curl dice echo figlet grayscale guestbook hey identicon jq \
    left-pad load-page markdown moon morse nslookup palette primes qrcode resize temperature tone wordcount";

impl FunctionSpec {
    /// Returns the ways in which the spec sets a process.
    fn processes(&self) -> [Option<&String>; 3] {
        let variable = |name: &str| self.env.get(name).filter(|value| !value.trim().is_empty());
        [
            self.process.as_ref(),
            variable("fprocess"),
            variable("function_process"),
        ]
    }

    /// Checks that the image can run the spec's process. `edited` is the stored spec that this one was made from.
    ///
    /// # Errors
    /// [`SpecError::UnusedProcess`], unless `edited` had the same image and process. Those must not block other changes.
    pub fn check_process(&self, edited: Option<&Self>) -> Result<(), SpecError> {
        let processes = self.processes();
        if edited.is_some_and(|edited| edited.image == self.image && edited.processes() == processes) {
            return Ok(());
        }
        let has_process = processes.iter().any(Option::is_some);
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
                let spec = FunctionSpec::check(&serde_json::from_value(deployment).unwrap(), "").unwrap();
                assert_eq!(
                    spec.check_process(Some(&spec)),
                    Ok(()),
                    "a stored process blocks no edit"
                );
                spec.check_process(None).err()
            };
            let is_server = function["entrypoint"][0] == "functions";
            let expected = is_server.then(|| SpecError::UnusedProcess(image.clone()));
            assert_eq!(check("rev", ""), expected, "{image}");
            assert_eq!(check("", "rev"), expected, "{image}");
            assert_eq!(check("", ""), None, "{image}");
        }
    }
}
