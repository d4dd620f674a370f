//! Runs the operator's program that converts stored data to new models. It reads XML from its
//! standard input, and writes XML to its standard output.

use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

/// The limits for the program.
#[derive(Debug, Clone, Copy)]
pub(in crate::daemon) struct ConverterLimits {
    pub(in crate::daemon) time: Duration,
    /// The maximum size of the output.
    pub(in crate::daemon) bytes: u64,
}

/// The output has exceeded `ConverterLimits::bytes`.
#[derive(Debug, thiserror::Error)]
#[error("it wrote more than {0} bytes")]
pub(in crate::daemon) struct TooLong(u64);

/// Runs the program, and returns its output. `write_input` runs on a thread of its own.
///
/// # Errors
/// If the program cannot be started, does not end in time, ends with an exit status other than 0,
/// or writes too much.
pub(in crate::daemon) fn convert(
    mut program: Command,
    write_input: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
    bounds: ConverterLimits,
) -> anyhow::Result<Vec<u8>> {
    let mut child = program
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("cannot start the program")?;
    let pid = Pid::from_child(&child);
    let (mut input, output, errors) = (
        child.stdin.take().context("cannot open its standard input")?,
        child.stdout.take().context("cannot open its standard output")?,
        child.stderr.take().context("cannot open its standard error")?,
    );
    // Writing fails if the program does not read all of its input. Its exit status decides whether
    // that is an error.
    std::thread::spawn(move || write_input(&mut input).ok());
    std::thread::spawn(move || {
        for line in BufReader::new(errors).split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line);
            tracing::info!(%line, "output of the data converter");
        }
    });
    let (sender, written) = mpsc::channel();
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        let read = output.take(bounds.bytes.saturating_add(1)).read_to_end(&mut bytes);
        sender.send(read.map(|_| bytes)).ok();
    });
    let (sender, ended) = mpsc::channel();
    std::thread::spawn(move || sender.send(child.wait()).ok());
    let Ok(status) = ended.recv_timeout(bounds.time) else {
        // The process has not been waited for, so no other process can have its id.
        kill_process(pid, Signal::KILL).ok();
        anyhow::bail!("it did not end within {} seconds", bounds.time.as_secs());
    };
    let status = status.context("cannot get its exit status")?;
    let bytes = written
        .recv_timeout(bounds.time)
        .context("it ended, but its standard output is still open")??;
    let is_too_long = u64::try_from(bytes.len()).is_ok_and(|length| length > bounds.bytes);
    anyhow::ensure!(!is_too_long, TooLong(bounds.bytes));
    anyhow::ensure!(status.success(), "it ended with {status}");
    anyhow::ensure!(!bytes.is_empty(), "it wrote nothing");
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::{ConverterLimits, convert};
    use std::process::Command;
    use std::time::Duration;

    #[test]
    fn the_output_is_used_only_if_the_program_succeeds_in_time() {
        let run = |script: &str, time| {
            let mut program = Command::new("sh");
            program.args(["-c", script]);
            let bounds = ConverterLimits { time, bytes: 8 };
            convert(program, |input| input.write_all(b"<a/>"), bounds)
                .map_err(|error| error.to_string())
        };
        let long = Duration::from_secs(600);
        assert_eq!(run("sed s/a/b/", long), Ok(b"<b/>".to_vec()));
        // An earlier version of the program may write Latin-1.
        let noisy = "printf 'caf\\351\\n' >&2; sleep 0.1; echo more >&2; echo more >&2; cat";
        assert_eq!(run(noisy, long), Ok(b"<a/>".to_vec()));
        assert_eq!(run("printf 12345678", long), Ok(b"12345678".to_vec()));
        assert!(run("printf 123456789", long).unwrap_err().contains("more than 8 bytes"));
        assert!(run("cat; exit 3", long).unwrap_err().contains("exit status: 3"));
        assert!(run("true", long).unwrap_err().contains("wrote nothing"));
        let late = run("exec sleep 1000", Duration::from_millis(20)).unwrap_err();
        assert!(late.contains("did not end"), "{late}");
        let missing = Command::new("/does/not/exist");
        let bounds = ConverterLimits { time: long, bytes: 8 };
        assert!(convert(missing, |_| Ok(()), bounds).is_err());
    }
}
