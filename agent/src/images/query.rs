//! Parses the query strings of node-to-node requests. Their values never need escaping.

/// Returns the value of the parameter `name`.
pub(super) fn value<'a>(query: &'a str, name: &str) -> Option<&'a str> {
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    pairs
        .filter(|(key, _)| *key == name)
        .map(|(_, value)| value)
        .next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_parameter_is_found_by_name() {
        let query = "platform=linux/arm/v7&ids=sha256:a,sha256:b&offset=12";
        assert_eq!(value(query, "ids"), Some("sha256:a,sha256:b"));
        assert_eq!(value(query, "offset"), Some("12"));
        assert_eq!(value(query, "set"), None);
        assert_eq!(value("", "ids"), None);
    }
}
