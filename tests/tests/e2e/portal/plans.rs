//! The lesson plans.

use serde_json::json;
use tests::demo::Demo;

use super::visit::Visit;

#[test]
fn lesson_plans_are_linked_translated_and_printed_without_the_menu() {
    let visit = Visit::of(Demo::builder().nodes(1).engine("process").start());
    let browser = &visit.browser;
    visit.open("/ui/");
    visit.sign_in();
    for (language, title) in [("en", "Scaling with demand"), ("de", "Mit der Nachfrage wachsen")] {
        browser.speak(language);
        visit.open("/ui/lessons");
        browser.click("#plans a:nth-of-type(3)");
        assert_eq!(browser.text(".plan h1"), title);
        assert_eq!(
            browser.value("document.querySelector('.plan a').pathname"),
            "/ui/show"
        );
    }
    browser.cdp("Emulation.setEmulatedMedia", json!({"media": "print"}));
    let visible =
        "['nav.main', '#print', '.plan table'].map((it) => document.querySelector(it).checkVisibility())";
    assert_eq!(browser.value(visible), json!([false, false, true]));
    visit.no_complaints("lesson plans", &[]);
    assert_eq!(visit.demo.client().get("/ui/plans/none").status, 404);
}
