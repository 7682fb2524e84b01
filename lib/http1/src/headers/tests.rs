use super::{name::*, *};

fn parse(lines: &str) -> Headers {
    let (head, mut slots) = (lines.replace('|', "\r\n") + "\r\n", [httparse::EMPTY_HEADER; 16]);
    let (_, fields) = httparse::parse_headers(head.as_bytes(), &mut slots)
        .unwrap()
        .unwrap();
    Headers::from_parsed(fields, head.as_bytes())
}

fn serialise(headers: &Headers, except: &[Name]) -> String {
    let mut out = Vec::new();
    headers.write(except, &mut out);
    String::from_utf8(out).unwrap().replace("\r\n", "|")
}

#[test]
fn parsing_lowercases_header_names_but_keeps_order_and_values() {
    let headers = parse("B: Ä 1|Host: h|X-A_LONG^NAME-OF-21ST: A|B: 2|");
    assert_eq!(
        serialise(&headers, &[HOST]),
        "b: Ä 1|x-a_long^name-of-21st: A|b: 2|"
    );
    assert_eq!(
        format!("{headers:?}"),
        r#"["b", "host", "x-a_long^name-of-21st", "b"]"#
    );
}

#[test]
fn header_whitespace_and_line_endings_are_normalised() {
    let headers = parse("A:1|B:\t2|C:  3|D: 4 |E: 5\nF:|G: |H: 6|I:\n");
    assert_eq!(
        serialise(&headers, &[]),
        "a: 1|b: 2|c: 3|d: 4|e: 5|f: |g: |h: 6|i: |"
    );
    assert_eq!(serialise(&parse(""), &[]), "");
}

#[test]
fn hop_by_hop_headers_are_not_forwarded() {
    let mut headers = parse(
        "Connection: keep-alive, X-Mine|x-mine: 1|keep-alive: timeout=5|proxy-connection: keep-alive|proxy-authorization: x|\
         te: trailers|trailer: x-sum|transfer-encoding: chunked|upgrade: websocket|content-length: 5|",
    );
    headers.remove_hop_by_hop();
    assert_eq!(serialise(&headers, &[]), "content-length: 5|");
}

#[test]
fn headers_behave_like_header_map_despite_hash_collisions() {
    let names = ["abcde", "xbcde", "aycde", "host", "x-a"].map(Name::new);
    assert_eq!(names[0].bit, names[1].bit);
    let mut random = fastrand::Rng::with_seed(21);
    for _ in 0..200 {
        let (mut headers, mut map) = (Headers::default(), HeaderMap::new());
        for step in 0..20_u32 {
            let [name, other] = [(); 2].map(|()| names[random.usize(..names.len())]);
            match random.u8(..5) {
                0 | 1 => {
                    headers.append(name, step.to_string());
                    map.append(name.text, step.into());
                }
                2 => {
                    headers.insert(name, step.to_string());
                    map.insert(name.text, step.into());
                }
                3 => {
                    headers.remove(&[name, other]);
                    _ = (map.remove(name.text), map.remove(other.text));
                }
                _ => {
                    let value = map.get(name.text).cloned();
                    assert_eq!(headers.copy(name, other), value.is_some());
                    _ = value.map(|value| map.append(other.text, value));
                }
            }
            assert!(map.get_all(other.text).iter().eq(headers.get_all(other)));
        }
        assert_eq!(serialise(&headers, &[]).matches('|').count(), map.len());
        assert_eq!(HeaderMap::from(Headers::from(&map)), map);
        assert_eq!(HeaderMap::from(headers), map);
    }
}
