//! The files that make up an SQLite database. A journal beside any other copy of its database corrupts that copy.

/// The endings that SQLite adds to a database's name.
const SUFFIXES: [&str; 3] = ["-journal", "-shm", "-wal"];

/// Returns the database whose journal is `path`, or `path` itself if it is not named like a journal.
pub fn database_of(path: &str) -> &str {
    let database = SUFFIXES.iter().find_map(|suffix| path.strip_suffix(suffix));
    database.unwrap_or(path)
}

/// Returns the paths that must stay together with `path`: the database, and then its journals.
pub fn database_files(path: &str) -> [String; 4] {
    let [journal, shm, wal] = SUFFIXES;
    ["", journal, shm, wal].map(|suffix| format!("{}{suffix}", database_of(path)))
}
