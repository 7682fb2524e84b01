//! The browsers used in the teacher's journey, and the steps common to every lesson.
//!
//! If `BRAMBLE_JOURNEY_PICTURES` names a folder, a screenshot of each step is saved there.

use std::{cell::Cell, env, path::Path};

use serde_json::{Value, json};
use tests::browser::{Browser, Screen};

use super::target::Target;

/// The column of results for programs that belong to no task.
pub(super) const PROGRAMS: &str = "_other";

/// The teacher's laptop, and one device that the pupils share.
pub(super) struct Classroom {
    pub(super) teacher: Browser,
    pub(super) pupil: Browser,
    url: String,
    screenshot_count: Cell<u32>,
}

impl Classroom {
    pub(super) fn enter(target: &Target) -> Self {
        let teacher = target.browser();
        teacher.screen(Screen::projector(false));
        target.sign_in(&teacher, "admin", &target.password);
        Self {
            teacher,
            pupil: target.browser(),
            url: target.url(),
            screenshot_count: Cell::new(0),
        }
    }

    pub(super) fn screenshot(&self, browser: &Browser, step: &str) {
        if let Some(folder) = env::var_os("BRAMBLE_JOURNEY_PICTURES") {
            let number = self.screenshot_count.replace(self.screenshot_count.get() + 1);
            browser.picture(&Path::new(&folder).join(format!("{number:02}-{step}.png")));
        }
    }

    /// Opens the *Classes* page, and selects a class.
    pub(super) fn select(&self, title: &str) {
        self.teacher.open(&format!("{}/ui/lessons", self.url));
        self.teacher.wait_for_text("#title", "Class");
        if self.teacher.text("#title") != title {
            self.teacher.choose("#lessons", title);
        }
        self.teacher.wait_for_text("#title", title);
    }

    /// Fills in the form for a new class, and returns the class's join code.
    pub(super) fn create(&self, title: &str) -> String {
        let teacher = &self.teacher;
        teacher.click("#new-title");
        teacher.fill("#new-title", title);
        teacher.click("#start-button");
        teacher.wait_for_text("#title", title);
        teacher.wait(
            "the QR code",
            "document.querySelector('#picture').naturalWidth > 0",
        );
        assert!(teacher.is_in_view("#code"));
        teacher.text("#code")
    }

    /// Opens a class's join link on `device`, as if from its QR code, and enters a pupil's name.
    pub(super) fn scan(&self, device: &Browser, code: &str, name: &str) {
        device.open(&format!("{}/join?code={code}", self.url));
        device.wait_for_text("h1", "Class");
        enter_name(device, name);
    }

    /// Shows the results on the teacher's page, selects `column`, and waits until a pupil's cell shows `text`.
    pub(super) fn wait_for_result(&self, namespace: &str, column: &str, text: &str) {
        let teacher = &self.teacher;
        if teacher.text("#show-results") == "Show results" {
            teacher.click("#show-results");
        }
        teacher.click(&format!("#grid-headings [data-column={column}] button"));
        teacher.wait_for_text(&format!("{} .selected", row(namespace)), text);
    }

    /// Closes the selected class, which signs its pupils out.
    pub(super) fn close_class(&self, title: &str) {
        self.teacher.click("#close");
        self.pupil.wait_for_text("#news", &format!("{title} is closed"));
        self.teacher.wait_for_text("#invitation", "This class is closed");
    }

    /// Navigates both browsers away from the portal. Open pages would slow down the other steps, and would log errors
    /// at each power cut.
    pub(super) fn leave(&self, expected_errors: &[&str]) {
        self.teacher.assert_no_errors("the teacher", &[]);
        self.pupil.assert_no_errors("the pupils", expected_errors);
        for browser in [&self.teacher, &self.pupil] {
            browser.open("about:blank");
        }
    }
}

/// Returns the selector of a pupil's row in the grid of results.
pub(super) fn row(namespace: &str) -> String {
    format!("#grid [data-namespace={namespace}]")
}

pub(super) fn enter_name(device: &Browser, name: &str) {
    device.fill("input[name=name]", name);
    device.click("#join [name=send]");
}

/// Presses a button that asks for confirmation.
pub(super) fn confirm(browser: &Browser, button: &str) {
    browser.click(button);
    browser.wait_for_text(button, "?");
    browser.click(button);
}

pub(super) fn is_visible(browser: &Browser, selector: &str) -> Value {
    browser.value(&format!(
        "document.querySelector({})?.checkVisibility() ?? false",
        json!(selector)
    ))
}
