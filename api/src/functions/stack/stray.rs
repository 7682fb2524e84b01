//! Finds access rules in the parts of a stack file that never reach a deployment.

use std::collections::BTreeMap;

use super::{StackFunction, untyped::Untyped};
use crate::{Message, encoding::yaml, protection::StrayRule};

/// The sections of a function whose keys are checked as part of its deployment.
const DEPLOYED: [&str; 6] = [
    "annotations",
    "Annotations",
    "labels",
    "Labels",
    "environment",
    "Environment",
];

/// Sets the `stray_rule` of the `functions` that were read from `text`. A rule outside all functions affects each one.
pub(super) fn mark(text: &str, functions: &mut BTreeMap<String, StackFunction>) -> Result<(), Message> {
    let top: BTreeMap<String, Untyped> = yaml::read_structure(text)?;
    let mut top = BTreeMap::from_iter(top.into_iter().map(|(key, Untyped(value))| (key, value)));
    let entries = top
        .remove("functions")
        .or_else(|| top.remove("Functions"))
        .unwrap_or_default();
    let shared = top.iter().find_map(|(key, value)| {
        let rule = StrayRule::in_entry("", key, value)?;
        let mut annotations = functions
            .values()
            .filter_map(|function| function.annotations.as_ref());
        let is_used = annotations.any(|annotations| annotations.contains_key(rule.key()));
        // A section may only define YAML anchors, which are checked where functions refer to them.
        let holds_anchors = !value.is_string() && text.contains(" &") && (is_used || key.starts_with("x-"));
        (!holds_anchors).then_some(rule)
    });
    for (name, function) in functions {
        let place = format!("functions.{name}");
        let sections = entries[name].as_object().into_iter().flatten();
        function.stray_rule = sections
            .filter(|(key, _)| !DEPLOYED.contains(&key.as_str()))
            .find_map(|(key, value)| StrayRule::in_entry(&place, key, value))
            .or_else(|| shared.clone());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::functions::stack::Stack;

    #[test]
    fn access_rules_at_the_wrong_level_are_found() {
        for (top, entry, is_stray) in [
            ("", "bramble.auth: required", true),
            ("", "bramble: {allow: [user:anna]}", true),
            ("", "anotations: {bramble.auth: required}", true),
            ("", "limits: {bramble.allow_from: 10.9.9.9}", true),
            (
                "bramble.auth: required",
                "environment: {1: .inf, true: 123e456, a: ~}",
                true,
            ),
            ("bramble.auth: required", "", true),
            (
                "bramble.auth: required",
                "environment: {a: 123456789012345678901}",
                true,
            ),
            (
                "bramble.auth: required",
                "labels: {a: -123456789012345678901}",
                true,
            ),
            ("annotations: {bramble.auth: required}", "", true),
            ("x-rules: &rules {bramble.auth: required}", "<<: *rules", true),
            (
                "rules: &rules {bramble.auth: required}",
                "annotations: *rules",
                false,
            ),
            ("", "annotations: {bramble.auth: required}", false),
            ("", "secrets: [bramble.auth]", false),
            ("", "build_secrets: {bramble-auth: token.txt}", false),
        ] {
            let text = format!(
                "{top}\nprovider: {{name: openfaas}}\nfunctions:\n  bramble-auth:\n    image: a\n    {entry}\n"
            );
            let functions = Stack::parse(&text, None).unwrap().functions();
            assert_eq!(functions["bramble-auth"].stray_rule.is_some(), is_stray, "{text}");
        }
    }
}
