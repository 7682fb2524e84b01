//! Tests that SVG written in the lenient style of inline HTML is served in a form that browsers can render.

use super::Written;

#[test]
fn printed_svg_gets_a_namespace_or_is_served_as_html() {
    let functions = [
        Written::python("print(input(), end='')"),
        Written::javascript("process.stdout.write(input())"),
    ];
    // `@` is where the namespace is added.
    for (markup, kind) in [
        (
            "<svg@ width='9'><text x='1'>ü &amp; a</text><g/></svg>",
            "image/svg+xml",
        ),
        ("<?xml version='1.0'?><!-- <svg> --><svg@/>", "image/svg+xml"),
        ("<svg xmlns='http://www.w3.org/2000/svg'></svg>", "image/svg+xml"),
        ("<svg width=9></svg>", "text/html"),
        ("<svg><circle r='4'></svg>", "text/html"),
        ("<svg><text>a & b</text></svg>", "text/html"),
        ("<svg><use xlink:href='#a'/></svg>", "text/html"),
        ("<svg></svg><svg></svg>", "text/html"),
    ] {
        let expected = markup.replace('@', r#" xmlns="http://www.w3.org/2000/svg""#);
        for function in &functions {
            let response = function.running.post("", markup.replace('@', "").as_bytes());
            assert!(response.headers["content-type"].starts_with(kind), "{markup}");
            assert_eq!(response.body, expected.as_bytes());
        }
    }
}
