//! Operates a page by its visible texts, as a user does. Labels must not contain double quotes.

use serde_json::json;

use super::Browser;

impl Browser {
    /// Clicks the link or button whose label starts with `label`, once it is enabled. While a dialog is open, only
    /// the controls inside it count.
    pub fn select(&self, label: &str) {
        let usable = "[not(@disabled or @inert)][ancestor::dialog or not(//dialog[@open])]";
        self.click(&format!(
            r#"//*[self::a or self::button][starts-with(normalize-space(), "{label}")]{usable}"#
        ));
    }

    /// Types into the field whose label starts with `label`. For a file field, `text` is the file's path.
    pub fn enter(&self, label: &str, text: &str) {
        self.type_into(
            &format!(r#"//label[starts-with(normalize-space(), "{label}")]//input"#),
            text,
        );
    }

    /// Waits until `text` is visible on the page.
    pub fn read(&self, text: &str) {
        self.wait(
            text,
            &format!("document.body.innerText.includes({})", json!(text)),
        );
    }
}
