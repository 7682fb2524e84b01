//! The editor's console, in which scripts run.

use serde_json::{Value, json};
use tests::browser::{Browser, Screen};

use super::{
    beginner::paste,
    code::{run, wait_for_code},
    visit::Visit,
};

/// The input prompt shown by the starter program, in every programming language.
pub(crate) const STARTER: &str = "What is your name?";

const OUTPUT: &str = "document.querySelector('#console .screen').textContent";
const PICTURE: &str = "document.querySelector('#answer img.picture')?.naturalWidth";

/// Replaces the code and presses *Run*.
pub(crate) fn start(browser: &Browser, code: &str) {
    paste(browser, code);
    browser.click("#send");
}

pub(crate) fn wait_for_output(browser: &Browser, text: &str) {
    browser.wait_for_text("#console", text);
}

/// Waits until the running program shows the prompt `question`, and then types `reply`.
pub(crate) fn reply_to_prompt(browser: &Browser, question: &str, reply: &str) {
    browser.wait_for_text("#console:has(input)", question);
    browser.type_into("#console-input", &format!("{reply}\n"));
}

/// Waits until the run has ended with this status.
pub(crate) fn wait_for_exit(browser: &Browser, status: &str) {
    browser.wait("the run's end", "!document.querySelector('#send[aria-busy]')");
    let shown = browser.text("#answer .status");
    assert_eq!(shown, status, "{}", browser.text("#answer"));
}

/// Runs the starter program to its end.
pub(crate) fn greet(browser: &Browser) {
    browser.click("#send");
    reply_to_prompt(browser, STARTER, "Zoë");
    wait_for_output(browser, "Hello, Zoë!");
    browser.wait("the run's end", "!document.querySelector('#send[aria-busy]')");
}

/// Opens the starter program, and waits until the editor proposes the unused name `name`.
fn open_starter(visit: &Visit, language: &str, name: &str) {
    visit.browser.screen(Screen::TABLET);
    visit.open("/ui/new");
    wait_for_code(&visit.browser, STARTER);
    visit.browser.choose("#language", language);
    let is_proposed = format!("document.querySelector('#name').value === '{name}'");
    visit.browser.wait(name, &is_proposed);
}

/// Evaluates `expression` for each of `inputs`. The expression can use `input`, and the console module's exports as
/// `module`.
fn evaluate(browser: &Browser, module: &str, expression: &str, inputs: Value) -> Value {
    let script = format!(
        "const address = new URL('../console/{module}.js', document.querySelector('script[type=module]').src);
        return import(address).then((module) => arguments[0].map((input) => {expression}));"
    );
    browser.run(&script, vec![inputs])
}

fn escape_sequences_work_however_they_are_split(browser: &Browser) {
    let cases = [
        ("10%\r100%", "100%"),
        ("long line\r\x1b[Kshort", "short"),
        ("ab\x08c\td", "ac      d"),
        ("one\r\ntwo\r\n\x1b[2A\x1b[1CX", "oXe\ntwo\n"),
        ("old\n\x1b[H\x1b[2J\x1b[3Jnew", "new"),
        ("old\n\x1bc\x1b[2;3Hx", "\n  x"),
        ("\x1b7a\x1b8b", "b"),
        ("\x1b[?25l\x1b]0;title\x07\x1b(B\x1b[38;5;9ma\x07", "a"),
        ("\x1b(0lq\x1b[2bk\x1b(Bq", "┌───┐q"),
        ("abcd\r\x1b[P\x1b[X\x1b[2C\x1b[@", " c d"),
        ("a\x1b[?1049hgame\x1b[?1049lb", "ab"),
    ];
    let shown = "[[input], [...input]].map((pieces) => {
        const screen = new module.Screen();
        pieces.forEach((piece) => screen.write(piece));
        return screen.lines.map(({ cells }) => cells.map((cell) => cell.character).join('')).join('\\n');
    })";
    assert_eq!(
        evaluate(browser, "screen", shown, json!(cases.map(|case| case.0))),
        json!(cases.map(|case| [case.1; 2]))
    );
}

fn handlers_are_distinguished_from_scripts(browser: &Browser) {
    let cases = [
        ("handler.py", "async def handle(event): pass", true),
        ("handler.py", "from app import main as handle", true),
        ("handler.py", "handle = lambda req: req", true),
        ("handler.py", "handle = name.lower()\nprint(handle)", false),
        ("handler.py", "def handle(move): pass\nhandle(input())", false),
        ("handler.py", "def handle(req): pass\nhandle('test')", true),
        ("handler.py", "class Door:\n  def handle(self): pass", false),
        ("handler.py", "'''\ndef handle(req):\n'''", false),
        ("handler.js", "export default () => 1;", true),
        ("handler.js", "// module.exports = f;", false),
        ("handler.sh", "echo module.exports = f", false),
    ];
    let files = cases.map(|(name, code, _)| json!({name: code}));
    assert_eq!(
        evaluate(browser, "mode", "module.hasHandler(input)", json!(files)),
        json!(cases.map(|case| case.2))
    );
}

fn output_is_coloured_text_of_limited_length(browser: &Browser) {
    start(browser, r"print('x' * 150_000, '\n\033[31m<b>red</b>\033[0m')");
    wait_for_exit(browser, "Done");
    assert_eq!(browser.text("#console [style]"), "<b>red</b>");
    assert_eq!(browser.value(&format!("{OUTPUT}.length < 101_000")), true);
    assert!(browser.is_in_view("#console [style]"));
}

/// A script that patches `fetch` to simulate a bad connection. The test can then abort the console's output stream, and
/// the response to the first input request is lost.
const UNRELIABLE: &str = "const real = fetch;
    window.fetch = async (path, options) => {
        if (/runs.*from=/.test(path)) options.signal = (window.stream = new AbortController()).signal;
        const response = await real(path, options);
        if (!/sequence=/.test(path) || !options.body.size || window.hasLost) return response;
        window.hasLost = true;
        throw new TypeError('lost');
    };";

fn a_lost_connection_neither_drops_nor_repeats_anything(browser: &Browser) {
    browser.run(UNRELIABLE, Vec::new());
    start(browser, "print(input('First: ') + input('Second: '))");
    wait_for_output(browser, "First: ");
    browser.run("stream.abort();", Vec::new());
    reply_to_prompt(browser, "First: ", "a");
    wait_for_output(browser, "Second: ");
    // An on-screen keyboard shrinks the window, and inserts text without any key events.
    browser.screen(Screen {
        height: 600,
        ..Screen::TABLET
    });
    browser.wait("the page to fit", "document.body.offsetHeight === 600");
    browser.click("#console");
    browser.cdp("Input.insertText", json!({"text": "李"}));
    assert!(browser.is_in_view("#console-input") && browser.is_in_view("#stop"));
    browser.press("\n");
    wait_for_exit(browser, "Done");
    assert_eq!(browser.value(OUTPUT), "First: a\nSecond: 李\na李\n");
    browser.screen(Screen::TABLET);
}

const KEYS: &str = "import curses, getpass, sys, termios, tty
before = termios.tcgetattr(0)
tty.setraw(0)
keys = sys.stdin.read(5)
termios.tcsetattr(0, termios.TCSADRAIN, before)
def game(screen):
    screen.box()
    screen.addstr(22, 70, 'Move')
    return screen.getkey(), screen.getkey()
print(repr(keys), *curses.wrapper(game))
int(getpass.getpass())";

fn single_keys_arrive_and_passwords_stay_hidden(browser: &Browser) {
    const UP: &str = "\u{e013}";
    start(browser, KEYS);
    browser.wait_for_text(".key-row", "Esc");
    browser.click("#console");
    browser.press(&format!("a{UP}"));
    browser.cdp("Input.insertText", json!({"text": "ü"}));
    wait_for_output(browser, "─┘");
    assert_eq!(browser.accessibility_violations(), [""; 0]);
    browser.click("[data-key=ArrowLeft]");
    browser.press(UP);
    wait_for_output(browser, r"'a\x1b[Aü' KEY_LEFT KEY_UP");
    wait_for_output(browser, "Password:");
    browser.type_into("#console-input[type=password]", "swordfish\n");
    browser.wait_for_text("#answer .failure", "***");
    assert_eq!(
        browser.value("document.body.textContent.includes('swordfish')"),
        false
    );
}

const COUNTER: &str = "with open('runs.txt', 'a') as file:
    file.write('x')
input(f\"Run {len(open('runs.txt').read())}: \")
";

fn restarting_and_leaving_end_the_run_and_keep_its_files(visit: &Visit) {
    let browser = &visit.browser;
    start(browser, COUNTER);
    wait_for_output(browser, "Run 1: ");
    browser.click("#send");
    wait_for_output(browser, "Run 2: ");
    paste(browser, &format!("{COUNTER}# unsaved"));
    browser.click("#stop");
    wait_for_exit(browser, "Stopped");
    browser.wait_for_text(".editor", "runs.txt");
    wait_for_code(browser, "# unsaved");

    browser.click("#send");
    wait_for_output(browser, "Run 3: ");
    let version = || {
        let source = visit
            .demo
            .client()
            .get("/api/v1/functions/openfaas-fn/hello/source");
        source.json()["version"].as_u64()
    };
    let before = version();
    visit.open("/ui/functions");
    visit
        .demo
        .wait("the last run's files", || (version() > before).then_some(()));
}

fn scripts_run_interactively_in_the_console(visit: &Visit) {
    open_starter(visit, "Python", "hello");
    let browser = &visit.browser;
    assert_eq!(browser.text(".cm-content").trim().lines().count(), 2);
    greet(browser);
    assert_eq!(visit.function("hello")["envVars"]["map_mode"], "exact");
    escape_sequences_work_however_they_are_split(browser);
    handlers_are_distinguished_from_scripts(browser);
    output_is_coloured_text_of_limited_length(browser);
    single_keys_arrive_and_passwords_stay_hidden(browser);
    a_lost_connection_neither_drops_nor_repeats_anything(browser);
    restarting_and_leaving_end_the_run_and_keep_its_files(visit);
    visit.assert_no_errors("the console", &[]);
}

const TURTLE: &str = "import turtle
turtle.forward(100)
turtle.onkey(lambda: print('went up'), 'Up')
turtle.onkey(lambda: print('typed a'), 'a')
turtle.onscreenclick(lambda x, y: print('clicked'))
turtle.listen()
turtle.done()";

const PINS: &str = "from gpiozero import LED, Button
from signal import pause
led, button = LED(17), Button(2)
button.when_pressed = led.on
print('Ready')
pause()";

/// A program that sends invalid console events, followed by a valid one.
const INVALID_EVENTS: &str = r#"import json, os, socket
console = socket.socket(socket.AF_UNIX)
console.connect(os.environ["BRAMBLE_CONSOLE"])
for event in [
    {"type": "picture", "id": "a", "media": "text/html", "data": "AAAA"},
    {"type": "picture", "id": "b", "media": "image/png", "data": "AAAA", "part": 3},
    {"type": "failure", "headers": {"no name": 1}},
    {"type": "pins", "pins": [None, {"pin": 4, "value": 1, "device": "<b>"}]},
]:
    console.sendall(json.dumps(event).encode() + b"\n")
input("Sent: ")"#;

fn turtle_drawings_and_simulated_pins_respond_to_user_input(visit: &Visit) {
    open_starter(visit, "Python", "hello-2");
    let browser = &visit.browser;
    start(browser, TURTLE);
    browser.wait("the drawing", PICTURE);
    browser.click(".key-pad :nth-child(2)");
    wait_for_output(browser, "went up");
    browser.click("#answer img");
    wait_for_output(browser, "clicked");
    browser.press("a");
    wait_for_output(browser, "typed a");
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    start(browser, PINS);
    wait_for_output(browser, "Ready");
    browser.wait_for_text("[data-pin='17']", "LED 17 off");
    assert_eq!(browser.text(".pins legend"), "Simulated pins");
    browser.click("[data-pin='2'] button");
    browser.wait_for_text("[data-pin='17']", "LED 17 on");
    assert_eq!(browser.accessibility_violations(), [""; 0]);

    start(browser, INVALID_EVENTS);
    browser.wait_for_text(".pins", "<b> 4 on");
    reply_to_prompt(browser, "Sent: ", "");
    wait_for_exit(browser, "Done");
    assert_eq!(
        browser.value("document.querySelector('#answer img')"),
        Value::Null
    );
    visit.assert_no_errors("drawings and pins", &[]);
}

fn shell_script_runs_in_the_console_and_over_http(visit: &Visit) {
    open_starter(visit, "Shell", "hello-3");
    let browser = &visit.browser;
    greet(browser);
    start(
        browser,
        r#"printf 'Title? '; read -r title; echo "<h1>$title</h1>""#,
    );
    reply_to_prompt(browser, "Title? ", "Cats");
    browser.wait("the page", "!!document.querySelector('#answer iframe[sandbox]')");
    start(browser, include_str!("../../../../web/examples/shell/picture.sh"));
    assert_eq!(browser.wait("the picture", PICTURE), 300);

    start(browser, "echo Words:; sort");
    reply_to_prompt(browser, "Words:", "pear\napple");
    browser.click("#end-input");
    wait_for_exit(browser, "Done");
    wait_for_output(browser, "apple\npear\n");
    browser.click("#over-http");
    browser.fill("#body", "sent");
    run(visit, "sent");
    browser.wait_for_text("#answer .http", "200 OK");

    visit.open("/ui/settings#runs");
    browser.fill("#runs-form input:enabled", "1");
    browser.click("#runs-form button");
    browser.wait_for_text("#notices", "Saved");
    visit.open("/ui/functions/openfaas-fn/hello-3/code");
    visit.invoke();
    browser.wait_for_text("#answer .failure", "limit");
    visit.assert_no_errors("a shell script", &[]);
}

mod long {
    use super::*;

    #[test]
    fn console_runs_scripts_drawings_and_simulated_pins() {
        let visit = Visit::signed_in();
        scripts_run_interactively_in_the_console(&visit);
        turtle_drawings_and_simulated_pins_respond_to_user_input(&visit);
        // This step comes last, because it lowers the time limit for all runs.
        shell_script_runs_in_the_console_and_over_http(&visit);
    }
}
