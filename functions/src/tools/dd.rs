//! `dd`: copies blocks of data. It always keeps reading until a block is full, as with `iflag=fullblock`.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::time::Instant;

use super::{BUFFER, Failure, Streams};
use crate::args;

pub(super) fn dd(arguments: Vec<OsString>, mut streams: Streams) -> Result<u8, Failure> {
    let (mut block, mut count, mut skip, mut seek) = (512, u64::MAX, 0, 0);
    let (mut target, mut conversions, mut is_quiet) = (None, "", false);
    let is_known = |conversion| matches!(conversion, "notrunc" | "fsync" | "fdatasync");
    let failed = |name: &str, source| Failure::File {
        name: name.to_owned(),
        source,
    };
    let words = args::all_utf8(arguments)?;
    for word in &words {
        match word.split_once('=').unwrap_or_default() {
            ("if", name) => {
                let file = File::open(name).map_err(|error| failed(name, error))?;
                streams.input = BufReader::with_capacity(BUFFER, file);
            }
            ("of", name) => target = Some(name),
            ("bs", value) if size(value)? > 0 => block = size(value)?,
            ("count", value) => count = size(value)?,
            ("skip", value) => skip = size(value)?,
            ("seek", value) => seek = size(value)?,
            ("conv", list) if list.split(',').all(is_known) => conversions = list,
            ("status", level @ ("none" | "progress")) => is_quiet = level == "none",
            ("iflag", "fullblock") => {}
            _ => return Err(Failure::Usage(format!("`{word}` is not supported"))),
        }
    }
    let [count, skip, seek] = [count, skip, seek].map(|blocks| blocks.saturating_mul(block));
    if let Some(name) = target {
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(name);
        let file = file.map_err(|error| failed(name, error))?;
        if !conversions.contains("notrunc") && file.metadata()?.is_file() {
            file.set_len(seek)?;
        }
        streams.output = BufWriter::with_capacity(BUFFER, file);
    }
    let (
        Streams {
            mut input,
            mut output,
        },
        started,
    ) = (streams, Instant::now());
    if seek > 0 {
        output.seek(SeekFrom::Start(seek))?;
    }
    io::copy(&mut input.by_ref().take(skip), &mut io::sink())?;
    let bytes = io::copy(&mut input.take(count), &mut output)?;
    output.flush()?;
    if conversions.contains("sync") {
        output.get_ref().sync_all()?;
    }
    if !is_quiet {
        let records = format!(
            "{}+{} records",
            bytes / block,
            u8::from(!bytes.is_multiple_of(block))
        );
        let time = started.elapsed();
        let (seconds, rate) = (time.as_secs_f64(), u128::from(bytes) / time.as_micros().max(1));
        writeln!(
            io::stderr(),
            "{records} in\n{records} out\n{bytes} bytes copied, {seconds:.6} s, {rate} MB/s"
        )?;
    }
    Ok(0)
}

/// Parses a number with an optional unit, such as `4k`.
fn size(text: &str) -> Result<u64, Failure> {
    let digits = text.trim_end_matches(char::is_alphabetic);
    let unit = match &text[digits.len()..] {
        "b" => 512,
        "k" | "K" | "KiB" => 1 << 10,
        "M" | "MiB" => 1 << 20,
        "G" | "GiB" => 1 << 30,
        "kB" | "KB" => 1000,
        "MB" => 1_000_000,
        "GB" => 1_000_000_000,
        _ => return args::parse(text),
    };
    Ok(args::parse::<u64>(digits)?.saturating_mul(unit))
}
