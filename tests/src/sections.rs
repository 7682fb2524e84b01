//! Selects the sections of a benchmark.

/// A section's name and code.
pub type Section<'a> = (&'a str, fn());

/// Runs the [`selected`] sections.
pub fn run(sections: &[Section]) {
    for (_, section) in selected(sections) {
        section();
    }
}

/// Returns the sections named on the command line, or all sections if none is named.
pub fn selected<'a>(sections: &[Section<'a>]) -> Vec<Section<'a>> {
    let wanted: Vec<String> = std::env::args()
        .skip(1)
        .filter(|argument| argument != "--bench")
        .collect();
    let names: Vec<_> = sections.iter().map(|(name, _)| *name).collect();
    assert!(
        wanted.iter().all(|name| names.contains(&name.as_str())),
        "the sections are {names:?}"
    );
    let mut selected = sections.to_vec();
    selected.retain(|(name, _)| wanted.is_empty() || wanted.iter().any(|wanted| wanted == name));
    selected
}
