//! Runs the programs of the operator: the hooks and the health check.

use super::{REPORT_PAUSE, SharedState};
use crate::limits::{CHECK_FAILURES, CHECK_INTERVAL_S, HOOK_TIMEOUT_S};
use crate::runtime::clock;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, geteuid, kill_process_group, waitid};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The symbolic links in the path of a program. Linux follows no more, so this only ends a check during
/// which the links are changed.
const LINKS_MAX: u32 = 40;

/// Runs the hooks for each event, one after the other, until the process has ended.
pub(super) async fn run_hooks(directory: &Path, shared: &SharedState) {
    loop {
        let next = shared.hooks.borrow_mut().take();
        let Some((event, environment)) = next else {
            if shared.has_ended.get() {
                return;
            }
            sleep(REPORT_PAUSE).await;
            continue;
        };
        let event = event.name();
        tracing::info!(event, "the state of the node has changed");
        for hook in hooks_in(directory) {
            if let Err(error) = run(&hook, &environment, Duration::from_secs(HOOK_TIMEOUT_S)).await
            {
                tracing::warn!(event, hook = %hook.display(), %error, "a hook has failed");
            }
        }
    }
}

/// Returns the executable files in the order of their names, without those that editors and package
/// managers leave behind.
fn hooks_in(directory: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(directory).inspect_err(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            tracing::warn!(directory = %directory.display(), %error, "could not list the hooks");
        }
    });
    let is_hook = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_leftover = name.starts_with('.') || name.ends_with('~') || name.contains(".dpkg-");
        !is_leftover && path.metadata().is_ok_and(|file| file.is_file() && file.mode() & 0o111 != 0)
    };
    let paths = files.into_iter().flatten().flatten().map(|file| file.path());
    let mut hooks: Vec<PathBuf> = paths.filter(is_hook).collect();
    hooks.sort();
    hooks
}

/// Runs the check again and again. This never ends.
pub(super) async fn check_health(check: Option<&Path>, shared: &SharedState) {
    let Some(check) = check else { return std::future::pending().await };
    let interval = Duration::from_secs(CHECK_INTERVAL_S);
    let mut failures = 0_u32;
    loop {
        let next = sleep(interval);
        let result = run(check, &[], interval).await;
        let before = failures;
        failures = if result.is_ok() { 0 } else { failures.saturating_add(1) };
        match result {
            Err(error) if failures <= CHECK_FAILURES => {
                tracing::warn!(%error, failures, "the health check has failed")
            }
            Ok(()) if before >= CHECK_FAILURES => tracing::info!("the health check succeeds again"),
            Ok(()) | Err(_) => {}
        }
        if failures >= CHECK_FAILURES {
            shared.check.set(shared.check.get().failed(clock::now()));
        }
        next.await;
    }
}

/// A program that is killed, with the processes that it has started, unless it has ended by itself.
pub(super) struct RunningProgram(pub(super) Child);

impl RunningProgram {
    /// Returns the status if the program has ended, and then kills the processes that it has left.
    pub(super) fn try_wait_and_end_group(&mut self) -> io::Result<Option<ExitStatus>> {
        let pid = Pid::from_child(&self.0);
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        if waitid(WaitId::Pid(pid), options)?.is_none() {
            return Ok(None);
        }

        // `NOWAIT` has kept its id reserved, so no other group can have it.
        kill_process_group(pid, Signal::KILL).ok();
        self.0.try_wait()
    }
}

impl Drop for RunningProgram {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            let pid = Pid::from_child(&self.0);
            // It has not been waited for, so no other group can have its id.
            kill_process_group(pid, Signal::KILL).ok();
            // A process that hangs in the kernel must not delay the renewal of the addresses.
            let wait =
                move || rustix::process::waitpid(Some(pid), rustix::process::WaitOptions::empty());
            drop(std::thread::Builder::new().spawn(wait));
        }
    }
}

/// Returns the command that runs a program in a process group of its own, if its owner is trusted.
pub(super) fn command_for(program: &Path) -> io::Result<Command> {
    check_owner(program)?;

    let mut command = Command::new(std::path::absolute(program)?);
    command.stdin(Stdio::null()).process_group(0);
    Ok(command)
}

async fn run(program: &Path, environment: &[(&str, String)], limit: Duration) -> io::Result<()> {
    let mut command = command_for(program)?;
    command.envs(environment.iter().cloned());
    let mut running = RunningProgram(command.spawn()?);
    let ended = async {
        loop {
            match running.0.try_wait().transpose() {
                Some(status) => return status,
                None => sleep(REPORT_PAUSE).await,
            }
        }
    };
    match timeout(limit, ended).await {
        Ok(Ok(status)) if status.success() => Ok(()),
        Ok(status) => Err(io::Error::other(format!("it ended with {}", status?))),
        Err(_) => Err(io::Error::other(format!("it was killed after {} s", limit.as_secs()))),
    }
}

/// Checks that only root and the account of this process can replace a program, or a link on the way
/// to it. Otherwise, others could use the capabilities of this process.
pub(super) fn check_owner(program: &Path) -> io::Result<()> {
    let named =
        |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", program.display()));
    let (mut pending, mut links) =
        (vec![std::path::absolute(program)?, program.canonicalize().map_err(named)?], 0);
    while let Some(target) = pending.pop() {
        // Others can move a file or a link of root into a sticky directory, but not a directory.
        let mut child_is_directory = true;
        for path in target.ancestors() {
            let (entry, file) =
                (path.symlink_metadata().map_err(named)?, path.metadata().map_err(named)?);
            if entry.is_symlink() {
                links += 1;
                if links > LINKS_MAX {
                    return Err(named(rustix::io::Errno::LOOP.into()));
                }
                let directory = path.parent().unwrap_or(path).canonicalize().map_err(named)?;
                // With a slash at its end, the name of another link would stand for its target.
                pending.push(directory.join(path.read_link()?).components().collect());
            }
            let is_sticky = file.is_dir() && file.mode() & 0o1000 != 0 && child_is_directory;
            child_is_directory = entry.is_dir();
            let is_foreign = |it: &fs::Metadata| ![0, geteuid().as_raw()].contains(&it.uid());
            if is_foreign(&entry) || is_foreign(&file) || file.mode() & 0o022 != 0 && !is_sticky {
                return Err(io::Error::other(format!(
                    "{} is not run, because others than root can change {}",
                    program.display(),
                    path.display()
                )));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt, symlink};

    fn script(directory: &Path, name: &str, mode: u32, text: &str) -> PathBuf {
        let path = directory.join(name);
        // Another test may start a process while this one has the file open, so a shell writes it.
        let write = "printf '#!/bin/sh\\n%s\\n' \"$1\" > \"$0\"";
        assert!(
            Command::new("sh").args(["-c", write]).arg(&path).arg(text).status().unwrap().success()
        );
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        path
    }

    #[tokio::test(start_paused = true)]
    async fn a_hook_that_takes_too_long_is_killed() {
        let directory = tempfile::tempdir().unwrap();
        let hook = script(directory.path(), "slow", 0o755, "sleep 1000");
        let error = run(&hook, &[], Duration::from_secs(HOOK_TIMEOUT_S)).await.unwrap_err();
        assert_eq!(error.to_string(), "it was killed after 30 s");
    }

    #[test]
    fn a_program_that_others_can_change_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        assert!(check_owner(&script(directory.path(), "open", 0o775, "")).is_err());
        let closed = script(directory.path(), "closed", 0o755, "");
        assert!(check_owner(&closed).is_ok());
        fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o1777)).unwrap();
        assert!(check_owner(&closed).is_err());
    }

    #[test]
    fn hooks_are_the_executable_files_in_the_order_of_their_names() {
        let directory = tempfile::tempdir().unwrap();
        for (name, mode) in [("b", 0o700), ("a.sh", 0o755), ("b~", 0o755), ("notes", 0o644)] {
            script(directory.path(), name, mode, "");
        }
        assert_eq!(hooks_in(directory.path()), ["a.sh", "b"].map(|it| directory.path().join(it)));
    }

    #[test]
    fn each_link_on_the_way_to_a_program_is_checked() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let set_mode =
            |name, mode| fs::set_permissions(path(name), fs::Permissions::from_mode(mode)).unwrap();
        fs::create_dir(path("between")).unwrap();
        fs::write(path("program"), "").unwrap();
        for (name, mode) in [("", 0o755), ("between", 0o755), ("program", 0o755)] {
            set_mode(name, mode);
        }
        for (target, link) in
            [("../program", "between/link"), ("between/link", "hook"), ("loop", "loop")]
        {
            symlink(target, path(link)).unwrap();
        }
        check_owner(&path("hook")).unwrap();
        check_owner(&path("loop")).unwrap_err();
        for (target, link) in
            [("..", "between/up"), ("between/up/", "second"), ("second/", "first")]
        {
            symlink(target, path(link)).unwrap();
        }
        check_owner(&path("first/program")).unwrap();
        set_mode("between", 0o1777);
        check_owner(&path("between/up/program")).unwrap_err();
        set_mode("between", 0o777);
        check_owner(&path("first/program")).unwrap_err();
        assert!(check_owner(&path("hook")).unwrap_err().to_string().ends_with("/between"));
    }
}
