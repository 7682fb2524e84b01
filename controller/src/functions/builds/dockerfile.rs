//! Rewrites a Dockerfile written for BuildKit so that it works with the classic builder, which every Docker version has. Pure.
//!
//! | in the Dockerfile | here |
//! | --- | --- |
//! | `# syntax=…`, `COPY --link`, `RUN --mount=type=cache` and `tmpfs` | left out: they only save time and space |
//! | `FROM --platform=$TARGETPLATFORM …` | left out: each node builds for itself |
//! | `$TARGETARCH` and its relatives | build arguments ([`platform_arg`]) |
//! | `RUN --mount=type=secret` and `ssh` | left out, as BuildKit does where none are given; an error if required |
//! | `COPY --chmod`, other mounts, `<<EOF` | an error with a suggested fix |
//! | stages that the last one does not need, such as tests | empty: BuildKit does not build them |
//! | `WORKDIR` after `USER`, `COPY` of several files | adjusted by [`super::directories`] |

use std::collections::BTreeSet;

use api::{Message, Platform, functions::images::Reference, message};

use super::{
    directories::{Directories, EMPTY_STAGE, User, is_numeric},
    stages::{Stages, begins_stage},
};

/// The maximum size of a Dockerfile. Rewriting needs many times the file's size in memory.
const MAX_BYTES: usize = 256 << 10;

/// The build arguments that BuildKit sets automatically.
const PLATFORM_ARGS: [&str; 8] = [
    "TARGETPLATFORM",
    "TARGETOS",
    "TARGETARCH",
    "TARGETVARIANT",
    "BUILDPLATFORM",
    "BUILDOS",
    "BUILDARCH",
    "BUILDVARIANT",
];

/// A Dockerfile that has been rewritten for Docker's classic builder.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Dockerfile {
    /// The rewritten text, with one line per instruction. Blank lines preserve the line numbers, unless instructions
    /// are added.
    pub(super) text: String,
    /// The images that the Dockerfile refers to, in their short form, such as `python:3`.
    pub(super) images: BTreeSet<String>,
    /// The [`PLATFORM_ARGS`] that the Dockerfile uses.
    pub(super) platform_args: BTreeSet<&'static str>,
    /// Whether a directory created by `WORKDIR` may end up owned by root, although BuildKit would give it to another
    /// user.
    pub(super) may_lack_workdir_owner: bool,
}

/// Returns the value of one of [`PLATFORM_ARGS`] on a node that builds natively for `platform`.
pub(super) fn platform_arg(name: &str, platform: &Platform) -> String {
    let text = platform.to_string();
    let mut parts = text.split('/');
    let part = match name.trim_start_matches("TARGET").trim_start_matches("BUILD") {
        "OS" => parts.next(),
        "ARCH" => parts.nth(1),
        "VARIANT" => parts.nth(2),
        _ => Some(text.as_str()),
    };
    part.unwrap_or_default().to_owned()
}

impl Dockerfile {
    /// Parses and rewrites the Dockerfile `text`.
    ///
    /// # Errors
    /// If an instruction needs BuildKit. The message gives its line number and suggests a fix.
    pub(super) fn read(text: &str) -> Result<Self, Message> {
        if text.len() > MAX_BYTES {
            return Err(message!(
                "builds.dockerfile-too-large",
                "the Dockerfile is larger than {size} KB: move data into separate files and COPY them",
                size = MAX_BYTES >> 10
            ));
        }
        let instructions = instructions(text)?;
        let stages = Stages::read(instructions.iter().map(|instruction| instruction.text.as_str()));
        let needed = stages.needed();
        let mut dockerfile = Self::default();
        // `stage` is `None` before the first `FROM`. `ARG` instructions there apply to all stages.
        let mut stage = None;
        let mut first_stage = None;
        let mut from_arguments = String::new();
        let mut users = vec![User::Unknown; stages.len()];
        let mut directories = Directories::default();
        let mut needs_empty_stage = false;
        let users_copied_at = users_copied_at(&instructions);
        for Instruction { text, line, lines } in &instructions {
            let is_from = begins_stage(text);
            if is_from {
                stage = Some(stage.map_or(0, |stage| stage + 1));
                first_stage.get_or_insert(dockerfile.text.len());
            }
            if text.is_empty() || stage.is_some_and(|stage| !needed.contains(&stage)) {
                // Replace an unneeded stage with an empty one, so that later stages keep their numbers.
                dockerfile.text += if is_from { "FROM scratch" } else { "" };
                dockerfile.text += &"\n".repeat(*lines);
                continue;
            }
            let (keyword, flags, rest) =
                split_instruction(text).map_err(|reason| error_at_line(*line, &reason))?;
            let number = stage.unwrap_or_default();
            let is_stage = |name: &str| stages.find(name, number).is_some();
            let mut rewritten = None;
            match keyword.to_ascii_uppercase().as_str() {
                "FROM" => {
                    from_arguments += rest;
                    from_arguments.push(' ');
                    let base = rest.split_whitespace().next();
                    dockerfile.add_image(base.filter(|name| !is_stage(name)));
                    if let Some(base) = base.and_then(|name| stages.find(name, number)) {
                        users[number] = users[base].clone();
                    }
                    directories = Directories::default();
                }
                "USER" if stage.is_some() => users[number] = User::parse(rest),
                "WORKDIR" if stage.is_some() => {
                    let has_names = !stages.is_from_scratch(number) && users_copied_at[number] < *line;
                    let owner = match &users[number] {
                        User::Other(owner) if has_names || is_numeric(owner) => Some(owner.as_str()),
                        _ => None,
                    };
                    dockerfile.may_lack_workdir_owner |= owner.is_none() && users[number] != User::Root;
                    let added = directories.enter(rest, owner);
                    needs_empty_stage |= !added.is_empty();
                    dockerfile.text += &added;
                }
                "ENV" => directories.forget_variables(),
                "COPY" | "ADD" => {
                    rewritten = directories.with_slash(rest);
                    let from = flags.iter().find_map(|flag| flag.strip_prefix("--from="));
                    dockerfile.add_image(from.filter(|name| !is_stage(name)));
                }
                "ARG" => {
                    let names = rest.split_whitespace().filter_map(|arg| arg.split('=').next());
                    let known = names.filter_map(|name| PLATFORM_ARGS.into_iter().find(|arg| *arg == name));
                    dockerfile.platform_args.extend(known);
                    directories.forget_variables();
                }
                _ => {}
            }
            let rest = rewritten.as_deref().unwrap_or(rest);
            let words: Vec<&str> = [keyword]
                .into_iter()
                .chain(flags)
                .chain((!rest.is_empty()).then_some(rest))
                .collect();
            dockerfile.text += &words.join(" ");
            dockerfile.text += &"\n".repeat(*lines);
        }
        if needs_empty_stage {
            let stages = dockerfile.text.split_off(first_stage.unwrap_or_default());
            dockerfile.text += EMPTY_STAGE;
            dockerfile
                .text
                .extend(stages.split_inclusive('\n').map(renumber_stage));
        }
        // BuildKit provides the platform arguments in every FROM. The classic builder needs them declared before the
        // first FROM.
        for name in PLATFORM_ARGS {
            if from_arguments.contains(&format!("${name}")) || from_arguments.contains(&format!("${{{name}"))
            {
                let declared = format!("ARG {name}\n");
                dockerfile
                    .text
                    .insert_str(first_stage.unwrap_or_default(), &declared);
                dockerfile.platform_args.insert(name);
            }
        }
        Ok(dockerfile)
    }

    /// Adds `image` to the referenced images, unless it is `scratch` or its name is known only at build time.
    fn add_image(&mut self, image: Option<&str>) {
        let image = image.filter(|image| *image != "scratch");
        let reference = image.and_then(|image| image.parse::<Reference>().ok());
        self.images
            .extend(reference.map(|reference| reference.to_string()));
    }
}

/// Returns, for each stage, the last line that copies a `passwd` file into it, or 0. Before that line, `--chown` may
/// fail to resolve a user name.
fn users_copied_at(instructions: &[Instruction]) -> Vec<usize> {
    let mut lines = Vec::new();
    for Instruction { text, line, .. } in instructions {
        let destination = text.split_whitespace().last().unwrap_or_default();
        if begins_stage(text) {
            lines.push(0);
        } else if let Some(last) = lines.last_mut()
            && is_copy(text)
            && text.contains("passwd")
            && destination.contains("/etc")
        {
            *last = *line;
        }
    }
    lines
}

fn is_copy(instruction: &str) -> bool {
    first_word(instruction).0.eq_ignore_ascii_case("COPY")
}

/// Adjusts `instruction` for a stage inserted at the start, so that `COPY --from=0` becomes `COPY --from=1`.
fn renumber_stage(instruction: &str) -> String {
    let words = instruction.split_whitespace().skip(1);
    let mut flags = words.take_while(|word| is_copy(instruction) && word.starts_with("--"));
    let from = flags.find_map(|flag| Some((flag, flag.strip_prefix("--from=")?.parse::<u16>().ok()?)));
    match from {
        Some((flag, number)) => instruction.replacen(flag, &format!("--from={}", u32::from(number) + 1), 1),
        None => instruction.to_owned(),
    }
}

/// A Dockerfile instruction with its continuation lines joined. `text` is empty for a blank line or a comment.
struct Instruction {
    text: String,
    /// The line on which the instruction starts.
    line: usize,
    /// The number of lines that the instruction spans.
    lines: usize,
}

/// Splits `text` into instructions. Fails on a here-document, whose lines cannot be distinguished from instructions.
fn instructions(text: &str) -> Result<Vec<Instruction>, Message> {
    let (mut instructions, mut line) = (Vec::new(), 1);
    let mut rest = text.lines();
    while let Some(first) = rest.next() {
        let (text, more_lines) = if is_blank_or_comment(first) {
            (String::new(), 0)
        } else {
            join_continuation_lines(first, &mut rest)
        };
        let (keyword, words) = first_word(&text);
        let allows_heredoc = ["RUN", "COPY", "ADD"]
            .iter()
            .any(|word| keyword.eq_ignore_ascii_case(word));
        let mut words = words.split_whitespace().filter(|_| allows_heredoc);
        if let Some(word) = words.find(|word| starts_heredoc(word)) {
            let reason = message!(
                "builds.heredoc-unsupported",
                "{keyword} {word} needs BuildKit: join the commands into one instruction with && and \\ at the end of each line, or copy a file",
                keyword,
                word
            );
            return Err(error_at_line(line, &reason));
        }
        let lines = 1 + more_lines;
        instructions.push(Instruction { text, line, lines });
        line += lines;
    }
    Ok(instructions)
}

fn error_at_line(line: usize, reason: &Message) -> Message {
    message!(
        "builds.dockerfile-line",
        "Dockerfile, line {line}: {reason}",
        line,
        reason
    )
}

/// Returns whether a line is blank or a comment. Such lines are skipped even in the middle of a multi-line instruction.
fn is_blank_or_comment(line: &str) -> bool {
    let line = line.trim_start();
    line.is_empty() || line.starts_with('#')
}

/// Returns the instruction that starts with `first` as one line, and its number of continuation lines.
fn join_continuation_lines<'a>(first: &str, rest: &mut impl Iterator<Item = &'a str>) -> (String, usize) {
    let (mut instruction, mut more) = (String::new(), 0);
    let mut line = first;
    while let Some(part) = line.trim_end().strip_suffix('\\') {
        instruction += part;
        let next = rest.find(|next| {
            more += 1;
            !is_blank_or_comment(next)
        });
        match next {
            Some(next) => line = next,
            None => return (instruction, more),
        }
    }
    (instruction + line, more)
}

/// Splits an instruction into its keyword, flags and remainder. Flags that the classic builder does not need are
/// dropped.
fn split_instruction(instruction: &str) -> Result<(&str, Vec<&str>, &str), Message> {
    let (keyword, mut rest) = first_word(instruction);
    let mut flags = Vec::new();
    while rest.starts_with("--") {
        let (flag, after) = first_word(rest);
        if is_needed(&keyword.to_ascii_uppercase(), flag)? {
            flags.push(flag);
        }
        rest = after;
    }
    Ok((keyword, flags, rest))
}

fn first_word(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    (word, rest.trim_start())
}

/// Returns whether the word starts a here-document, such as `<<EOF`.
fn starts_heredoc(word: &str) -> bool {
    let name = word
        .trim_start_matches(|c: char| c.is_ascii_digit())
        .strip_prefix("<<");
    let name = name.map(|name| name.trim_start_matches('-'));
    name.is_some_and(|name| name.starts_with(|c: char| c.is_alphabetic() || "_\"'".contains(c)))
}

/// Returns whether the classic builder needs `flag`. Fails if only BuildKit supports it.
fn is_needed(keyword: &str, flag: &str) -> Result<bool, Message> {
    let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
    match (keyword, name) {
        ("FROM", "--platform") => Ok(!value.contains("TARGETPLATFORM") && !value.contains("BUILDPLATFORM")),
        ("COPY" | "ADD", "--link") => Ok(false),
        ("COPY" | "ADD", "--chmod") => Err(message!(
            "builds.chmod-unsupported",
            "--chmod needs BuildKit: use RUN chmod afterwards instead"
        )),
        ("RUN", "--mount") => {
            let mut options = value.split(',');
            let is_required = options
                .clone()
                .any(|option| matches!(option, "required" | "required=true"));
            match options.find_map(|option| option.strip_prefix("type=")) {
                Some("cache" | "tmpfs") => Ok(false),
                Some("secret" | "ssh") if !is_required => Ok(false),
                Some("secret" | "ssh") => Err(message!(
                    "builds.flag-refused",
                    "{flag}: {reason}",
                    flag,
                    reason = super::secrets_unsupported()
                )),
                _ => Err(message!(
                    "builds.mount-unsupported",
                    "{flag} needs BuildKit: add the files with COPY instead",
                    flag
                )),
            }
        }
        ("RUN", _) => Err(message!(
            "builds.flag-unsupported",
            "{flag} needs BuildKit: remove it",
            flag
        )),
        _ => Ok(true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn images(dockerfile: &Dockerfile) -> Vec<&str> {
        dockerfile.images.iter().map(String::as_str).collect()
    }

    #[test]
    fn dockerfile_without_buildkit_features_is_unchanged() {
        let text = "FROM bramble/sh\nCOPY --chown=app:app a\tb /x/\nHEALTHCHECK --interval=3s CMD [ -e /tmp/.lock ] || exit 1\n\
                    RUN [\"/bin/sh\", \"-c\", \"echo  $((1 << 3))\"]\nENV fprocess=\"tr a-z A-Z\"\nUSER app\n";
        let read = Dockerfile::read(text).unwrap();
        assert_eq!(read.text, text);
        assert_eq!(images(&read), ["bramble/sh:latest"]);
    }

    /// The input combines parts of the OpenFaaS templates for Node.js, Go and PHP.
    #[test]
    fn openfaas_templates_are_rewritten_for_the_classic_builder() {
        let text = "# syntax=docker/dockerfile:1\n\
                    FROM --platform=${TARGETPLATFORM:-linux/amd64} ghcr.io/openfaas/of-watchdog:0.12.4 AS watchdog\n\
                    FROM --platform=${BUILDPLATFORM:-linux/amd64} node:22-alpine as ship\n\n\
                    ARG TARGETPLATFORM\nARG TARGETARCH=amd64\nARG CGO_ENABLED=0\n\
                    COPY --link --from=watchdog --chown=app /fwatchdog /usr/bin/fwatchdog\n\
                    COPY --from=composer:2 /usr/bin/composer /usr/bin/\n\
                    RUN apk add curl \\\n    # and certificates\n    ca-certificates\nUSER app\n";
        let read = Dockerfile::read(text).unwrap();
        assert_eq!(
            read.text,
            "\nFROM ghcr.io/openfaas/of-watchdog:0.12.4 AS watchdog\nFROM node:22-alpine as ship\n\n\
             ARG TARGETPLATFORM\nARG TARGETARCH=amd64\nARG CGO_ENABLED=0\n\
             COPY --from=watchdog --chown=app /fwatchdog /usr/bin/fwatchdog\n\
             COPY --from=composer:2 /usr/bin/composer /usr/bin/\n\
             RUN apk add curl     ca-certificates\n\n\nUSER app\n"
        );
        assert_eq!(
            images(&read),
            [
                "composer:2",
                "ghcr.io/openfaas/of-watchdog:0.12.4",
                "node:22-alpine"
            ]
        );
        assert_eq!(read.platform_args, ["TARGETARCH", "TARGETPLATFORM"].into());
    }

    /// Modelled on the OpenFaaS Python template. Its test stage runs only on request, and may need files that do not
    /// exist.
    #[test]
    fn stages_that_the_image_does_not_need_are_not_built() {
        let text = "FROM python:3 AS build\nFROM build AS test\nRUN --network=none \\\n tox\nCOPY --from=x:1 a b\n\nFROM build\n";
        let read = Dockerfile::read(text).unwrap();
        assert_eq!(
            read.text,
            "FROM python:3 AS build\nFROM scratch\n\n\n\n\nFROM build\n"
        );
        assert_eq!(images(&read), ["python:3"]);
    }

    #[test]
    fn cache_mounts_and_optional_secret_mounts_are_dropped() {
        let text = "FROM x\nRUN --mount=type=cache,target=/root/.npm \\\n    --mount=type=secret,id=npmrc \\\n    npm ci\n";
        assert_eq!(Dockerfile::read(text).unwrap().text, "FROM x\nRUN npm ci\n\n\n");
    }

    #[test]
    fn platform_variable_in_a_base_image_name_is_declared_automatically() {
        let read = Dockerfile::read("# one\nFROM x/y:${TARGETARCH}\n").unwrap();
        assert_eq!(read.text, "\nARG TARGETARCH\nFROM x/y:${TARGETARCH}\n");
        assert_eq!(read.platform_args, ["TARGETARCH"].into());
        assert!(read.images.is_empty());
    }

    #[test]
    fn error_for_a_buildkit_feature_gives_the_line_number_and_a_fix() {
        for (instruction, fix) in [
            ("COPY --chmod=755 a /b", "RUN chmod"),
            ("RUN --mount=type=bind,target=/x make", "COPY"),
            ("RUN --mount=target=/x make", "COPY"),
            ("RUN --mount=type=secret,id=a,required=true make", "secret"),
            ("RUN --network=none make", "remove it"),
            ("run <<EOF", "&&"),
            ("COPY <<-\"EOF\" /x", "copy a file"),
        ] {
            let error = Dockerfile::read(&format!("FROM x\n\n{instruction}\n")).unwrap_err();
            assert!(
                error.starts_with("Dockerfile, line 3: ") && error.contains(fix),
                "{error}"
            );
        }
    }

    #[test]
    fn platform_arguments_match_those_of_buildkit() {
        let value = |name, platform: &str| platform_arg(name, &platform.parse().unwrap());
        assert_eq!(value("TARGETPLATFORM", "linux/arm/v7"), "linux/arm/v7");
        assert_eq!(value("BUILDOS", "linux/arm/v7"), "linux");
        assert_eq!(value("TARGETARCH", "linux/arm/v7"), "arm");
        assert_eq!(value("TARGETVARIANT", "linux/arm/v7"), "v7");
        assert_eq!(value("TARGETVARIANT", "linux/arm64"), "");
    }

    #[test]
    fn multi_file_copy_gets_a_trailing_slash_on_its_destination() {
        let rewritten = |instruction: &str| {
            let read = Dockerfile::read(&format!("FROM x\nWORKDIR /app/\nWORKDIR $HOME\n{instruction}"));
            read.unwrap().text.lines().last().unwrap().to_owned()
        };
        for instruction in [
            "COPY package*.json .",
            "copy --chown=app go.??? ..",
            "ADD a b sub/.",
            "COPY a b /new",
            "COPY $FILES \".\"",
            "COPY *.py /app",
            "COPY *.py $HOME",
        ] {
            assert_eq!(rewritten(instruction), format!("{instruction}/"));
        }
        assert_eq!(rewritten(r#"COPY ["a b", "c", "."]"#), r#"COPY ["a b","c","./"]"#);
        for instruction in [
            "COPY . .",
            "COPY a b ./",
            "COPY target/*.jar app.jar",
            r#"COPY ["a b", "c d"]"#,
            "COPY .",
        ] {
            assert_eq!(rewritten(instruction), instruction);
        }
    }

    #[test]
    fn new_workdir_is_owned_by_the_current_user() {
        let text = "ARG V\nFROM x:$TARGETARCH AS base\nWORKDIR /home\nUSER app\n\
                    FROM base\nCOPY --from=0 /a /b\nWORKDIR /home/new\nWORKDIR /home\nUSER root\nWORKDIR /srv\n";
        assert_eq!(
            Dockerfile::read(text).unwrap().text,
            "ARG V\nARG TARGETARCH\nFROM scratch AS bramble-workdir\nWORKDIR /empty\n\
             FROM x:$TARGETARCH AS base\nWORKDIR /home\nUSER app\nFROM base\nCOPY --from=1 /a /b\n\
             COPY --from=bramble-workdir --chown=app:0 [\"/empty/\",\"/home/\"]\n\
             COPY --from=bramble-workdir --chown=app:0 [\"/empty/\",\"/home/new/\"]\n\
             WORKDIR /home/new\nWORKDIR /home\nUSER root\nWORKDIR /srv\n"
        );
    }

    #[test]
    fn workdir_is_unchanged_if_the_user_cannot_be_resolved() {
        for text in [
            "FROM x\nWORKDIR /app\n",
            "FROM x\nUSER $NAME\nWORKDIR /app\n",
            "FROM scratch\nUSER app\nWORKDIR /app\n",
            "FROM x\nUSER app\nWORKDIR /app\nCOPY passwd /etc/passwd\n",
        ] {
            let read = Dockerfile::read(text).unwrap();
            assert_eq!(read.text, text);
            assert!(read.may_lack_workdir_owner, "{text}");
        }
        let copied_later =
            "FROM x\nUSER app\nWORKDIR /app\nFROM y\nUSER 0\nCOPY --from=0 /etc/passwd /etc/\n";
        assert!(!Dockerfile::read(copied_later).unwrap().may_lack_workdir_owner);
        let numeric = Dockerfile::read("FROM scratch\nUSER 1000\nWORKDIR /app\n").unwrap();
        assert!(numeric.text.contains("--chown=1000 ") && !numeric.may_lack_workdir_owner);
    }

    #[test]
    fn an_oversized_dockerfile_is_refused() {
        let error = Dockerfile::read(&"\n".repeat(MAX_BYTES + 1)).unwrap_err();
        assert!(error.contains("larger than 256 KB"), "{error}");
    }
}
