//! The list of commands in `bramble --help`, grouped by task. On its own, clap prints them all under one heading.

use clap::Command;

/// The headings and their commands, in the order of the help. Every command belongs to exactly one group.
#[rustfmt::skip] // One line each.
const GROUPS: &[(&str, &[&str])] = &[
    ("Everyday commands", &["login", "new", "up", "invoke", "logs", "functions", "app", "nodes", "problems"]),
    ("Back up and update", &["backup", "restore", "update"]),
    ("Deploy and manage functions", &["store", "deploy", "describe", "why", "versions", "rollback", "scale", "protect", "unprotect", "remove"]),
    ("Run scripts, jobs and queued calls", &["run", "map", "job", "calls", "runs"]),
    ("Manage data, packages and images", &["secret", "kv", "earlier-files", "package", "image"]),
    ("Manage classes and accounts", &["class", "user", "namespace", "token", "password", "logout"]),
    ("Look after the nodes", &["identify", "doctor", "reboot", "shutdown", "replace", "recover"]),
    ("Change settings", &["notifications", "name", "local-name", "time-zone", "clock", "lights", "https", "gateway", "sleep", "run-limit"]),
    ("Use Bramble on this computer", &["demo", "node", "completions", "version"]),
];

fn grouped_names() -> impl Iterator<Item = &'static str> {
    GROUPS.iter().flat_map(|(_, names)| names.iter().copied())
}

/// Makes the help of `parser` list its commands in groups.
pub(crate) fn grouped(parser: Command) -> Command {
    let styles = parser.get_styles();
    let (header, literal) = (*styles.get_header(), *styles.get_literal());
    let width = grouped_names().map(str::len).max().unwrap_or_default();
    let mut lines = vec!["{about-with-newline}\n{usage-heading} {usage}".to_owned()];
    for (heading, names) in GROUPS {
        lines.push(format!("\n{header}{heading}:{header:#}"));
        for command in names.iter().filter_map(|name| parser.find_subcommand(name)) {
            let (name, summary) = (command.get_name(), summary(command));
            lines.push(format!("  {literal}{name:width$}{literal:#}  {summary}"));
        }
    }
    lines.push(format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}"));
    parser.help_template(lines.join("\n"))
}

fn summary(command: &Command) -> String {
    let about = command.get_about().map(ToString::to_string);
    let aliases = command
        .get_visible_aliases()
        .map(|alias| format!(" [alias: {alias}]"));
    about.into_iter().chain(aliases).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let parser = crate::command_line::parser();
        let visible = parser.get_subcommands().filter(|command| !command.is_hide_set());
        let mut commands: Vec<_> = visible.map(Command::get_name).collect();
        let mut listed: Vec<_> = grouped_names().collect();
        commands.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, commands, "list each command once in GROUPS");
    }

    #[test]
    fn help_starts_with_the_everyday_commands() {
        let help = crate::command_line::parser().render_help().to_string();
        let start = "<COMMAND>\n\nEveryday commands:\n  login          Sign in to a bramble\n";
        assert!(help.contains(start) && help.contains("--version"), "{help}");
    }
}
