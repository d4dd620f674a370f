//! Checks each login in a process of its own, because modules of PAM can hang, crash or leak, and
//! many are not safe in threads.
//!
//! The standard input of that process is a socket. It carries one line of JSON in each direction.

use crate::libpam::{PamLibrary, PamTransaction};
use crate::settings::{GroupMembers, PamSettings};
use crate::unix_group;
use anyhow::{Context, Result, bail, ensure};
use nix::errno::Errno;
use nix::unistd::{Gid, User, getgrouplist};
use rustix::process::{Signal, set_parent_process_death_signal};
use serde::{Deserialize, Serialize};
use std::ffi::CString;
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The parameters of a `login` with a password.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct PamLogin {
    pub(crate) user: String,
    pub(crate) source: String,
    password: String,
    deadline_ms: u64,
}

/// The groups of the user, or the reason for the refusal.
type WorkerAnswer = Result<Vec<String>, String>;

/// Lets a new process check a login, and returns the groups of the user.
pub(crate) fn check_in_child(login: &PamLogin, config: &Path) -> Result<Vec<String>> {
    let (ours, theirs) = UnixStream::pair()?;
    // This path still works after an upgrade has replaced the program.
    let mut worker = Command::new("/proc/self/exe")
        .arg0("quorate-pam")
        .args(["--worker", "--config"])
        .arg(config)
        .stdin(OwnedFd::from(theirs))
        .spawn()
        .context("cannot start a process")?;

    let answer = exchange(&ours, login);
    worker.kill()?;
    let status = worker.wait()?;

    match answer {
        Ok(answer) => answer.map_err(anyhow::Error::msg),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            bail!("PAM has not answered within {} ms", login.deadline_ms)
        }
        Err(_) => bail!("PAM has ended without an answer ({status})"),
    }
}

fn exchange(stream: &UnixStream, login: &PamLogin) -> io::Result<WorkerAnswer> {
    let deadline = Some(Duration::from_millis(login.deadline_ms));
    stream.set_write_timeout(deadline)?;
    stream.set_read_timeout(deadline)?;

    send(stream, login)?;
    receive(stream)
}

/// Answers the request of `check_in_child`, in the new process.
pub(crate) fn serve(config: &Path) -> Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let stream = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);

    let login = receive(&stream)?;
    let answer: WorkerAnswer = check(&login, config).map_err(|error| format!("{error:#}"));
    Ok(send(&stream, &answer)?)
}

fn send(mut stream: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    let line = serde_json::to_string(message)? + "\n";
    stream.write_all(line.as_bytes())
}

fn receive<T: serde::de::DeserializeOwned>(stream: &UnixStream) -> io::Result<T> {
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

fn check(login: &PamLogin, config: &Path) -> Result<Vec<String>> {
    // LDAP takes an empty password for an anonymous login, which succeeds (RFC 4513, 5.1.2).
    ensure!(!login.password.is_empty(), "the password is empty");
    let password = CString::new(login.password.as_str()).ok().context("the password has a NUL")?;
    let user = CString::new(login.user.as_str())?;
    let settings = PamSettings::read(config)?;

    let library = PamLibrary::load()?;
    let mut transaction = library.start(&settings.pam_dir, &user, &password)?;
    transaction.log_in(&login.source)?;

    // Access rules that name a user would miss another spelling of the name.
    ensure!(transaction.user() == Some(user.as_c_str()), "PAM has changed the name of the user");
    let mut gids = Vec::new();
    if let Some(account) = found(User::from_name(&login.user))? {
        ensure!(account.name == login.user, "the name of the account is {}", account.name);
        gids = getgrouplist(&user, account.gid).context("cannot list the Unix groups")?;
    }

    let mut groups = Vec::new();
    for (name, members) in settings.groups {
        if is_member(&members, &login.user, &gids, &transaction)? {
            groups.push(name);
        }
    }
    // No access rule applies to a user without a group, and the default is to permit reads.
    ensure!(!groups.is_empty(), "{} gives the user no group", config.display());
    Ok(groups)
}

fn is_member(
    members: &GroupMembers,
    user: &str,
    gids: &[Gid],
    transaction: &PamTransaction<'_>,
) -> Result<bool> {
    if members.everybody
        || members.users.iter().any(|name| name == user)
        || members.variables.iter().any(|variable| transaction.has(variable))
    {
        return Ok(true);
    }

    for name in &members.unix_groups {
        let Some(group) = found(unix_group::named(name))? else { continue };
        // A group can also list users who have no account.
        if gids.contains(&group.gid) || group.mem.iter().any(|name| name == user) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the result of a lookup. Some sources of accounts report an unknown name as an error.
fn found<T>(lookup: nix::Result<Option<T>>) -> Result<Option<T>> {
    match lookup {
        Err(Errno::ENOENT | Errno::ESRCH) => Ok(None),
        other => other.context("cannot look up a Unix account or group"),
    }
}
