//! The names and groups of the accounts that use the local socket.
//!
//! Accounts of LDAP, RADIUS or TACACS+ are only known to the name service of the system. The
//! programs `getent` and `id` ask it. Unlike a call of the C library, they can be ended if it hangs,
//! and they also work for an agent that is linked statically.

use super::read_cache::RecentRead;
use crate::limits::{
    ACCOUNT_LOOKUP_BYTES_MAX, ACCOUNT_LOOKUP_TIMEOUT_S, ACCOUNT_LOOKUPS_MAX,
    ACCOUNT_LOOKUPS_WAITING_MAX,
};
use crate::policy::logins::LoginState;
use crate::runtime::clock;
use crate::runtime::log_output::rate_limit::LogRateLimit;
use crate::runtime::network::login::{Login, LoginCheck, LoginChecking};
use crate::runtime::tasks::spawn_blocking;
use quorate_model::base::identity::Identity;
use quorate_model::base::time::Timestamp;
use smol_str::SmolStr;
use std::fs;
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::net::UnixStream;
use tokio::net::unix::UCred;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// The files with the names of the local users and groups.
const PASSWD: &str = "/etc/passwd";
const GROUP: &str = "/etc/group";
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(ACCOUNT_LOOKUP_TIMEOUT_S);

/// Looks up the account of each local connection once.
pub(crate) struct LocalAccounts {
    waiting: Semaphore,
    running: Semaphore,
    failures: LogRateLimit,
}

impl LocalAccounts {
    pub(crate) fn new() -> Self {
        Self {
            waiting: Semaphore::new(ACCOUNT_LOOKUPS_WAITING_MAX),
            running: Semaphore::new(ACCOUNT_LOOKUPS_MAX),
            failures: LogRateLimit::default(),
        }
    }

    /// Returns the identity of the client, or logs why there is none. Such a client gets no session,
    /// because it would escape the rules that deny something to its groups.
    pub(crate) async fn identify(&self, stream: &UnixStream) -> Option<Identity> {
        let look_up = async { self.look_up(stream.peer_cred()?.into()).await };
        look_up.await.inspect_err(|error| self.log_refusal(error)).ok()
    }

    /// Logs why a local connection gets no session.
    pub(crate) fn log_refusal(&self, error: &io::Error) {
        if let Some(suppressed) = self.failures.admit(clock::now()) {
            tracing::warn!(
                %error,
                suppressed,
                "could not identify the user of a local connection, closing it"
            );
        }
    }

    /// Returns the login of a client. It ends when the files of the machine give its account another name
    /// or other groups. A recovery session never ends.
    pub(crate) async fn login(&self, stream: &UnixStream) -> Login {
        match stream.peer_cred() {
            Ok(client) => self.login_of(client.into()).await,
            Err(_) => Login::default(),
        }
    }

    /// Returns the login of a local account, for a client of any transport.
    pub(crate) async fn login_of(&self, client: LocalClient) -> Login {
        if is_admin(client.uid) {
            return Login::default();
        }
        let mut login = LocalLogin { client, first: None, files: RecentRead::default() };
        login.first = login.account().await;
        Login::new(0, login)
    }

    /// Returns the name and the groups of a client.
    pub(crate) async fn look_up(&self, client: LocalClient) -> io::Result<Identity> {
        let LocalClient { uid, gid } = client;
        // A recovery session must open even if the name service hangs.
        if is_admin(uid) {
            return Ok(identity_of(uid, gid, true));
        }
        let query = move || match query_name_service(uid, gid) {
            // Small systems do not have the programs.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Ok(identity_of(uid, gid, false))
            }
            answer => answer,
        };
        self.with_permit(async { spawn_blocking(query).await? }).await
    }

    /// Runs a look-up as soon as few enough others are running.
    async fn with_permit<T>(&self, look_up: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let Ok(_waiting) = self.waiting.try_acquire() else {
            return Err(io::Error::other("too many connections wait for the name service"));
        };
        let _permit =
            timeout(LOOKUP_TIMEOUT, self.running.acquire()).await?.map_err(io::Error::other)?;
        look_up.await
    }
}

/// The account of a process on this machine, with its primary group.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LocalClient {
    uid: u32,
    gid: u32,
}

impl From<UCred> for LocalClient {
    fn from(credentials: UCred) -> Self {
        Self { uid: credentials.uid(), gid: credentials.gid() }
    }
}

impl LocalClient {
    /// Returns an account with the primary group that the machine has for it. This can block.
    pub(crate) fn from_uid(uid: u32) -> io::Result<Self> {
        let gid_in = |passwd: String| {
            passwd.lines().find_map(|line| {
                let mut numbers = line.split(':').skip(2).map(str::parse::<u32>);
                (numbers.next()? == Ok(uid)).then(|| numbers.next()?.ok())?
            })
        };
        let from_name_service =
            || gid_in(output_of("getent", &["passwd", &uid.to_string()], LOOKUP_TIMEOUT).ok()?);
        match gid_in(text_of(PASSWD)).or_else(from_name_service) {
            Some(gid) => Ok(Self { uid, gid }),
            None if is_admin(uid) => Ok(Self { uid, gid: rustix::process::getegid().as_raw() }),
            None => Err(io::Error::other(format!("the account {uid} does not exist"))),
        }
    }

    /// Returns whether the modes of a socket and of its directories let the account connect. This can block.
    pub(crate) fn may_open(self, identity: &Identity, socket: &Path) -> io::Result<bool> {
        const WRITE: u32 = 2;
        const SEARCH: u32 = 1;
        if self.uid == 0 {
            return Ok(true);
        }

        let others = identity.groups.iter().filter_map(|name| group_id(name).ok());
        let groups: Vec<u32> = others.chain([self.gid]).collect();
        for (depth, path) in socket.canonicalize()?.ancestors().enumerate() {
            let file = fs::metadata(path)?;
            let shift = match (file.uid() == self.uid, groups.contains(&file.gid())) {
                (true, _) => 6,
                (false, true) => 3,
                (false, false) => 0,
            };
            if (file.mode() >> shift) & (if depth == 0 { WRITE } else { SEARCH }) == 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// The login of an account of the machine.
struct LocalLogin {
    client: LocalClient,
    /// The account at the login.
    first: Option<Identity>,
    files: RecentRead<Identity>,
}

impl LocalLogin {
    /// Returns the account as the files have it, or `None` if they cannot be read.
    async fn account(&self) -> Option<Identity> {
        let client = self.client;
        let read = move || {
            let user = name_in(&read_accounts(PASSWD).ok()?, client.uid).unwrap_or_default();
            let groups = groups_in(&read_accounts(GROUP).ok()?, &user, client.gid);
            Some(Identity { groups, ..Identity::for_user(user) })
        };
        self.files.get(Timestamp(0), read).await
    }
}

impl LoginCheck for LocalLogin {
    fn state<'a>(&'a self, _: Option<&'a str>) -> LoginChecking<'a> {
        Box::pin(async move {
            match (self.account().await, &self.first) {
                (Some(present), Some(first)) if present != *first => LoginState::Ended,
                _ => LoginState::Valid,
            }
        })
    }
}

/// Returns whether a user is an administrator: root, or the account that the agent runs as. Both
/// can access the data of the agent in any case.
fn is_admin(uid: u32) -> bool {
    uid == 0 || uid == rustix::process::geteuid().as_raw()
}

/// Returns the number of a group that is given by its name or by its number.
pub(crate) fn group_id(group: &str) -> io::Result<u32> {
    let number_in = |text: String| {
        let line = text.lines().find(|line| line.split(':').next() == Some(group))?;
        line.split(':').nth(2)?.parse().ok()
    };
    let from_name_service =
        || number_in(output_of("getent", &["group", "--", group], LOOKUP_TIMEOUT).ok()?);
    let found = group.parse().ok().or_else(|| number_in(text_of(GROUP))).or_else(from_name_service);
    found.ok_or_else(|| io::Error::other("there is no such group"))
}

fn query_name_service(uid: u32, gid: u32) -> io::Result<Identity> {
    let name = name_in(&output_of("getent", &["passwd", &uid.to_string()], LOOKUP_TIMEOUT)?, uid);
    // Ask for numbers, because the names of groups can contain spaces.
    let numbers = name.as_ref().map(|name| output_of("id", &["-G", "--", name], LOOKUP_TIMEOUT));
    let query = format!("group {gid} {}", numbers.transpose()?.unwrap_or_default());
    let lines = output_of("getent", &Vec::from_iter(query.split_whitespace()), LOOKUP_TIMEOUT)?;
    let mut groups: Vec<SmolStr> =
        lines.lines().filter_map(|line| Some(line.split_once(':')?.0.into())).collect();
    groups.sort();
    groups.dedup();
    Ok(Identity { groups, ..Identity::for_user(name.unwrap_or_else(|| uid.to_string())) })
}

/// Runs a program and returns its output. Kills it if it is silent for `read_timeout`.
fn output_of(program: &str, arguments: &[&str], read_timeout: Duration) -> io::Result<String> {
    // Under qemu-user, `spawn` does not report that a program is missing.
    if let Some(path) = std::env::var_os("PATH")
        && !std::env::split_paths(&path).any(|directory| directory.join(program).exists())
    {
        return Err(io::ErrorKind::NotFound.into());
    }

    // Unlike a pipe, a socket can have a timeout.
    let (reader, writer) = std::os::unix::net::UnixStream::pair()?;
    reader.set_read_timeout(Some(read_timeout))?;
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(OwnedFd::from(writer))
        .stderr(Stdio::null())
        .spawn()?;
    let (mut reader, mut output) = (reader.take(ACCOUNT_LOOKUP_BYTES_MAX), Vec::new());
    if reader.read_to_end(&mut output).is_err() || reader.limit() == 0 {
        child.kill()?;
        child.wait()?;
        return Err(io::Error::other(format!("the answer of `{program}` is late or too long")));
    }
    let status = child.wait()?;
    // With the status 2, `getent` reports that a number has no name.
    if !matches!(status.code(), Some(0 | 2)) {
        return Err(io::Error::other(format!("`{program}` ended with {status}")));
    }
    Ok(String::from_utf8_lossy(&output).into_owned())
}

/// Returns the identity of a user from the local files. A user without a name has its number
/// instead. Groups without a name are left out.
pub(crate) fn identity_of(uid: u32, gid: u32, recovery: bool) -> Identity {
    let user = name_in(&text_of(PASSWD), uid).unwrap_or_else(|| uid.to_string());
    let groups = groups_in(&text_of(GROUP), &user, gid);
    Identity { user: user.into(), groups, recovery }
}

/// Reads a file of users or groups. One full name in Latin-1 must not hide all accounts.
fn read_accounts(file: &str) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(file)?).into_owned())
}

fn text_of(file: &str) -> String {
    match read_accounts(file) {
        Ok(text) => text,
        // A container has no such file, and each health check would add a warning to its log.
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(error) => {
            tracing::warn!(
                file,
                %error,
                "could not read this file, so the names of local users or their groups are missing"
            );
            String::new()
        }
    }
}

/// Returns the first name of `uid` in a text in the format of passwd(5).
fn name_in(passwd: &str, uid: u32) -> Option<String> {
    passwd.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next().filter(|name| !name.is_empty())?;
        let number = fields.nth(1)?;
        (number.parse() == Ok(uid)).then(|| name.to_owned())
    })
}

/// Returns the groups of a user in a text in the format of group(5), with the primary group `gid`.
fn groups_in(group: &str, user: &str, gid: u32) -> Vec<SmolStr> {
    let is_member = |line: &&str| {
        let mut fields = line.split(':').skip(2);
        let number = fields.next().and_then(|number| number.parse().ok());
        number == Some(gid) || fields.next().is_some_and(|all| all.split(',').any(|it| it == user))
    };
    let names = group.lines().filter(is_member).filter_map(|line| line.split(':').next());
    names.filter(|name| !name.is_empty()).map(SmolStr::from).collect()
}

#[cfg(test)]
mod tests {
    use super::{
        ACCOUNT_LOOKUPS_MAX, ACCOUNT_LOOKUPS_WAITING_MAX, Duration, LOOKUP_TIMEOUT, LocalAccounts,
        groups_in, identity_of, is_admin, name_in, output_of, query_name_service,
    };
    use std::sync::Arc;
    use tokio::time::{Instant, sleep};

    #[tokio::test(start_paused = true)]
    async fn lookups_and_waiting_clients_are_limited_if_the_name_service_is_slow() {
        let (accounts, start) = (Arc::new(LocalAccounts::new()), Instant::now());
        let mut clients = tokio::task::JoinSet::new();
        for _ in 0..=ACCOUNT_LOOKUPS_WAITING_MAX {
            let accounts = Arc::clone(&accounts);
            let slow = async {
                sleep(2 * LOOKUP_TIMEOUT).await;
                Ok(())
            };
            clients
                .spawn(async move { (accounts.with_permit(slow).await.is_ok(), start.elapsed()) });
        }
        let mut expected = vec![(false, Duration::ZERO)];
        expected
            .extend([(false, LOOKUP_TIMEOUT); ACCOUNT_LOOKUPS_WAITING_MAX - ACCOUNT_LOOKUPS_MAX]);
        expected.extend([(true, 2 * LOOKUP_TIMEOUT); ACCOUNT_LOOKUPS_MAX]);
        assert_eq!(clients.join_all().await, expected);
    }

    #[test]
    fn a_full_name_in_latin_1_hides_no_account() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, b"guest:x:7:7:G\xe4ste:/:/bin/sh\n").unwrap();

        let text = super::text_of(file.path().to_str().unwrap());
        assert_eq!(super::name_in(&text, 7).as_deref(), Some("guest"));
    }

    #[test]
    fn the_name_service_knows_names_and_groups() {
        let root = query_name_service(0, 4_000_000_000).unwrap();
        assert!(root.user == "root" && root.groups.contains(&"root".into()), "{root:?}");
        let unknown = query_name_service(4_000_000_000, 4_000_000_000).unwrap();
        assert_eq!((&*unknown.user, unknown.groups.len()), ("4000000000", 0));
    }

    #[test]
    fn late_endless_and_failed_answers_are_errors() {
        assert!(output_of("sleep", &["600"], Duration::from_millis(10)).is_err());
        assert!(output_of("yes", &[], LOOKUP_TIMEOUT).is_err());
        assert!(output_of("false", &[], LOOKUP_TIMEOUT).is_err());

        let missing = output_of("no-such-program", &[], LOOKUP_TIMEOUT).unwrap_err();
        assert_eq!(missing.kind(), std::io::ErrorKind::NotFound);
    }

    #[test]
    fn root_and_the_agents_own_account_are_administrators() {
        assert!(is_admin(0) && is_admin(rustix::process::geteuid().as_raw()));
        assert!(!is_admin(4_000_000_000));
    }

    #[test]
    fn user_names_come_from_the_file() {
        let passwd = "# comment\nroot:x:0:0:root:/root:/bin/sh\n\nbad\n:x:7:7::/:\nfred:x:1000:1000::/home:/bin/sh\nalso:x:1000:1:::\n";
        for (uid, name) in [(0, Some("root")), (1000, Some("fred")), (7, None), (1, None)] {
            assert_eq!(name_in(passwd, uid).as_deref(), name, "{uid}");
        }
        let unknown = identity_of(4_000_000_000, 4_000_000_000, false);
        assert_eq!((&*unknown.user, unknown.groups.len()), ("4000000000", 0));
    }

    #[test]
    fn groups_are_the_primary_one_and_those_that_list_the_user() {
        let group = "root:x:0:\nbad\n:x:7:fred\nadm:x:4:ann,fred\nops:x:5:fredo\nfred:x:1000:\n";
        assert_eq!(groups_in(group, "fred", 1000), ["adm", "fred"]);
        assert_eq!(groups_in(group, "root", 0), ["root"]);
        assert!(groups_in(group, "joe", 8).is_empty());
    }
}
