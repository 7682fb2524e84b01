//! A beginner's first programs in the editor: input, printed output, errors and curly quotes.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

use serde_json::{Value, json};
use tests::browser::{Browser, Screen};

use super::{
    code::{run, wait_for_code, write},
    console::{self, STARTER, greet, reply_to_prompt, wait_for_exit},
    visit::Visit,
};

const BACKSPACE: &str = "\u{e003}";

/// The portal's texts in one language.
struct Wording {
    language: &'static str,
    done: &'static str,
    heading: &'static str,
    explanation: &'static str,
    /// The quotes that a tablet's keyboard produces.
    quotes: [char; 2],
}

const WORDINGS: [Wording; 2] = [
    Wording {
        language: "en",
        done: "Done",
        heading: "Error in the program: handler.py, line 2",
        explanation: "is not defined",
        quotes: ['“', '”'],
    },
    Wording {
        language: "de",
        done: "Fertig",
        heading: "Fehler im Programm: handler.py, Zeile 2",
        explanation: "nicht definiert",
        quotes: ['„', '“'],
    },
];

/// Waits until the printed output is exactly `text`.
pub(crate) fn wait_for_printed(browser: &Browser, text: &str) {
    let printed = "document.querySelector('#printed:not([aria-busy]) pre')?.textContent";
    browser.wait(text, &format!("{printed} === {}", json!(text)));
}

/// Returns the code in the editor.
pub(crate) fn code(browser: &Browser) -> Value {
    browser.value("[...document.querySelectorAll('.cm-line')].map((line) => line.textContent).join('\\n')")
}

/// Replaces the code in the editor by pasting.
pub(crate) fn paste(browser: &Browser, text: &str) {
    write(browser, "x");
    browser.type_into(".cm-content", BACKSPACE);
    let script = "const clipboardData = new DataTransfer();
        clipboardData.setData('text/plain', arguments[0]);
        document.querySelector('.cm-content').dispatchEvent(new ClipboardEvent('paste', { clipboardData, bubbles: true, cancelable: true }));";
    browser.run(script, vec![json!(text)]);
}

#[test]
fn beginner_programs_run_in_the_editor_on_a_tablet() {
    let visit = Visit::signed_in();
    let browser = &visit.browser;
    browser.screen(Screen::TABLET);
    for wording in WORDINGS {
        let [open, close] = wording.quotes;
        browser.set_language(wording.language);
        visit.open("/ui/new");
        wait_for_code(browser, STARTER);
        greet(browser);
        wait_for_exit(browser, wording.done);

        write(browser, &format!("print({open}Good morning{close})"));
        run(&visit, "Good morning");
        assert!(browser.is_in_view("#answer pre"));

        write(browser, "name = input('Name: ')\nprint(nmae)");
        browser.click("#send");
        reply_to_prompt(browser, "Name: ", "Zoë");
        wait_for_exit(browser, wording.heading);
        browser.wait_for_text("#answer .failure", wording.explanation);
        assert_eq!(browser.text("#answer pre code"), "nmae");
        assert_eq!(browser.text(".cm-line.wrong"), "print(nmae)");
        let explanation = browser.text(".why-wrong");
        assert!(
            explanation.contains(wording.explanation) && !explanation.contains('`'),
            "{explanation}"
        );
    }
    // The rest is the same in both languages, so it runs only in German, which has the longer texts.
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    write(browser, "name = input()\nprint(„Hi“, name)");
    browser.click("#over-http");
    browser.fill("#body", "Zoë");
    run(&visit, "Hi Zoë");
    assert_eq!(browser.field_value("#method"), "POST");
    browser.type_into("#body", &BACKSPACE.repeat(3));
    assert_eq!(browser.field_value("#method"), "GET");
    browser.click("#over-http");

    write(
        browser,
        "import turtle\nprint(4, 'sides')\nfor side in range(4):\nturtle.forward(100)\nturtle.left(90)",
    );
    visit.invoke();
    browser.wait(
        "the drawing",
        "document.querySelector('#answer img.picture')?.naturalWidth > 0",
    );
    console::wait_for_output(browser, "4 sides\n");
    assert!(browser.is_in_view("#answer img.picture"));
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    visit.assert_no_errors("first programs", &[]);
}

const PRINTING_HANDLER: &str = r#"
import time

def handle(req):
    print("before", req)
    time.sleep(0.05)
    print()
    print("<b>after</b>", req, end="")
    return "done"
"#;

fn editor_does_not_show_output_from_other_callers(visit: &Visit) {
    let browser = &visit.browser;
    let source = json!({"runtime": "python", "files": {"handler.py": PRINTING_HANDLER}});
    visit.demo.deploy(json!({"service": "talk", "source": source}));
    visit.open("/ui/functions/openfaas-fn/talk/code");
    wait_for_code(browser, "before");
    // These replicas start after the page has opened the log.
    visit.demo.scale("talk", 3);
    visit.demo.wait_for_ready("talk", 3);

    let classmate = visit.demo.client().with("x-function-run", "0123456789abcdef");
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        // The number of calls is limited so that a failed assertion cannot hang the test.
        scope.spawn(|| {
            for _ in (0..300).take_while(|_| !is_over.load(Ordering::Relaxed)) {
                assert_eq!(classmate.post("/function/talk", "classmate").status, 200);
            }
        });
        for name in ["Ada", "Grace", "Alan"] {
            browser.fill("#body", name);
            run(visit, "done");
            wait_for_printed(browser, &format!("before {name}\n\n<b>after</b> {name}\n"));
        }
        is_over.store(true, Ordering::Relaxed);
    });

    let log = "document.querySelector('#lines').textContent";
    browser.wait(
        "both users' lines in the log",
        &format!("{log}.includes('after</b> Alan') && {log}.includes('after</b> classmate')"),
    );
    assert_eq!(browser.value(&format!("{log}.includes('[run ')")), false);
    visit.assert_no_errors("printed output", &[]);
}

/// Pairs of Python code: what the user types or pastes, and what the editor should store.
const PYTHON: [(&str, &str); 14] = [
    ("x\u{a0}=\u{200b} 5 – 2 − 1  # –", "x = 5 - 2 - 1  # –"),
    ("f“–\u{a0}{a[1:–1]:–^9}”", "f\"–\u{a0}{a[1:-1]:–^9}\""),
    ("print(“Hello”)", r#"print("Hello")"#),
    ("print(„Hallo“, ‚du‘)", r#"print("Hallo", 'du')"#),
    ("print(»Hallo«)", r#"print("Hallo")"#),
    ("print(“Hi, “ + name + “!”)", r#"print("Hi, " + name + "!")"#),
    ("print(“it’s”)", r#"print("it’s")"#),
    ("print(f“{pets[‘cat’]}”)", r#"print(f"{pets['cat']}")"#),
    ("x = “””one”””", r#"x = """one""""#),
    (r#"print("Hello”)"#, r#"print("Hello")"#),
    (r#"print("a “b”, „c“", 'it’s')"#, r#"print("a “b”, „c“", 'it’s')"#),
    (r#"x.strip("”")"#, r#"x.strip("”")"#),
    (r#"x = """a “b”""""#, r#"x = """a “b”""""#),
    ("x = 1  # “one”", "x = 1  # “one”"),
];

const JAVASCRIPT: [(&str, &str); 4] = [
    ("f(5 – i—, /–/)", "f(5 - i--, /–/)"),
    ("f(“a”); // “b”", r#"f("a"); // “b”"#),
    ("f(`“a” ${g(‘b’)}`, /[“”]/)", "f(`“a” ${g('b')}`, /[“”]/)"),
    ("/* “a” */ f(1 / 2, “b”)", r#"/* “a” */ f(1 / 2, "b")"#),
];

const SHELL: [(&str, &str); 3] = [
    ("echo a – $((5 – 2))", "echo a – $((5 - 2))"),
    ("echo “$# a” # “b”", r#"echo "$# a" # “b”"#),
    (r#"echo "“a”" '‘b’'"#, r#"echo "“a”" '‘b’'"#),
];

fn curly_quotes_are_straightened_only_in_code(visit: &Visit) {
    let browser = &visit.browser;
    visit.open("/ui/new");
    wait_for_code(browser, STARTER);
    let check = |cases: &[(&str, &str)]| {
        for &(entered, stored) in cases {
            write(browser, entered);
            assert_eq!(code(browser), stored, "typed");
            paste(browser, entered);
            assert_eq!(code(browser), stored, "pasted");
        }
    };
    check(&PYTHON);
    paste(browser, "if x:\n\u{a0}\u{a0}\u{a0} y = '''\n\u{a0}–'''");
    assert_eq!(code(browser), "if x:\n    y = '''\n\u{a0}–'''");
    browser.choose("#language", "JavaScript");
    check(&JAVASCRIPT);
    browser.choose("#language", "Shell");
    check(&SHELL);
    browser.click("#tools button");
    browser.type_into("#tools input", "poem.txt\n");
    check(&[("“Hello”", "“Hello”")]);
    visit.assert_no_errors("curly quotes", &[]);
}

mod long {
    use super::*;

    #[test]
    fn editor_filters_output_and_straightens_quotes() {
        let visit = Visit::signed_in_with_nodes(2);
        editor_does_not_show_output_from_other_callers(&visit);
        curly_quotes_are_straightened_only_in_code(&visit);
    }
}
