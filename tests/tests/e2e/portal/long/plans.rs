//! The lesson plans and the built-in course.

use serde_json::json;
use tests::demo::{Client, Demo};

use crate::portal::visit::Visit;

#[test]
fn lesson_plans_are_translated_and_printable() {
    let visit = Visit::of(Demo::builder().nodes(1).engine("process").start());
    let browser = &visit.browser;
    visit.open("/ui/");
    visit.sign_in();
    for (language, title) in [("en", "Scaling with demand"), ("de", "Mit der Nachfrage wachsen")] {
        browser.set_language(language);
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
    visit.assert_no_errors("lesson plans", &[]);
    assert_eq!(visit.demo.client().get("/ui/plans/none").status, 404);

    let code = visit
        .demo
        .client()
        .post_json("/api/v1/lessons", &json!({}))
        .json()["code"]
        .clone();
    let visitor = Client::new(&visit.demo.portal);
    let joined = visitor.post_json("/api/v1/join", &json!({"code": code, "name": "Ada"}));
    let pupil = visitor.with("cookie", joined.header("set-cookie"));
    assert!(browser.text(".plan").contains("146 Münzen"));
    let plan = pupil.get("/ui/plans/scaling-with-demand").text();
    assert!(
        plan.contains("Worksheet") && !plan.contains("146 coins") && !plan.contains("Expect about"),
        "{plan}"
    );
    assert_eq!(
        pupil.get("/ui/help/teaching/plans/scaling-with-demand").status,
        404
    );
}

#[test]
fn model_answers_pass_their_checks_and_starter_code_fails_them() {
    let demo = Demo::builder().nodes(1).engine("process").start();
    let admin = demo.client();
    for (language, first_title) in [("en", "Say hello"), ("de", "Sag Hallo")] {
        let course = admin
            .clone()
            .with("accept-language", language)
            .get("/ui/course.json")
            .json();
        let tasks = course.as_array().unwrap();
        assert_eq!((tasks.len(), &tasks[0]["title"]), (6, &json!(first_title)));
        for task in tasks {
            let name = format!("{}-{language}", task["name"].as_str().unwrap());
            demo.deploy(json!({
                "service": name,
                "annotations": task["annotations"],
                "envVars": task["envVars"],
                "source": {"runtime": "python", "files": task["files"]},
            }));
            let check = |answer: bool| {
                let path = format!("/api/v1/functions/openfaas-fn/{name}/check");
                let response = admin.post_json(&path, &json!({"answer": answer}));
                assert_eq!(response.status, 200, "{name}: {}", response.text());
                response.json()
            };
            let (answer, starter) = (check(true), check(false));
            assert_eq!(
                [&answer["passed"], &answer["total"]],
                [3, 3],
                "{name}: {answer:#}"
            );
            assert_eq!(starter["passed"], 0, "{name}: {starter:#}");
            let response = admin.get(&format!("/function/{name}"));
            assert_eq!(response.status, 200, "{name}: {}", response.text());
            admin.send(
                "DELETE",
                "/system/functions",
                json!({"functionName": name}).to_string(),
            );
        }
    }
}
