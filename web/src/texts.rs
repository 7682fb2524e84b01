//! The portal's languages and their texts, from `web/texts/<language>/`.

use http::{HeaderMap, header};

/// All texts of one language.
#[derive(Debug)]
struct Catalogue {
    /// The language code, as in `Accept-Language`.
    code: &'static str,
    /// The features whose messages are translated, separated by spaces.
    translated_features: &'static str,
    /// The texts, sorted by key.
    texts: &'static [(&'static str, &'static str)],
}

static CATALOGUES: &[Catalogue] = include!(concat!(env!("OUT_DIR"), "/texts.rs"));

/// A language that the portal supports.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Language(&'static Catalogue);

impl Default for Language {
    fn default() -> Self {
        Self::named("en").expect("the repository has English texts")
    }
}

impl Language {
    /// Returns the language with this code, such as `de`.
    pub(crate) fn named(code: &str) -> Option<Self> {
        let mut catalogues = CATALOGUES.iter();
        catalogues
            .find(|catalogue| catalogue.code.eq_ignore_ascii_case(code))
            .map(Self)
    }

    /// Returns the supported language that ranks highest in the request's `Accept-Language` header.
    pub(crate) fn of(headers: &HeaderMap) -> Self {
        let parse_preference = |preference: &str| {
            let mut parts = preference.split(';').map(str::trim);
            let language = Self::named(parts.next()?.split('-').next()?)?;
            let weight = parts.find_map(|part| part.strip_prefix("q="));
            let weight = weight.map_or(Some(1.0), |weight| weight.parse::<f32>().ok())?;
            (weight > 0.0).then_some((language, weight))
        };
        let values = headers.get_all(header::ACCEPT_LANGUAGE).iter();
        let preferences = values
            .filter_map(|value| value.to_str().ok())
            .flat_map(|value| value.split(','));
        // If weights are equal, the first language listed wins.
        let best = preferences
            .filter_map(parse_preference)
            .min_by(|(_, a), (_, b)| b.total_cmp(a));
        best.map_or_else(Self::default, |(language, _)| language)
    }

    pub(crate) fn code(self) -> &'static str {
        self.0.code
    }

    /// Returns the features for which `static/messages.js` can load translations, separated by spaces.
    pub(crate) fn translated_features(self) -> &'static str {
        self.0.translated_features
    }

    /// Returns the text for `topic.key`, or the key itself if the text is missing. A test checks that no text is
    /// missing.
    pub(crate) fn text(self, key: &'static str) -> &'static str {
        self.find(key).unwrap_or(key)
    }

    /// Returns the translation of a comment in an example, from `examples/comments.toml`.
    pub(crate) fn comment(self, english: &str) -> Option<&'static str> {
        self.find(&format!("examples/comments.{english}"))
    }

    fn find(self, key: &str) -> Option<&'static str> {
        let index = self.0.texts.binary_search_by_key(&key, |(key, _)| key);
        index.ok().map(|index| self.0.texts[index].1)
    }

    /// Returns every supported language.
    #[cfg(test)]
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        CATALOGUES.iter().map(Self)
    }

    /// Returns every key with its text.
    #[cfg(test)]
    pub(crate) fn texts(self) -> &'static [(&'static str, &'static str)] {
        self.0.texts
    }
}

#[cfg(test)]
pub(crate) mod complete;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn language_follows_accept_language_and_defaults_to_english() {
        for (preferences, code) in [
            ("de-DE,de;q=0.9,en-US;q=0.8,en;q=0.7", "de"),
            ("DE-ch", "de"),
            ("en-GB, de", "en"),
            ("en;q=0.3, de; q=0.5", "de"),
            ("fr-FR,fr;q=0.9,de;q=0.2", "de"),
            ("de;q=0", "en"),
            ("de;q=much", "en"),
            ("fr, *;q=0.1", "en"),
            ("", "en"),
        ] {
            let headers = HeaderMap::from_iter([(header::ACCEPT_LANGUAGE, preferences.parse().unwrap())]);
            assert_eq!(Language::of(&headers).code(), code, "{preferences}");
        }
        assert_eq!(Language::of(&HeaderMap::new()).code(), "en");
    }

    #[test]
    fn text_is_looked_up_by_key_and_language() {
        let text = |code| Language::named(code).unwrap().text("door.sign_in");
        assert_eq!((text("en"), text("de")), ("Sign in", "Anmelden"));
    }
}
