//! Finds the settings when a browser, editor or file manager has changed the name of `bramble.toml`.
//!
//! A second download is called `bramble (1).toml`, for example, and does not replace the template on a new card.

use api::{
    settings::file::{FILE_NAME, editors::PLAIN_TEXT_FIX},
    text,
};

use super::{CardInput, MAX_FILE_BYTES, SettingsFile};

/// Returns whether this lower-case name may belong to a renamed `bramble.toml`.
pub(super) fn is_copy(name: &str) -> bool {
    let is_toml = name.ends_with(".toml") || name.contains(".toml") && name.ends_with(".txt");
    let is_ours = name == FILE_NAME || name.starts_with("bramble-example");
    name.starts_with("bramble") && is_toml && !is_ours || name == "bramble.txt"
}

/// If the user probably meant the file `name` (in lower case) to hold the settings, returns the reason why the file is
/// ignored.
pub(super) fn ignore_reason(name: &str) -> Option<String> {
    // macOS and Word keep helper files with these prefixes.
    if !name.contains("bramble") || name.starts_with(['.', '~']) || name.contains("bramble-status") {
        return None;
    }
    let (_, extension) = name.rsplit_once('.')?;
    if ["rtf", "rtfd", "doc", "docx", "odt", "pages"].contains(&extension) {
        return Some(format!("{name} is rich text, so it is ignored: {PLAIN_TEXT_FIX}"));
    }
    // `Copy of bramble.toml` may be a forgotten backup, so using it could change the settings of a running Pi.
    let is_prefixed = !name.starts_with("bramble") && name.trim_end_matches(".txt").ends_with(".toml");
    is_prefixed
        .then(|| format!("{name} is ignored because of its name: rename it to bramble.toml, or remove it"))
}

/// Returns the name of the settings file to read, and lists the ignored files in `report`. A renamed copy is used only
/// if the `primary` file has no settings and all copies agree.
pub(super) fn choose<'a>(input: &'a CardInput, primary: &'a str, report: &mut SettingsFile) -> &'a str {
    let names = || {
        input
            .files
            .keys()
            .chain(input.unreadable.keys())
            .map(String::as_str)
    };
    report.notices.extend(names().filter_map(ignore_reason));
    let copies: Vec<&str> = names().filter(|name| is_copy(name)).collect();
    let has_settings = |name: &str| {
        input.unreadable.contains_key(name) || input.files.get(name).is_some_and(|bytes| !is_blank(bytes))
    };
    let is_same = |one: &str, other: &str| input.files.get(one) == input.files.get(other);
    let filled: Vec<&str> = copies.iter().copied().filter(|name| has_settings(name)).collect();
    let chosen = match filled.first() {
        _ if has_settings(primary) => primary,
        Some(first) if filled.iter().all(|name| is_same(name, first)) => first,
        Some(_) => {
            report.warnings.push(format!(
                "the card has several different settings files ({}), so none is used: rename the right \
                 one to bramble.toml and remove the others",
                filled.join(", ")
            ));
            return primary;
        }
        None if names().any(|name| name == primary) => primary,
        None => copies.first().copied().unwrap_or(primary),
    };
    let used = if chosen == primary { FILE_NAME } else { chosen };
    for name in copies {
        if chosen == primary || !is_same(name, chosen) {
            report.notices.push(format!(
                "{name} is ignored because {used} is used instead: move your settings there and remove \
                 the other file"
            ));
        }
    }
    chosen
}

/// Returns whether a file sets nothing, like the template on a new card.
fn is_blank(bytes: &[u8]) -> bool {
    let is_unused = |line: &str| line.is_empty() || line.starts_with('#') || line == "[card]";
    bytes.len() <= MAX_FILE_BYTES && text::decode(bytes).0.lines().map(str::trim).all(is_unused)
}

#[cfg(test)]
mod tests {
    use crate::apply::{CardInput, ParsedCard, is_input_file, read};

    const TEMPLATE: &str = concat!(
        include_str!("../../../../docs/reference/bramble.toml"),
        include_str!("../../../../docs/reference/card.toml")
    );
    const GARDEN: &str = "\u{feff}bramble = \"garden\"\r\n\r\n[card]\r\ncountry = \"GB\"\r\n";

    fn card(files: &[(&str, &str)]) -> ParsedCard {
        let files = files.iter().filter(|(name, _)| is_input_file(name));
        read(&CardInput {
            files: files
                .map(|(name, text)| ((*name).to_owned(), text.as_bytes().to_vec()))
                .collect(),
            ..CardInput::default()
        })
    }

    #[test]
    fn a_renamed_file_is_used_instead_of_the_template() {
        for name in [
            "bramble (1).toml",
            "bramble(2).toml",
            "bramble-2.toml",
            "bramble 2.toml",
            "bramble - kopie.toml",
            "bramble.toml.txt",
            "bramble.toml (1).txt",
            "bramble.toml.toml",
            "bramble.txt",
        ] {
            for parsed in [
                card(&[("bramble.toml", TEMPLATE), (name, GARDEN)]),
                card(&[(name, GARDEN)]),
            ] {
                assert_eq!(parsed.node.bramble.as_deref(), Some("garden"), "{name}");
                assert_eq!(parsed.card.country.as_deref(), Some("GB"), "{name}");
                let notice = format!("{name}: the file should be called bramble.toml; it is used anyway");
                assert_eq!(parsed.complaints, [notice]);
            }
        }
    }

    #[test]
    fn other_files_on_the_card_are_not_mistaken_for_settings() {
        for name in [
            "._bramble.toml",
            "._bramble (1).toml",
            "bramble-example.toml",
            "bramble-status.txt",
            "bramble.toml.bak",
            "bramble.toml.crdownload",
        ] {
            let parsed = card(&[("bramble.toml", TEMPLATE), (name, GARDEN)]);
            assert_eq!((parsed.node.bramble, parsed.complaints), (None, vec![]), "{name}");
        }
    }

    #[test]
    fn settings_files_with_the_wrong_format_or_name_are_reported() {
        for (name, text, cause) in [
            ("bramble.toml.rtf", GARDEN, "is rich text"),
            ("bramble.rtf", GARDEN, "is rich text"),
            ("bramble.docx", GARDEN, "is rich text"),
            (
                "bramble.toml",
                "{\\rtf1\\ansi\nbramble = \"garden\"}",
                "is rich text",
            ),
            ("copy of bramble.toml", GARDEN, "rename it to bramble.toml"),
            ("kopie von bramble.toml.txt", GARDEN, "rename it to bramble.toml"),
        ] {
            let parsed = card(&[("bramble.toml", TEMPLATE), (name, text)]);
            assert_eq!(
                (parsed.node.bramble, parsed.complaints.len()),
                (None, 1),
                "{name}"
            );
            let complaint = &parsed.complaints[0];
            assert!(
                complaint.starts_with(name) && complaint.contains(cause),
                "{complaint}"
            );
        }
    }

    #[test]
    fn renamed_copy_never_overrides_bramble_toml() {
        let parsed = card(&[
            ("bramble.toml", "bramble = \"attic\""),
            ("bramble (1).toml", GARDEN),
        ]);
        assert_eq!(parsed.node.bramble.as_deref(), Some("attic"));
        assert_eq!(parsed.complaints.len(), 1);
        assert!(parsed.complaints[0].starts_with("bramble (1).toml is ignored because bramble.toml is used"));
    }

    #[test]
    fn multiple_copies_of_bramble_toml_are_used_only_if_they_agree() {
        let with = |second| {
            card(&[
                ("bramble.toml", TEMPLATE),
                ("bramble (1).toml", GARDEN),
                ("bramble (2).toml", second),
            ])
        };
        assert_eq!(with(GARDEN).node.bramble.as_deref(), Some("garden"));
        let parsed = with("bramble = \"attic\"");
        assert_eq!((parsed.node.bramble, parsed.complaints.len()), (None, 1));
        assert!(parsed.complaints[0].contains("(bramble (1).toml, bramble (2).toml), so none is used"));
    }
}
