//! Builds a deployment from a stack file entry and the command-line flags. Does no I/O.
//!
//! Flags are merged with the stack file's settings, and take precedence. Constraints are the exception: if the stack
//! file has any, `--constraint` is ignored.

use std::collections::BTreeMap;

use api::{ToMessage, functions::openfaas::FunctionDeployment, protection::StrayRule};
use clap::Args;

use super::stack::{StackFunction, StackResources, StringMap};
use crate::failure::Failure;

/// Flags for every deployed function.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Function")]
pub(crate) struct SpecFlags {
    /// Set an environment variable; can be repeated
    #[arg(short, long = "env", value_name = "NAME=VALUE")]
    pub(crate) env: Vec<String>,

    /// Set a label; can be repeated
    #[arg(short, long = "label", value_name = "NAME=VALUE")]
    pub(crate) label: Vec<String>,

    /// Set an annotation; can be repeated
    #[arg(long = "annotation", value_name = "NAME=VALUE")]
    pub(crate) annotation: Vec<String>,

    /// Give the function access to a secret; can be repeated
    #[arg(long = "secret", value_name = "NAME")]
    pub(crate) secret: Vec<String>,

    /// Run only on matching nodes, for example `arch=arm64`; can be repeated
    #[arg(long = "constraint", value_name = "KEY=VALUE")]
    pub(crate) constraint: Vec<String>,

    /// Command for the image's watchdog to run
    #[arg(long, value_name = "COMMAND")]
    pub(crate) fprocess: Option<String>,

    /// Make the file system read-only, except for /tmp
    #[arg(long, alias = "readonly", alias = "read-only-root-filesystem")]
    pub(crate) read_only: bool,

    /// Namespace of the function
    #[arg(short, long, value_name = "NAMESPACE")]
    pub(crate) namespace: Option<String>,

    /// Memory limit per replica, for example 64Mi
    #[arg(long, value_name = "AMOUNT")]
    pub(crate) memory_limit: Option<String>,

    /// Memory to reserve for each replica
    #[arg(long, value_name = "AMOUNT")]
    pub(crate) memory_request: Option<String>,

    /// CPU limit per replica, for example 500m or 1
    #[arg(long, value_name = "AMOUNT")]
    pub(crate) cpu_limit: Option<String>,

    /// CPU to reserve for each replica
    #[arg(long, value_name = "AMOUNT")]
    pub(crate) cpu_request: Option<String>,
}

/// Builds the deployment of `name` from the stack file, the environment files and the flags, in increasing
/// order of precedence.
///
/// # Errors
/// A usage error that names the function or the flag.
pub(crate) fn build(
    name: &str,
    mut function: StackFunction,
    from_files: StringMap,
    flags: &SpecFlags,
) -> Result<FunctionDeployment, Failure> {
    if function
        .image
        .as_ref()
        .is_none_or(|image| image.trim().is_empty())
    {
        return Err(Failure::usage(format!(
            "{name} has no image: specify one in the stack file or with --image"
        )));
    }
    function.environment.get_or_insert_default().extend(from_files);
    for (texts, flag, given) in [
        (&mut function.environment, "--env", &flags.env),
        (&mut function.labels, "--label", &flags.label),
        (&mut function.annotations, "--annotation", &flags.annotation),
    ] {
        let given = pairs(flag, given)?.into_iter();
        texts
            .get_or_insert_default()
            .extend(given.map(|(name, value)| (name, Some(value))));
    }
    let mut secrets = flags.secret.clone();
    for secret in function.secrets.unwrap_or_default() {
        if !secrets.contains(&secret) {
            secrets.push(secret);
        }
    }
    let function = StackFunction {
        namespace: flags.namespace.clone().or(function.namespace),
        fprocess: flags.fprocess.clone().or(function.fprocess),
        constraints: function.constraints.or_else(|| Some(flags.constraint.clone())),
        secrets: Some(secrets),
        limits: Some(resources(function.limits, &flags.memory_limit, &flags.cpu_limit)),
        requests: Some(resources(
            function.requests,
            &flags.memory_request,
            &flags.cpu_request,
        )),
        readonly_root_filesystem: flags
            .read_only
            .then_some(true)
            .or(function.readonly_root_filesystem),
        ..function
    };
    let misplaced = function.stray_rule.clone();
    let deployment = function.deployment(name);
    // The bramble checks the settings too, but only after a build or a removal.
    let [annotations, labels, env] = [&deployment.annotations, &deployment.labels, &deployment.env_vars]
        .map(|map| map.clone().unwrap_or_default());
    match misplaced.or_else(|| StrayRule::in_settings(&annotations, &labels, &env).pop()) {
        Some(rule) => Err(Failure::usage(format!("{name}: {}", rule.message()))),
        None => Ok(deployment),
    }
}

/// Parses a flag's `NAME=VALUE` arguments, splitting each at the first `=`.
pub(crate) fn pairs(flag: &str, given: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    let pair = |text: &String| match text.trim_start().split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(Failure::usage(format!(
            "{flag} {text}: use the format NAME=VALUE"
        ))),
    };
    given.iter().map(pair).collect()
}

fn resources(
    from_file: Option<StackResources>,
    memory: &Option<String>,
    cpu: &Option<String>,
) -> StackResources {
    let from_file = from_file.unwrap_or_default();
    StackResources {
        memory: memory.clone().or(from_file.memory),
        cpu: cpu.clone().or(from_file.cpu),
    }
}

#[cfg(test)]
mod tests {
    use api::{FunctionSpec, functions::spec::SpecError};

    use super::*;
    use crate::functions::stack::Stack;

    fn owned(list: &[&str]) -> Vec<String> {
        list.iter().map(|text| (*text).to_owned()).collect()
    }

    fn texts(pairs: &[(&str, &str)]) -> StringMap {
        let to_owned = |(key, value): &(&str, &str)| ((*key).to_owned(), Some((*value).to_owned()));
        pairs.iter().map(to_owned).collect()
    }

    #[test]
    fn flags_override_env_files_and_env_files_override_the_stack_file() {
        let function = StackFunction {
            image: Some("x".to_owned()),
            environment: Some(texts(&[("a", "stack"), ("b", "stack"), ("c", "stack")])),
            labels: Some(texts(&[("l", "stack"), ("m", "stack")])),
            ..StackFunction::default()
        };
        let flags = SpecFlags {
            env: owned(&["c=flag=1", "d="]),
            label: owned(&["m=flag"]),
            ..SpecFlags::default()
        };
        let files = texts(&[("b", "file"), ("c", "file")]);
        let deployment = build("f", function, files, &flags).unwrap();
        let environment = deployment.env_vars.unwrap();
        let all: Vec<_> = environment.iter().map(|(k, v)| format!("{k}:{v}")).collect();
        assert_eq!(all, ["a:stack", "b:file", "c:flag=1", "d:"]);
        assert_eq!(deployment.labels.unwrap()["m"], "flag");
    }

    #[test]
    fn flags_add_secrets_to_a_stack_file_but_cannot_change_its_constraints() {
        let flags = SpecFlags {
            secret: owned(&["one", "two"]),
            constraint: owned(&["arch=arm64"]),
            ..SpecFlags::default()
        };
        let mut function = StackFunction {
            image: Some("x".to_owned()),
            secrets: Some(owned(&["two", "three"])),
            ..StackFunction::default()
        };
        let deployment = build("f", function.clone(), StringMap::new(), &flags).unwrap();
        assert_eq!(deployment.secrets.unwrap(), ["one", "two", "three"]);
        assert_eq!(deployment.constraints.unwrap(), ["arch=arm64"]);
        function.constraints = Some(owned(&["os=linux"]));
        let deployment = build("f", function, StringMap::new(), &flags).unwrap();
        assert_eq!(deployment.constraints.unwrap(), ["os=linux"]);
    }

    #[test]
    fn memory_limit_flag_preserves_the_cpu_limit() {
        let function = StackFunction {
            image: Some("x".to_owned()),
            limits: Some(StackResources {
                memory: Some("40Mi".to_owned()),
                cpu: Some("1".to_owned()),
            }),
            ..StackFunction::default()
        };
        let flags = SpecFlags {
            memory_limit: Some("64Mi".to_owned()),
            ..SpecFlags::default()
        };
        let deployment = build("f", function, StringMap::new(), &flags).unwrap();
        let limits = deployment.limits.unwrap();
        assert_eq!((limits.memory.as_str(), limits.cpu.as_str()), ("64Mi", "1"));
        assert_eq!(deployment.requests, None);
    }

    #[test]
    fn deployment_json_matches_other_openfaas_clients() {
        let function = StackFunction {
            image: Some("functions/alpine:latest".to_owned()),
            fprocess: Some("env".to_owned()),
            ..StackFunction::default()
        };
        let deployment = build("env", function, StringMap::new(), &SpecFlags::default()).unwrap();
        assert_eq!(
            serde_json::to_string(&deployment).unwrap(),
            r#"{"service":"env","image":"functions/alpine:latest","envProcess":"env","labels":{},"annotations":{}}"#
        );
    }

    /// Returns the spec that the bramble derives from the only function in a stack file.
    fn deployed(stack: &str) -> Result<FunctionSpec, SpecError> {
        let mut functions = Stack::parse(stack, None).unwrap().functions();
        let (name, function) = functions.pop_first().unwrap();
        let deployment = build(&name, function, StringMap::new(), &SpecFlags::default()).unwrap();
        FunctionSpec::check(&deployment, "")
    }

    #[test]
    fn durations_and_memory_limits_in_a_stack_file_are_validated() {
        let stack = |settings: &str| {
            format!(
                "version: 1.0\nprovider:\n  name: openfaas\nfunctions:\n  hello:\n    image: bramble/sh:latest\n    {settings}\n"
            )
        };
        let timed = stack("environment: {fprocess: sleep 3, exec_timeout: 1 s}");
        // A trailing empty YAML document is ignored.
        let spec = deployed(&format!("{timed}---\n")).unwrap();
        assert_eq!(spec.env["exec_timeout"], "1s");
        let refusal = deployed(&stack("limits: {memory: 128}")).unwrap_err().to_string();
        assert!(
            refusal.contains("128 bytes") && refusal.ends_with("such as 128Mi"),
            "{refusal}"
        );
    }

    #[test]
    fn missing_image_and_malformed_env_flags_are_reported() {
        let failure = build(
            "f",
            StackFunction::default(),
            StringMap::new(),
            &SpecFlags::default(),
        )
        .unwrap_err();
        assert!(failure.message.contains("f has no image"), "{}", failure.message);
        for bad in ["x", "=x", ""] {
            let failure = pairs("--env", &owned(&[bad])).unwrap_err();
            assert!(failure.message.contains("NAME=VALUE"), "{}", failure.message);
        }
    }
}
