//! Tests that common mistakes are explained in English and German, and that other errors are left unchanged.

use std::collections::{BTreeMap, BTreeSet};

use super::super::{UserFunction, outcome};

const ENGLISH: &str = include_str!("../../../../src/runtime/javascript/calls/messages.js");
const GERMAN: &str = include_str!("../../../../../web/texts/de/runtime/javascript.toml");

/// Each case has the code, the error's line, the explanation's id (empty if there is none) and part of the message.
#[rustfmt::skip]
const MISTAKES: &[(&str, u32, &str, &str)] = &[
    ("console.log(Hello) // hello", 1, "not-defined", "`Hello` is not defined"),
    ("const y = 1;\nconsole.log(x);", 2, "not-defined", "`x` is not defined"),
    ("const name = 1;\nconsole.log(nmae);", 2, "not-defined-similar", "Did you mean `name`?"),
    ("Console.log(1)", 1, "not-defined-similar", "Did you mean `console`?"),
    ("console.log(größe)", 1, "not-defined", "`größe`"),
    ("greet()", 1, "not-defined-plain", "`greet` is not defined"),
    ("for (let i = 0; i < 2; i++) {}\nconsole.log(i);", 2, "not-defined-here", "`i` is not defined here"),
    ("print('Hello')", 1, "not-defined-python", "console.log"),
    ("const on = True;", 1, "not-defined-python", "write `true`"),
    ("document.write('Hello')", 1, "not-defined-browser", "`document`"),
    ("console.log(event.body)", 1, "not-defined-event", "parameter of the handler"),
    ("console.log(a);\nlet a = 1;", 1, "used-too-early", "`a` is used before"),
    ("class A extends Object { constructor() { this.a = 1; } }\nnew A();", 1, "missing-super", "super"),
    ("const a = 1;\nconsole.log(a = a + 1);", 2, "constant", "`a` is declared with `const`"),
    ("const pets = [];\nconsole.log(pets[0].name);", 2, "no-property", "before `.name` is undefined"),
    ("let pets = null;\npets[0] = 1;", 2, "no-property", "before `[0]` is null"),
    ("console.Log('Hello')", 1, "named-not-a-function", "`console.Log`"),
    ("const a = [];\nconsole.log(a.append(1));", 2, "named-not-a-function", "`a.append`"),
    ("const a = [];\na.concat(a.append(1));", 2, "not-a-function", "not a function"),
    ("[1].map(2)", 1, "needs-a-function", "`map`"),
    ("const a = 5;\nfor (const b of a) {}", 2, "not-iterable", "needs a list"),
    ("let a;\nObject.keys(a);", 2, "not-an-object", "needs an object"),
    ("class Dog {} Dog();", 1, "needs-new", "`new`"),
    ("new Math();", 1, "not-a-class", "`new`"),
    ("console.log(Math.sqrt(4n))", 1, "big-number", "BigInt"),
    ("new Array(1.5)", 1, "array-length", "whole number"),
    ("const util = require('util');\nnew util.MIMEType('a/b');", 2, "missing-member", "`util.MIMEType`"),
    ("const { cpSync, rm } = require('node:fs');\ncpSync('a', 'b');", 2, "missing-member", "`cpSync`"),
    ("import { MIMEType } from 'node:util';", 1, "missing-member", "`MIMEType`"),
    ("const hash = require('crypto').createHash('md5');\nhash.on('data', alert);", 2, "missing-member", "`hash.on`"),
    ("function f() { return f() + 1; }\nf();", 1, "recursion", "keeps calling itself"),
    ("const a = []; a.push(a);\nJSON.stringify(a);", 2, "circular", "itself"),
    ("\nJSON.parse(input())", 2, "json", "not valid JSON"),
    ("console.log(“Hello”)", 1, "curly-quote", "`“`"),
    ("console.log('Hello)\nconsole.log(1)", 1, "open-string", "closing quote"),
    ("if (true) {\n  console.log(1);\n\n", 1, "open-bracket", "`{`"),
    ("console.log((1 + 2)", 1, "open-bracket", "`(`"),
    ("let a = 1;\nlet a = 2;", 2, "declared-twice", "already declared"),
    ("function f() {\n  return await kv.get('a');\n}", 2, "await", "`async`"),
    ("async function f() {\n  await kv.get('a' 1);\n}", 2, "syntax", "Unexpected number"),
    ("const parse = [1 2];", 1, "syntax", "syntax error"),
    ("console.log(1);\n}\nconsole.log(2);", 2, "stray-bracket", "never opened"),
    ("let a = 1;\nif (a % 2 = 0) {}", 2, "assignment", "`===`"),
    ("const a;", 1, "no-value", "needs a value"),
    ("def greet():\n  pass", 1, "python-syntax", "`function`"),
    ("let a;\n# a comment", 2, "python-syntax", "`//`"),
    ("if (1 and 2) {}", 1, "python-syntax", "`&&`"),
    ("require('lodash')", 1, "unknown-module", "`lodash`"),
    ("\nimport axios from 'axios';", 2, "replaced-module", "`fetch`"),
    ("require('./dice')", 1, "no-file", "`dice`"),
    ("require('fs').readFileSync('data.txt')", 1, "no-file", "`data.txt`"),
    ("import { read_file } from 'fs';", 1, "no-export", "`read_file`"),
    ("input();\ninput();", 2, "no-input", "no more lines"),
    ("\nprocess.exit(3)", 2, "exit-code", "code 3"),
    ("await new Promise(() => {})", 1, "never-finishes", "promise"),
    ("function handler(event, context) {}", 1, "no-handler", "`module.exports`"),
    ("module.export = () => 1", 1, "no-handler", "`module.exports`"),
    ("module.exports = () => input()", 1, "input-in-handler", "event.body"),
    ("module.exports = () => process.exit()", 1, "exit-in-handler", "`return`"),
    // The runtime never adds an explanation to an error that the user's code throws explicitly.
    ("throw new TypeError('not a function')", 1, "", "TypeError: not a function."),
    ("throw ReferenceError('a is not defined')", 1, "", "ReferenceError: a is not defined."),
    ("throw new SyntaxError('cannot parse')", 1, "", "SyntaxError: cannot parse."),
    ("throw new Error('the door is read-only')", 1, "", "the door is read-only."),
    ("throw new Error('out of memory')", 1, "", "out of memory."),
    ("'use strict'; Object.freeze({ a: 1 }).a = 2", 1, "", "TypeError: 'a' is read-only."),
    ("new RegExp('(')", 1, "", "SyntaxError: expecting ')'."),
];

fn english() -> BTreeMap<String, String> {
    let object = ENGLISH.split_once("module.exports = ").unwrap().1.trim_end();
    let texts: BTreeMap<String, String> = serde_json::from_str(object.trim_end_matches(';')).unwrap();
    let qualified = texts
        .into_iter()
        .map(|(id, text)| (format!("javascript.{id}"), text));
    qualified.collect()
}

#[test]
fn only_typical_mistakes_get_an_explanation() {
    let function = UserFunction::javascript("");
    let english = english();
    let mut failures = Vec::new();
    for (version, (code, line, id, part)) in (2..).zip(MISTAKES) {
        function.save(version, &[("handler.js", code)]);
        let response = function.running.post("", b"Ada");
        let (status, location, text) = outcome(&response);
        let header = response.headers.get("x-function-error-i18n");
        let sentence = header.map_or(id.is_empty().then(|| (*part).to_owned()), |header| {
            assert!(header.is_ascii(), "{header}");
            let message: serde_json::Value = serde_json::from_str(header).unwrap();
            let id = format!("javascript.{id}");
            let mut sentence = english.get(&id).filter(|_| message["id"] == id)?.clone();
            for (name, value) in message["args"].as_object().unwrap() {
                sentence = sentence.replace(&format!("{{{name}}}"), value.as_str().unwrap());
            }
            Some(sentence)
        });
        let expected = sentence.map(|sentence| format!("handler.js, line {line}: {sentence}\n"));
        let is_located = status == 500 && location == format!("handler.js:{line}");
        if !is_located || expected.as_ref() != Some(&text) || !text.contains(part) {
            failures.push(format!(
                "{code}\n  expected {id}, found {status} {header:?} {text}"
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn every_explanation_has_a_german_text_with_the_same_placeholders() {
    let placeholders = |(id, text): (String, String)| {
        let names = text
            .split('{')
            .skip(1)
            .filter_map(|rest| Some(rest.split_once('}')?.0.to_owned()));
        (id, names.collect::<BTreeSet<_>>())
    };
    let german = GERMAN.lines().filter(|line| line.starts_with('"')).map(|line| {
        let (id, text) = line.split_once(" = ").unwrap();
        (
            serde_json::from_str(id).unwrap(),
            serde_json::from_str(text).unwrap(),
        )
    });
    assert_eq!(
        german.map(placeholders).collect::<BTreeMap<_, _>>(),
        english().into_iter().map(placeholders).collect()
    );
}
