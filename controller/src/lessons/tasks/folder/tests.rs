use std::io::Write as _;

use zip::{ZipWriter, write::SimpleFileOptions};

use super::*;

fn zipped(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (path, contents) in files {
        zip.start_file(*path, SimpleFileOptions::default()).unwrap();
        zip.write_all(contents).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

#[test]
fn folders_zipped_on_windows_and_macos_are_read() {
    for (top, slash) in [("", "/"), ("Say Hello/", "/"), ("Year 7/Say Hello/", "\\")] {
        let paths = [
            "handler.py",
            "README.md",
            "teacher/checks.toml",
            "Größe.png",
            ".DS_Store",
            "Thumbs.db",
            "teacher/",
        ]
        .map(|path| format!("{top}{path}").replace('/', slash));
        let contents: [&[u8]; 7] = [
            b"\xef\xbb\xbfx = 1\r\n",
            b"# Gr\xfc\xdfe\r\n",
            b"",
            b"\x89PNG",
            b"\0",
            b"\0",
            b"",
        ];
        let mut files: Vec<_> = paths.iter().map(String::as_str).zip(contents).collect();
        files.push(("__MACOSX/Say Hello/._handler.py", b"\0"));
        let Unpacked { deployment, data } = unpack(&zipped(&files)).unwrap();
        assert_eq!(deployment.service, if top.is_empty() { "" } else { "say-hello" });
        let expected = [
            ("README.md", "# Grüße\n"),
            ("handler.py", "x = 1\n"),
            ("teacher/checks.toml", ""),
        ];
        assert_eq!(
            deployment.source.unwrap().files,
            expected
                .map(|(path, text)| (path.to_owned(), text.to_owned()))
                .into()
        );
        assert_eq!(data.keys().collect::<Vec<_>>(), ["Größe.png"]);
        assert_eq!(deployment.annotations.unwrap()[TASK], "true");
    }
}

#[test]
fn invalid_archives_are_rejected_with_an_explanation() {
    let large = vec![0; MAX_UNPACKED_BYTES + 1];
    let secret = b"provider: {name: openfaas}\nfunctions: {a: {secrets: [key]}}";
    for (other, contents, expected) in [
        ("b/handler.py", &b""[..], "exactly one task"),
        ("teacher/answer.py", b"", "outside the task's folder"),
        ("a/../../x", b"", "invalid file name"),
        ("a/large.bin", &large, "too large"),
        ("stack.yaml", secret, "cannot use secrets"),
    ] {
        let problem = unpack(&zipped(&[("a/handler.py", b""), (other, contents)])).unwrap_err();
        assert!(problem.contains(expected), "{problem}");
    }
    assert!(
        unpack(&zipped(&[("main.py", b"")]))
            .unwrap_err()
            .contains("no starter code")
    );
    assert!(
        unpack(b"print()")
            .unwrap_err()
            .contains("cannot be read as a ZIP")
    );
}

#[test]
fn accents_in_names_are_composed() {
    let files: [(&str, &[u8]); 3] = [
        ("handler.py", b""),
        ("wo\u{308}rter.txt", b"\0"),
        ("w\u{f6}rter.txt", b"other"),
    ];
    assert!(
        unpack(&zipped(&files[..2]))
            .unwrap()
            .data
            .contains_key(files[2].0)
    );
    assert!(
        unpack(&zipped(&files))
            .unwrap_err()
            .contains("two different files")
    );
}
