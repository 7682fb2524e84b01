//! Shortens lists of names for messages.

/// Joins the first `limit` of `names`, and adds an ellipsis if there are more.
pub(crate) fn abridged<'a>(names: impl IntoIterator<Item = &'a str>, limit: usize) -> String {
    let mut shown = Vec::from_iter(names.into_iter().take(limit + 1));
    if let Some(more) = shown.get_mut(limit) {
        *more = "…";
    }
    shown.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_list_over_the_limit_ends_in_an_ellipsis() {
        assert_eq!(abridged(["a", "b"], 2), "a, b");
        assert_eq!(abridged(["a", "b", "c", "d"], 2), "a, b, …");
    }
}
