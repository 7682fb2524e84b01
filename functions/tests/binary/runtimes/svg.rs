//! Tests SVG that is valid inside an HTML page but not as a standalone file. The runtimes must serve it in a form that
//! browsers can render.

use super::UserFunction;

#[test]
fn printed_svg_gets_an_xmlns_attribute_or_is_served_as_html() {
    let functions = [
        UserFunction::python("print(input(), end='')"),
        UserFunction::javascript("process.stdout.write(input())"),
    ];
    // `@` marks where the runtime should insert the `xmlns` attribute.
    for (markup, content_type) in [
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
            assert!(
                response.headers["content-type"].starts_with(content_type),
                "{markup}"
            );
            assert_eq!(response.body, expected.as_bytes());
        }
    }
}
