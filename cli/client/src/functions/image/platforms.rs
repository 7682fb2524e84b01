//! Chooses which of an image's platforms to send, without I/O.

use std::collections::BTreeSet;

/// The platforms to send.
#[derive(Debug)]
pub(super) struct Choice<'a> {
    pub(super) platforms: BTreeSet<&'a str>,
    /// Explains that some or all nodes cannot run the image.
    pub(super) warning: Option<String>,
}

/// Chooses the best of the `offered` platforms for each node. `nodes` lists each node's platforms, best first. An image
/// with a single platform is always sent, because it may be meant for a node that joins later.
pub(super) fn choose<'a>(name: &str, offered: &BTreeSet<&'a str>, nodes: &[Vec<String>]) -> Choice<'a> {
    let (mut platforms, mut missing) = (BTreeSet::new(), BTreeSet::new());
    for node in nodes {
        match node.iter().find_map(|platform| offered.get(platform.as_str())) {
            Some(best) => _ = platforms.insert(*best),
            None => missing.extend(node.first().map(String::as_str)),
        }
    }
    let warning = (!missing.is_empty()).then(|| {
        let subject = if platforms.is_empty() { "no node in this bramble can" } else { "some nodes cannot" };
        format!(
            "{subject} run this build of {name}, which is for {}; build or pull it with `--platform {}`, and push it again",
            join(offered, ", "),
            join(&missing, "` and `--platform ")
        )
    });
    if offered.len() == 1 || (platforms.is_empty() && missing.is_empty()) {
        platforms.clone_from(offered);
    }
    Choice { platforms, warning }
}

fn join(platforms: &BTreeSet<&str>, separator: &str) -> String {
    platforms.iter().copied().collect::<Vec<_>>().join(separator)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_gets_its_best_platform_or_a_warning() {
        for (offered, nodes, sent, warning) in [
            ("amd64 arm64 v7", "arm64,v7", "arm64", None),
            ("amd64 arm64 v7", "arm64,v7 v7", "arm64 v7", None),
            ("amd64 v7", "arm64,v7", "v7", None),
            ("amd64 arm64", "", "amd64 arm64", None),
            ("amd64 arm64", "arm64,v7 v7", "arm64", Some("`--platform v7`")),
            ("amd64", "arm64,v7", "amd64", Some("no node")),
            ("amd64 s390x", "arm64,v7", "", Some("`--platform arm64`")),
        ] {
            let nodes: Vec<Vec<String>> = nodes
                .split_whitespace()
                .map(|node| node.split(',').map(str::to_owned).collect())
                .collect();
            let choice = choose("hello:1", &offered.split(' ').collect(), &nodes);
            assert_eq!(join(&choice.platforms, " "), sent);
            assert_eq!(choice.warning.is_some(), warning.is_some(), "{choice:?}");
            let text = choice.warning.unwrap_or_default();
            assert!(text.contains(warning.unwrap_or_default()), "{text}");
        }
    }
}
