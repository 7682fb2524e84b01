//! Random sequences of overlapping runs, kills, edits, uploads, deployments and restores.
//!
//! Every write is a unique line. The first line of the journal identifies the database that it belongs to.

use std::collections::BTreeSet;

use api::functions::source::DataFile;

use super::bramble::{Bramble, Folder, name};

const DATABASE: &str = "c.db";
const JOURNAL: &str = "c.db-wal";
const FILES: [&str; 3] = ["todo.txt", "done.txt", DATABASE];

fn journal_header(folder: &Folder) -> Option<String> {
    let database = folder.get(DATABASE).filter(|text| !text.is_empty())?;
    Some(DataFile::of(database.as_bytes()).sha256 + "\n")
}

fn lines(folder: &Folder) -> impl Iterator<Item = &str> {
    folder.values().flat_map(|text| text.split_inclusive('\n'))
}

/// Appends to a file. For the database, this first moves the journal's rows into it.
fn append(folder: &mut Folder, path: &str, text: &str) {
    let journal = if path == DATABASE {
        folder.remove(JOURNAL)
    } else {
        None
    };
    let file = folder.entry(path.to_owned()).or_default();
    file.extend(journal.unwrap_or_default().split_inclusive('\n').skip(1));
    file.push_str(text);
}

/// Runs a random program that writes `line`, and returns whether it was killed.
fn program(random: &mut fastrand::Rng, folder: &mut Folder, line: &str) -> bool {
    match (random.u8(..8), journal_header(folder)) {
        (0 | 1, Some(header)) => folder.entry(JOURNAL.to_owned()).or_insert(header).push_str(line),
        (2, _) => {
            // The program was rewriting a file when it was killed.
            let text = folder.entry("todo.txt".to_owned()).or_default();
            text.truncate(text.rfind("row").unwrap_or(0));
            append(folder, "done.txt", line);
        }
        (kind @ (3 | 4), _) => {
            let moved = folder.insert("todo.txt".to_owned(), line.to_owned());
            append(
                folder,
                if kind == 3 { "done.txt" } else { ".old" },
                &moved.unwrap_or_default(),
            );
            return false;
        }
        _ => {
            append(folder, FILES[random.usize(..3)], line);
            return false;
        }
    }
    true
}

fn simulate(seed: u64) {
    let (mut random, mut bramble) = (fastrand::Rng::with_seed(seed), Bramble::default());
    bramble.deploy([("todo.txt".to_owned(), String::new())].into());
    let (mut runs, mut acknowledged) = (Vec::new(), BTreeSet::new());
    for step in 0..40 {
        let (line, path) = (format!("row {step}\n"), FILES[random.usize(..3)]);
        let sets = bramble.sets();
        let (kind, mut has_written) = (random.u8(..20), true);
        match kind {
            0..8 if !runs.is_empty() => {
                let (base, before): (u64, Folder) = runs.swap_remove(random.usize(..runs.len()));
                let mut after = before.clone();
                let killed = program(&mut random, &mut after, &line);
                let notice = bramble.finish_run(base, &before, &after, killed);
                let is_kept = lines(&bramble.folder()).any(|found| found == line);
                assert!(
                    is_kept || !notice.is_empty(),
                    "seed {seed}, step {step}: no notice"
                );
            }
            8 => _ = bramble.upload(path, &line),
            9 => {
                let mut edited = bramble.folder();
                append(&mut edited, path, &line);
                bramble.upload(path, &edited[path]);
            }
            10 | 11 => {
                let mut code = bramble.code();
                // Only a data file can be a database, so source code holds at most a placeholder for it.
                code.insert(path.to_owned(), String::new());
                code.insert("todo.txt".to_owned(), line.clone());
                if kind == 11 {
                    bramble.deploy_image();
                }
                bramble.deploy(code);
            }
            12 | 13 if !sets.is_empty() => {
                bramble.restore(random.usize(..sets.len()));
                has_written = false;
            }
            _ => {
                runs.push((bramble.version(), bramble.folder()));
                has_written = false;
            }
        }

        let remaining = bramble.sets();
        assert!(remaining.len() <= 5, "seed {seed}, step {step}");
        // Only a sixth set may push out the oldest, and that must be reported.
        let is_reported = bramble
            .state
            .activity()
            .any(|event| event.text.contains("removed early"));
        if let ([_, _, _, _, oldest], [_, rest @ ..]) = (&sets[..], &remaining[..])
            && rest == &sets[..4]
            && is_reported
            && !matches!(kind, 12 | 13)
        {
            let current = bramble.folder();
            let is_current = |row: &str| lines(&current).any(|found| found == row);
            acknowledged
                .retain(|row: &String| is_current(row) || !lines(&oldest.1).any(|found| found == row));
        }
        acknowledged.extend(has_written.then_some(line));

        let history = bramble.state.function(&name()).unwrap().sources();
        let mut copies = Vec::from_iter(
            history
                .filter(|saved| !saved.by_run)
                .map(|saved| saved.source.files.clone()),
        );
        copies.extend(remaining.into_iter().map(|(_, files)| files));
        copies.push(bramble.folder());
        for copy in copies.iter().filter(|copy| copy.contains_key(JOURNAL)) {
            let fits = journal_header(copy).is_some_and(|header| copy[JOURNAL].starts_with(&header));
            assert!(
                fits,
                "seed {seed}, step {step}: the journal belongs to another database: {copy:?}"
            );
        }
        let reachable: BTreeSet<&str> = copies.iter().flat_map(lines).collect();
        for row in &acknowledged {
            assert!(
                reachable.contains(row.as_str()),
                "seed {seed}, step {step}: {row:?} is in no copy: {copies:?}"
            );
        }
    }
}

#[test]
fn every_acknowledged_write_stays_in_a_complete_copy() {
    (0..150).for_each(simulate);
}
