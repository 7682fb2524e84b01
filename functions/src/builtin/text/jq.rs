//! `jq`: transforms JSON with a jq filter. Regular expressions, dates, formats such as `@base64` and rare maths
//! functions are omitted, because they would make the binary 10% larger.

use jaq_core::load::{Arena, File, Loader};
use jaq_core::{Compiler, Ctx, Vars, data, unwrap_valr};
use jaq_json::write::Pp;
use jaq_json::{Val, read, write};

use crate::builtin::call::{Call, CallError, CallResponse, Reply};

/// The jq standard library functions that are left out, because they need an omitted feature, exit the process or write
/// to the log.
const EXCLUDED: &[&str] = &[
    "stderr",
    "debug",
    "halt",
    "halt_error",
    "logb",
    "significand",
    "pow10",
    "drem",
    "nexttoward",
    "scalb",
    "gamma",
    "capture_of_match",
    "test",
    "scan_",
    "match",
    "capture",
    "splits",
    "sub",
    "gsub",
    "scan",
    "todate",
    "fromdate",
    "@sh",
    "@html",
    "@htmld",
    "@uri",
    "@urid",
    "@base64",
    "@base64d",
];

pub(crate) fn handle(call: &Call) -> Reply {
    let code = call.option("filter").unwrap_or(".");
    let text = call.text("JSON")?;

    let defined = jaq_std::defs().filter(|definition| !is_excluded(definition.name, definition.args.len()));
    let definitions = jaq_core::defs().chain(defined).chain(jaq_json::defs());
    let functions = jaq_core::funs()
        .chain(jaq_std::base_funs())
        .chain(jaq_json::funs());
    let arena = Arena::default();
    let bad_filter = || {
        CallError::new(format!(
            "The filter `{code}` is not valid; try .name, .[0] or map(.name). This jq does not support \
             regular expressions, dates or formats such as @csv."
        ))
    };
    let modules = Loader::new(definitions)
        .load(&arena, File { code, path: () })
        .map_err(|_| bad_filter())?;
    let filter = Compiler::default()
        .with_funs(functions)
        .compile(modules)
        .map_err(|_| bad_filter())?;

    let style = Pp {
        indent: Some("  ".to_owned()),
        sep_space: true,
        ..Pp::default()
    };
    let mut output = Vec::new();
    for value in read::parse_many(text.as_bytes()) {
        let value: Val =
            value.map_err(|error| CallError::new(format!("The input is not valid JSON: {error}.")))?;
        let context = Ctx::<data::JustLut<Val>>::new(&filter.lut, Vars::new([]));
        for result in filter.id.run((context, value)).map(unwrap_valr) {
            let result = result.map_err(|error| CallError::new(format!("The filter failed: {error}.")))?;
            write::write(&mut output, &style, 0, &result).expect("a Vec takes everything");
            output.push(b'\n');
        }
    }
    Ok(CallResponse::new("application/json", output))
}

fn is_excluded(name: &str, arguments: usize) -> bool {
    // The two-argument form of `split` takes a regular expression.
    EXCLUDED.contains(&name) || (name == "split" && arguments == 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filtered(json: &str, filter: &str) -> Result<String, String> {
        let query: String = form_urlencoded::Serializer::new(String::new())
            .append_pair("filter", filter)
            .finish();
        match handle(&Call::post(json.as_bytes(), &query)) {
            Ok(response) => Ok(String::from_utf8(response.body).unwrap()),
            Err(error) => Err(error.sentence),
        }
    }

    #[test]
    fn filters_select_and_transform_json() {
        let pis = r#"[{"name":"a","ram":512},{"name":"b","ram":1024}]"#;
        assert_eq!(filtered(pis, ".[] | .name").unwrap(), "\"a\"\n\"b\"\n");
        assert_eq!(filtered(pis, "map(.ram) | add").unwrap(), "1536\n");
        assert_eq!(filtered(pis, ".[0].name | ascii_upcase").unwrap(), "\"A\"\n");
        assert_eq!(
            filtered(r#""a-b""#, r#"split("-") | join("+")"#).unwrap(),
            "\"a+b\"\n"
        );
        assert_eq!(
            filtered(pis, "sort_by(-.ram) | map(.name) | join(\" \")").unwrap(),
            "\"b a\"\n"
        );
        assert_eq!(
            filtered(pis, "[.[].ram] | (min, max, length)").unwrap(),
            "512\n1024\n2\n"
        );
        assert_eq!(
            filtered(pis, ".[0] | keys").unwrap(),
            "[\n  \"name\",\n  \"ram\"\n]\n"
        );
    }

    #[test]
    fn invalid_input_is_reported() {
        assert!(filtered("{", ".").unwrap_err().contains("not valid JSON"));
        assert!(filtered("{}", ".[").unwrap_err().contains("is not valid; try"));
        assert!(
            filtered("{}", "nonsense")
                .unwrap_err()
                .contains("is not valid; try")
        );
        assert!(filtered("[]", ".a").unwrap_err().contains("The filter failed"));
    }
}
