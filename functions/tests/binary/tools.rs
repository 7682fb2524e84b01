//! Tests the input and output of every tool in the real binary.

use std::fs;

use tempfile::TempDir;

use crate::support::{functions, link, run};

/// Each case is a command line, its input and the expected output. The command line is split at spaces, and `\s` stands
/// for a space within an argument.
const CASES: &[(&str, &str, &str)] = &[
    ("cat", "a\nb", "a\nb"),
    ("dd bs=2 skip=1 count=2", "abcdefgh", "cdef"),
    ("dd if=/dev/zero bs=1 count=2", "", "\0\0"),
    ("ls -d /dev /", "", "/\n/dev\n"),
    ("cat -n", "a\nb\n", "     1\ta\n     2\tb\n"),
    ("rev", "abc\nhéllo\n", "cba\nolléh\n"),
    ("rev", "no end", "dne on"),
    ("rev", "abc\r\ndef\r\n", "cba\r\nfed\r\n"),
    ("tac", "1\n2\n3\n", "3\n2\n1\n"),
    ("head -n 2", "1\n2\n3\n", "1\n2\n"),
    ("head -2", "1\n2\n3\n", "1\n2\n"),
    ("head -n -1", "1\n2\n3\n", "1\n2\n"),
    ("head -c 3", "abcdef", "abc"),
    (
        "head",
        "1\n2\n3\n4\n5\n6\n7\n8\n9\n10\n11\n",
        "1\n2\n3\n4\n5\n6\n7\n8\n9\n10\n",
    ),
    ("tail -n 2", "1\n2\n3\n", "2\n3\n"),
    ("tail -n +2", "1\n2\n3\n", "2\n3\n"),
    ("tail -c 2", "abcdef", "ef"),
    ("tail -c +3", "abcdef", "cdef"),
    ("tee", "abc", "abc"),
    ("nl", "a\n\nb\n", "     1\ta\n       \n     2\tb\n"),
    ("nl -b a", "a\n\n", "     1\ta\n     2\t\n"),
    ("wc", "one two\nthree\n", "      2       3      14\n"),
    ("wc -l", "one two\nthree\n", "2\n"),
    ("wc -w", "one two\nthree\n", "3\n"),
    ("wc -c", "é\n", "3\n"),
    ("wc -m", "é\n", "2\n"),
    ("sort", "b\nc\na", "a\nb\nc\n"),
    ("sort -r", "b\nc\na\n", "c\nb\na\n"),
    ("sort -n", "10\n9\n-1\nx\n", "-1\nx\n9\n10\n"),
    ("sort -u", "b\na\nb\n", "a\nb\n"),
    ("sort -f", "b\nA\nc\n", "A\nb\nc\n"),
    ("sort -k 2 -n", "a 10\nb 9\n", "b 9\na 10\n"),
    ("sort -t : -k 2,2", "1:c:a\n2:b:b\n", "2:b:b\n1:c:a\n"),
    ("uniq", "a\na\nb\na\n", "a\nb\na\n"),
    ("uniq -c", "a\na\nb\n", "      2 a\n      1 b\n"),
    ("uniq -d", "a\na\nb\n", "a\n"),
    ("uniq -u", "a\na\nb\n", "b\n"),
    ("uniq -i", "a\nA\nb\n", "a\nb\n"),
    ("cut -d , -f 2", "a,b,c\nnone\n", "b\nnone\n"),
    ("cut -d , -f 1,3-", "a,b,c,d\n", "a,c,d\n"),
    ("cut -s -d , -f 1", "a,b\nnone\n", "a\n"),
    ("cut -c 2-3", "héllo\n", "él\n"),
    ("cut -b 1", "abc\n", "a\n"),
    ("grep b", "abc\nxyz\n", "abc\n"),
    ("grep -v b", "abc\nxyz\n", "xyz\n"),
    ("grep -i B", "abc\n", "abc\n"),
    ("grep -n x", "abc\nxyz\n", "2:xyz\n"),
    ("grep -c b", "abc\nxyz\nb\n", "2\n"),
    ("grep -o [0-9]*", "a12b345\n", "12\n345\n"),
    ("grep -E ^(a|b)+$", "abba\nabc\n", "abba\n"),
    ("grep -F a.c", "abc\na.c\n", "a.c\n"),
    ("grep -w cat", "cat\nconcat\n", "cat\n"),
    ("grep -x cat", "cat\ncats\n", "cat\n"),
    ("grep -e a -e c", "a\nb\nc\n", "a\nc\n"),
    ("sed s/o/0/", "foo\n", "f0o\n"),
    ("sed s/o/0/g", "foo\n", "f00\n"),
    ("sed s/o/0/2", "foo\n", "fo0\n"),
    ("sed s/O/0/gi", "foo", "f00"),
    (r"sed s/\(a\)\(b\)/<\2\1&>/", "ab\n", "<baab>\n"),
    ("sed -E s/(a)(b)/\\2\\1/", "ab\n", "ba\n"),
    ("sed s,/,-,g", "a/b/c\n", "a-b-c\n"),
    ("sed /b/d", "a\nb\nc\n", "a\nc\n"),
    ("sed -n /b/p", "a\nb\nc\n", "b\n"),
    ("sed 2d", "a\nb\nc\n", "a\nc\n"),
    ("sed $d", "a\nb\nc\n", "a\nb\n"),
    ("sed -n 2,3p", "1\n2\n3\n4\n", "2\n3\n"),
    ("sed -n /b/,/c/p", "a\nb\nx\nc\nd\n", "b\nx\nc\n"),
    ("sed 2q", "1\n2\n3\n", "1\n2\n"),
    ("sed 1!d", "1\n2\n", "1\n"),
    ("sed s/a/b/;s/b/c/", "a\n", "c\n"),
    ("tr a-z A-Z", "hello ABC", "HELLO ABC"),
    ("tr [:lower:] [:upper:]", "hello", "HELLO"),
    ("tr -d aeiou", "hello", "hll"),
    ("tr -s l", "hello", "helo"),
    ("tr -cd 0-9", "a1b2", "12"),
    (r"tr \n ,", "a\nb\n", "a,b,"),
    ("tr abc x", "abcd", "xxxd"),
    ("base64", "hello", "aGVsbG8=\n"),
    ("base64 -d", "aGVs\nbG8=\n", "hello"),
    ("base64 -w 4", "hello", "aGVs\nbG8=\n"),
    ("base64 -w 0", "hello", "aGVsbG8="),
    ("md5sum", "hello", "5d41402abc4b2a76b9719d911017c592  -\n"),
    (
        "sha256sum",
        "hello",
        "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824  -\n",
    ),
    (
        "sha512sum",
        "hello",
        "9b71d224bd62f3785d96d46ad3ea3d73319bfbc2890caadae2dff72519673ca72323c3d99ba5c11d7c7acc6e14b8c5da0c4663475c2e5c3adef46f73bcdec043  -\n",
    ),
    ("echo a b", "", "a b\n"),
    ("echo -n a", "", "a"),
    (r"echo -e a\tb\0101", "", "a\tbA\n"),
    (r"echo a\tb", "", "a\\tb\n"),
    (r"printf %s-%s\n a b c", "", "a-b\nc-\n"),
    (
        r"printf %05d|%-4s|%4s|%.2f|%x|%c|%%\n 42 ab cd 3.14159 255 xyz",
        "",
        "00042|ab  |  cd|3.14|ff|x|%\n",
    ),
    (r"printf %b a\nb", "", "a\nb"),
    (r"printf plain\n", "", "plain\n"),
    ("seq 3", "", "1\n2\n3\n"),
    ("seq 2 4", "", "2\n3\n4\n"),
    ("seq 5 -2 1", "", "5\n3\n1\n"),
    ("seq -1 1", "", "-1\n0\n1\n"),
    ("seq 0 0.1 0.3", "", "0.0\n0.1\n0.2\n0.3\n"),
    ("seq -w 9 11", "", "09\n10\n11\n"),
    ("seq -s , 3", "", "1,2,3\n"),
    ("seq 2 1", "", ""),
    ("date -u -d @0 +%Y-%m-%dT%H:%M:%S", "", "1970-01-01T00:00:00\n"),
    ("date -d @1783074667", "", "Fri Jul  3 10:31:07 UTC 2026\n"),
    ("date -d @0 -I", "", "1970-01-01\n"),
    ("date -d @0 +%s", "", "0\n"),
    ("env -i A=1 B=2", "", "A=1\nB=2\n"),
    ("env -i A=1 B=x=y A=2", "", "B=x=y\nA=2\n"),
    ("true", "ignored", ""),
    ("sleep 0", "", ""),
    ("uname", "", "Linux\n"),
    ("sh -c echo\\sa\\s|\\str\\sa\\sb", "", "b\n"),
    ("sh -c 'cat | rev'", "abc", "cba"),
    (
        "sh -c false\\s&&\\secho\\sno\\s||\\secho\\syes;\\secho\\send",
        "",
        "yes\nend\n",
    ),
    ("cat | rev | tr a-z A-Z", "hello", "OLLEH"),
    ("seq 10 | tac | head -n 3 | sort -n", "", "8\n9\n10\n"),
];

#[test]
fn tools_produce_the_expected_output() {
    for (line, input, expected) in CASES {
        let arguments: Vec<String> = line.split(' ').map(|word| word.replace("\\s", " ")).collect();
        let output = run(functions().args(&arguments), input.as_bytes());

        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            *expected,
            "{line}: {stderr}"
        );
        assert!(output.status.success(), "{line}: {:?} {stderr}", output.status);
    }
}

#[test]
fn tools_ignore_a_byte_order_mark_in_their_input() {
    for line in [
        "tr a-z A-Z",
        "rev",
        "wc",
        "sha512sum",
        "md5sum -",
        "sort",
        "grep -c ^ras",
        "cat | rev",
    ] {
        let arguments = || line.split(' ');
        let plain = run(functions().args(arguments()), b"raspberry\n");
        let utf8 = "\u{feff}raspberry\n";
        let utf16: Vec<u8> = utf8.encode_utf16().flat_map(u16::to_le_bytes).collect();

        for input in [utf8.as_bytes(), &utf16] {
            assert_eq!(
                run(functions().args(arguments()), input).stdout,
                plain.stdout,
                "{line}"
            );
        }
        assert!(!plain.stdout.is_empty(), "{line}");
    }
}

#[test]
fn every_tool_has_a_test_case() {
    let listed: serde_json::Value =
        serde_json::from_slice(&run(functions().args(["list", "--json"]), b"").stdout).unwrap();
    // These tools are not in `CASES`. Tools that never exit, always fail or print machine-specific output have their
    // own tests below. Tools that send requests are tested in runtimes/helpers.rs.
    let elsewhere = ["false", "hostname", "printenv", "yes", "call", "kv", "publish"];

    for tool in listed["tools"].as_array().unwrap() {
        let tool = tool.as_str().unwrap();
        let tested = CASES
            .iter()
            .any(|(line, ..)| line.split(' ').next() == Some(tool));
        assert!(tested || elsewhere.contains(&tool), "{tool}");
    }
}

#[test]
fn failing_tools_set_an_exit_code_and_print_an_error() {
    for (line, status, part) in [
        ("false", 1, ""),
        ("grep nothing", 1, ""),
        ("printenv NO_SUCH_VARIABLE", 1, ""),
        ("cat /no/such/file", 1, "/no/such/file: No such file"),
        ("ls /no/such/file", 2, "No such file"),
        ("dd bs=0", 2, "bs=0"),
        ("head -n many", 2, "many"),
        ("head --frob", 2, "frob"),
        ("tr a", 2, "two sets"),
        ("grep -E (", 2, "("),
        ("sed s/a/b", 2, "missing"),
        ("sed y/a/b/", 2, "`y`"),
        ("base64 -d", 2, "invalid base64"),
        ("sleep soon", 2, "soon"),
        ("no-such-tool", 127, "no-such-tool: not found"),
        ("cat | no-such-tool | cat", 127, "no-such-tool: not found"),
        ("cat | | cat", 2, "empty"),
        ("true | false", 1, ""),
        ("run no-such-function", 2, "no-such-function"),
        ("list --yaml", 2, "--yaml"),
        ("sh -c echo\\s>\\sx", 2, "`>`"),
    ] {
        let arguments: Vec<String> = line.split(' ').map(|word| word.replace("\\s", " ")).collect();
        let output = run(functions().args(&arguments), b"*input*");

        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(status), "{line}: {stderr}");
        assert!(
            stderr.contains(part) && (part.is_empty() == stderr.is_empty()),
            "{line}: {stderr}"
        );
    }
}

#[test]
fn programs_that_a_command_needs_are_listed_without_running_it() {
    for (line, status, expected) in [
        ("cat | trr a-z | rev", 0, "trr\n"),
        ("sh -c 'echo a; trr | $Http_Query || perhaps'", 0, "trr\n"),
        ("sh -c 'cat | rev'", 0, ""),
        ("sh -c 'cat > a'", 2, ""),
        ("cat | | rev", 2, ""),
    ] {
        let output = run(functions().arg("needs").args(line.split(' ')), b"");
        assert_eq!(
            (output.status.code(), &output.stdout[..]),
            (Some(status), expected.as_bytes()),
            "{line}"
        );
    }
}

#[test]
fn watchdog_refuses_a_pipeline_with_a_missing_command() {
    let programs = crate::programs::Programs::find();
    // Under an emulator, the tools are scripts.
    if !programs.is_emulated() {
        let mut watchdog = programs.watchdog().expect("run `cargo build --workspace`");
        watchdog.envs([
            ("port", "0"),
            ("bramble_metrics_port", "0"),
            ("bramble_exit_with_stdin", "true"),
        ]);
        for fprocess in ["cat | trr a-z", "sh -c 'cat | trr a-z'"] {
            let output = run(watchdog.env("fprocess", fprocess), b"");
            let log = String::from_utf8_lossy(&output.stderr);
            assert!(log.contains("the command `trr` does not exist"), "{log}");
        }
    }
}

#[test]
fn symlink_name_selects_the_tool() {
    let folder = TempDir::new().unwrap();
    let tr = link(&folder, "tr");

    let output = run(
        std::process::Command::new(tr).args(["a-z", "A-Z", "|", "rev"]),
        b"abc",
    );

    assert_eq!(output.stdout, b"CBA");
}

#[test]
fn pipeline_finds_external_programs_through_path_variable() {
    let folder = TempDir::new().unwrap();
    let program = folder.path().join("shout");
    fs::write(&program, "#!/bin/sh\ntr a-z A-Z\n").unwrap();
    fs::set_permissions(&program, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let path = format!("{}:/usr/bin:/bin", folder.path().display());

    let output = run(
        functions()
            .args(["cat", "|", "shout", "|", "rev"])
            .env("PATH", path),
        b"abc",
    );

    assert_eq!(
        output.stdout,
        b"CBA",
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn quoted_pipe_character_is_treated_as_literal_text() {
    let output = run(functions().args(["sh", "-c", "echo 'a | b' | tr a c"]), b"");

    assert_eq!(output.stdout, b"c | b\n");
}

#[test]
fn large_binary_input_passes_through_a_pipeline_intact() {
    let mut state = 0x2545_f491_u32;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 17;
        state ^= state << 5;
        state.to_le_bytes()[0]
    };
    let body: Vec<u8> = (0..5 * 1024 * 1024).map(|_| next()).collect();

    let output = run(functions().args(["cat", "|", "rev", "|", "rev"]), &body);

    assert!(output.stdout == body);
}

#[test]
fn pipeline_exits_cleanly_when_the_reader_stops_early() {
    let output = run(functions().args(["yes", "|", "head", "-n", "2"]), b"");

    assert_eq!(output.stdout, b"y\ny\n");
    assert!(output.status.success());
    assert!(
        output.stderr.is_empty(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn tee_copies_its_input_to_a_file() {
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("copy");
    for (option, expected) in [(None, "new"), (Some("-a"), "newnew")] {
        let output = run(functions().arg("tee").args(option).arg(&file), b"new");

        assert_eq!(output.stdout, b"new");
        assert_eq!(fs::read_to_string(&file).unwrap(), expected);
    }
}

#[test]
fn files_are_read_in_argument_order() {
    let folder = TempDir::new().unwrap();
    let path = |name: &str| folder.path().join(name);
    fs::write(path("a"), "1\n").unwrap();
    fs::write(path("b"), "2\n").unwrap();

    let cat = run(
        functions().arg("cat").args([path("b"), "-".into(), path("a")]),
        b"in\n",
    );
    assert_eq!(cat.stdout, b"2\nin\n1\n");
    let grep = run(
        functions()
            .arg("grep")
            .arg("-c")
            .arg(".")
            .current_dir(folder.path())
            .args(["a", "b"]),
        b"",
    );
    assert_eq!(grep.stdout, b"a:1\nb:1\n");
    let wc = run(
        functions()
            .arg("wc")
            .arg("-l")
            .current_dir(folder.path())
            .args(["a", "b"]),
        b"",
    );
    assert_eq!(wc.stdout, b"      1 a\n      1 b\n      2 total\n");
}

#[test]
fn env_tools_print_and_modify_the_environment() {
    let printed = run(functions().arg("printenv").arg("KEPT").env("KEPT", "a b"), b"");
    assert_eq!(printed.stdout, b"a b\n");

    let shown = run(functions().arg("env").env_clear().env("Http_Method", "POST"), b"");
    assert_eq!(shown.stdout, b"Http_Method=POST\n");

    let command = [
        "env",
        "-u",
        "GONE",
        "SET=1",
        "/bin/sh",
        "-c",
        "echo ${GONE-unset} $SET",
    ];
    let changed = run(functions().args(command).env("GONE", "x"), b"");
    assert_eq!(changed.stdout, b"unset 1\n");
}

#[test]
fn hostname_and_uname_print_the_kernel_hostname() {
    let kernel = fs::read_to_string("/proc/sys/kernel/hostname").unwrap();

    assert_eq!(
        String::from_utf8(run(functions().arg("hostname"), b"").stdout).unwrap(),
        kernel
    );
    assert_eq!(
        String::from_utf8(run(functions().args(["uname", "-n"]), b"").stdout).unwrap(),
        kernel
    );
}

#[test]
fn ls_lists_the_files_that_dd_writes() {
    let folder = TempDir::new().unwrap();
    let output = |line: &str| {
        let result = run(functions().current_dir(&folder).args(line.split(' ')), b"abc");
        String::from_utf8(result.stdout).unwrap()
    };
    for line in [
        "dd if=/dev/zero of=large count=3",
        "dd of=.hidden",
        "dd of=a",
        "dd of=a bs=1 seek=1 count=1 conv=notrunc",
    ] {
        output(line);
    }
    assert_eq!(output("cat a"), "aac");
    assert_eq!(output("ls -S"), "large\na\n");
    assert_eq!(output("ls -a"), ".\n..\n.hidden\na\nlarge\n");
    let long = output("ls -lh large");
    assert!(long.starts_with("-rw") && long.contains(" 1.5K "), "{long}");
}
