//! Tests that the sample file matches the code, and tests the error messages.

use super::file::{self, ConfigurationFile};
use super::value::{
    HashValue, KeyValue, LogFormat, LogLevel, Mode, RunningAccessChoice, UnixListen,
};
use super::{ClusterSettings, Join, LocalData, Overrides, Settings, SettingsError};
use crate::service::MinorityReads;
use crate::service::auth::hashing;
use quorate_model::base::cluster::join_token::JoinToken;
use quorate_model::base::ids::Digest;
use quorate_model::state::read::Consistency;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

const SAMPLE: &str = include_str!("../../../conf/quorate.toml");
const KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILM+rvN+ot98qgEN796jTiQfZfG1KaT0PtFDJ/XFSqti";

const KEYS: &str = "
    audit.syslog audit.facility audit.authorities audit.certificate audit.key audit.trusted-proxies
    audit.trace-users
    logins.password-length-min logins.lockout-failures logins.lockout-s logins.openconfig-users
    ssh.banner ssh.revoked-keys memory-mib
    data-dir yang-dirs modules features initial-config data-converter data-converter-timeout-s
    call-home.addresses unix.path unix.mode tcp.listen users.name users.password-hash users.authorized-keys
    users.authorized-keys-file users.admin users.groups datastores.running-access
    datastores.candidate datastores.candidate-scope storage.snapshot-log-mib storage.log-segment-kib
    storage.key-file storage.previous-key-file
    storage.reserve-mib monitor.listen log.level log.format netconf-server call-home.tls-addresses
    call-home.transports dialect yang-push logins.users.list logins.users.name logins.users.password
    logins.users.key logins.users.enabled
    secret-paths datastores.startup datastores.url-dir tls.listen tls.certificate tls.key tls.client-authorities
    tls.revocation-lists tls.cert-to-name.fingerprint tls.cert-to-name.map-type
    tls.cert-to-name.name tls.require-revocation-list http.require-revocation-list
    ssh.device ssh.kex-algorithms ssh.host-key-algorithms ssh.ciphers ssh.macs call-home.device
    tls.device tls.tls-version-min http.device http.tls-version-min monitor.device
    model-switch http.listen http.certificate http.key http.client-authorities http.revocation-lists";

/// Returns the keys of a file that contains every setting. A new setting does not compile until it
/// is added here.
fn all_keys() -> BTreeSet<String> {
    let ConfigurationFile {
        data_dir: _,
        yang_dirs: _,
        modules: _,
        features: _,
        yang_library: _,
        secret_paths: _,
        mounts: _,
        streams: _,
        commands: _,
        product: _,
        initial_config: _,
        data_converter: _,
        data_converter_timeout_s: _,
        model_switch: _,
        memory_mib: _,
        ssh,
        tls: _,
        http: _,
        netconf_server: _,
        dialect: _,
        yang_push: _,
        audit: _,
        call_home: file::CallHomeTable { addresses: _, tls_addresses: _, transports: _, device: _ },
        unix: file::UnixTable { path: _, mode: _ },
        tcp: file::TcpTable { listen: _ },
        applications,
        users: _,
        logins: _,
        datastores:
            file::DatastoresTable {
                running_access: _,
                candidate: _,
                candidate_scope: _,
                startup: _,
                url_dir: _,
            },
        sessions,
        cluster,
        storage:
            file::StorageTable {
                snapshot_log_mib: _,
                log_segment_kib: _,
                reserve_mib: _,
                key_file: _,
                previous_key_file: _,
            },
        monitor: file::MonitorTable { listen: _, device: _ },
        log: file::LogTable { level: _, format: _ },
    } = ConfigurationFile::default();
    let file::UserTable {
        name: _,
        password_hash: _,
        authorized_keys: _,
        authorized_keys_file: _,
        admin: _,
        groups: _,
    } = user();
    KEYS.split_whitespace()
        .chain(["yang-library", "streams.name", "streams.description", "streams.notifications"])
        .chain(["commands.words", "commands.help", "commands.run"])
        .chain(["product.name", "product.version", "product.logo", "product.host-name-path"])
        .chain(["mounts.module", "mounts.label", "mounts.modules", "mounts.parent-references"])
        .chain(ssh_keys(&ssh))
        .chain(application_keys(&applications))
        .chain(session_keys(&sessions))
        .chain(cluster_keys(&cluster))
        .map(str::to_owned)
        .collect()
}

#[test]
fn each_setting_has_one_class() {
    let classified = Vec::from_iter(super::classes::classes().into_values().flatten());
    for key in all_keys() {
        let covers = |name: &&String| key == **name || key.starts_with(&format!("{name}."));
        assert_eq!(classified.iter().filter(covers).count(), 1, "{key} in classes.toml");
    }
}

fn ssh_keys(ssh: &file::SshTable) -> [&'static str; 5] {
    let file::SshTable {
        listen: _,
        host_keys: _,
        device: _,
        kex_algorithms: _,
        host_key_algorithms: _,
        ciphers: _,
        macs: _,
        banner: _,
        revoked_keys: _,
        auth_attempts_max: _,
        auth_timeout_s: _,
        unauthenticated_max: _,
    } = ssh;
    [
        "ssh.listen",
        "ssh.host-keys",
        "ssh.auth-attempts-max",
        "ssh.auth-timeout-s",
        "ssh.unauthenticated-max",
    ]
}

fn session_keys(sessions: &file::SessionsTable) -> [&'static str; 5] {
    let file::SessionsTable {
        max: _,
        received_mib: _,
        hello_timeout_s: _,
        idle_timeout_s: _,
        filter_budget_ms: _,
    } = sessions;
    [
        "sessions.max",
        "sessions.received-mib",
        "sessions.hello-timeout-s",
        "sessions.idle-timeout-s",
        "sessions.filter-budget-ms",
    ]
}

fn application_keys(applications: &file::ApplicationsTable) -> [&'static str; 9] {
    let file::ApplicationsTable {
        path: _,
        group: _,
        accounts: _,
        first_configuration: _,
        logins: _,
        retired: _,
        required: _,
    } = applications;
    [
        "applications.path",
        "applications.group",
        "applications.accounts",
        "applications.first-configuration",
        "applications.logins",
        "applications.retired",
        "applications.required.name",
        "applications.required.paths",
        "applications.required.user",
    ]
}

fn cluster_keys(cluster: &file::ClusterTable) -> [&'static str; 18] {
    let file::ClusterTable {
        node_name: _,
        site: _,
        listen: _,
        advertise: _,
        contacts: _,
        seeds: _,
        secret_file: _,
        cluster_name: _,
        pair: _,
        learner_timeout_s: _,
        leads: _,
        leader_preference: _,
        attended: _,
        reads: _,
        minority_reads: _,
        read_wait_ms: _,
        round_trip_ms: _,
        session_lease_s: _,
    } = cluster;
    [
        "cluster.node-name",
        "cluster.site",
        "cluster.listen",
        "cluster.advertise",
        "cluster.contacts",
        "cluster.seeds",
        "cluster.secret-file",
        "cluster.cluster-name",
        "cluster.pair",
        "cluster.learner-timeout-s",
        "cluster.leads",
        "cluster.leader-preference",
        "cluster.attended",
        "cluster.reads",
        "cluster.minority-reads",
        "cluster.read-wait-ms",
        "cluster.round-trip-ms",
        "cluster.session-lease-s",
    ]
}

fn user() -> file::UserTable {
    file::UserTable {
        name: "admin".to_owned(),
        password_hash: Some(HashValue(hashing::new_hash("secret").unwrap())),
        authorized_keys: vec![KeyValue::try_from(KEY.to_owned()).unwrap()],
        authorized_keys_file: None,
        admin: Some(true),
        groups: Vec::new(),
    }
}

/// Returns the sample file with all commented settings enabled.
fn sample_with_all() -> String {
    let lines = SAMPLE.lines().map(|line| match line.strip_prefix('#') {
        Some(setting)
            if setting.starts_with(|first: char| first.is_ascii_lowercase() || first == '[') =>
        {
            setting
        }
        Some(_) | None => line,
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn keys(table: &Table, prefix: &str, into: &mut BTreeSet<String>) {
    for (key, value) in table {
        let items = value.as_array().filter(|items| items.first().is_some_and(Value::is_table));
        if let Some(inner) = value.as_table() {
            keys(inner, &format!("{prefix}{key}."), into);
        } else if let Some(items) = items {
            for item in items {
                keys(item.as_table().unwrap(), &format!("{prefix}{key}."), into);
            }
        } else {
            into.insert(format!("{prefix}{key}"));
        }
    }
}

fn load(text: &str, flags: Overrides) -> Result<Settings, String> {
    let file = file::parse(Path::new("/etc/q/q.toml"), text)?;
    Settings::merge(flags, file)
}

#[test]
fn the_sample_contains_exactly_the_existing_settings() {
    let mut found = BTreeSet::new();
    keys(&sample_with_all().parse::<Table>().unwrap(), "", &mut found);
    assert_eq!(found, all_keys());
}

#[test]
fn the_sample_shows_the_defaults() {
    let defaults = load("", Overrides::default()).unwrap();
    assert_eq!(load(SAMPLE, Overrides::default()).unwrap(), defaults);
    let all = load(&sample_with_all(), Overrides::default()).unwrap();
    let own = super::SshTransportSettings { has_own_keys: true, ..defaults.ssh };
    assert_eq!(all.ssh, own, "the commented host key is the default");
    let [user] = &*all.users else { panic!("{:?}", all.users) };
    assert!(!user.admin, "the commented admin is the default");
}

#[test]
fn every_setting_is_read_from_the_file() {
    let text = format!(
        "data-dir = 'd'\nyang-dirs = ['y', '/z']\nmodules = ['a', 'b@2020-01-01']\nfeatures = \
         ['a:*']\ninitial-config = 'i.xml'\ndata-converter = 'c'\ndata-converter-timeout-s = \
         9\n[ssh]\nlisten = 'off'\nhost-keys = ['k', '/l']\nauth-attempts-max = 3\nauth-timeout-s \
         = 5\nunauthenticated-max = 7\n[unix]\npath = 's'\nmode = '0600'\n[[users]]\nname = \
         'u'\nauthorized-keys = ['{KEY}']\nauthorized-keys-file = 'f'\nadmin = \
         true\n[datastores]\nrunning-access = 'through-candidate'\ncandidate = \
         true\n[sessions]\nmax = 1\nreceived-mib = 4\nhello-timeout-s = 2\nidle-timeout-s = \
         3\nfilter-budget-ms = 4\n[storage]\nsnapshot-log-mib = 5\nlog-segment-kib = \
         64\nreserve-mib = 7\n[cluster]\nnode-name = 'n1'\nlisten = '[::1]:1'\nadvertise = \
         'n1.example:2'\ncontacts = ['n2.example:3']\nreads = 'linearizable'\nminority-reads = 'allow'\nread-wait-ms = \
         7\nleads = false\nleader-preference = 3\nattended = true\nround-trip-ms = 100\nsession-lease-s = 8\n[log]\nlevel = 'debug'\nformat = 'untimed'\n"
    );
    let all = load(&text, Overrides::default()).unwrap();
    assert_eq!(all.data_dir, Path::new("/etc/q/d"));
    assert_eq!(all.yang_dirs, [PathBuf::from("/etc/q/y"), PathBuf::from("/z")]);
    assert_eq!(all.modules, ["a".parse().unwrap(), "b@2020-01-01".parse().unwrap()]);
    assert_eq!(all.features, ["a:*".parse().unwrap()]);
    assert_eq!(all.initial_config, [Path::new("/etc/q/i.xml")]);
    assert_eq!(all.data_converter.as_deref(), Some(Path::new("/etc/q/c")));
    assert_eq!(all.data_converter_timeout_s, 9);
    assert_eq!((all.ssh.listen, all.ssh.auth_attempts_max), (Vec::new(), 3));
    assert_eq!((all.ssh.auth_timeout_s, all.ssh.unauthenticated_max), (5, 7));
    assert_eq!(all.ssh.host_keys, [Path::new("/etc/q/k"), Path::new("/l")]);
    assert_eq!((all.unix.path, all.unix.mode), (UnixListen::from("/etc/q/s"), Mode(0o600)));
    let [user] = &*all.users else { panic!("{:?}", all.users) };
    assert_eq!((user.authorized_keys.len(), user.admin), (1, true));
    assert_eq!(user.authorized_keys_file.as_deref(), Some(Path::new("/etc/q/f")));
    assert_eq!(all.datastores.running_access, RunningAccessChoice::ThroughCandidate);
    assert_eq!((all.sessions.max, all.sessions.hello_timeout_s), (1, 2));
    assert_eq!((all.sessions.idle_timeout_s, all.sessions.filter_budget_ms), (3, 4));
    assert_eq!(all.sessions.received_bytes, 4 << 20);
    assert_eq!(all.storage.snapshot_log_bytes, Some(5 << 20));
    assert_eq!(all.storage.log_segment_bytes, Some(64 << 10));
    assert_eq!(all.storage.reserve_bytes, Some(7 << 20));
    let expected = ClusterSettings {
        listen_with_zone_name: None,
        site: None,
        host_name: None,
        seeds: None,
        node_name: Some("n1".to_owned()),
        listen: Some("[::1]:1".parse().unwrap()),
        advertise: Some("n1.example:2".to_owned()),
        contacts: vec!["n2.example:3".to_owned()],
        leads: false,
        preference: 3,
        is_attended: true,
        reads: Consistency::Linearizable,
        minority_reads: MinorityReads::Allow,
        doubts_stored_users: false,
        read_wait_ms: 7,
        round_trip_ms: 100,
        session_lease_s: 8,
        join: None,
    };
    assert_eq!(all.cluster, expected);
    assert_eq!((all.log.level, all.log.format), (LogLevel::Debug, LogFormat::Untimed));
}

#[test]
fn a_flag_has_priority_over_the_file() {
    let text = "data-dir = 'd'\nmodules = ['a', 'b']\nfeatures = ['a:x']\n[ssh]\nlisten = 'off'\n\
                [unix]\npath = 'off'\n[log]\nlevel = 'debug'\nformat = 'untimed'\n";
    let flags = Overrides {
        data_dir: Some("relative".into()),
        modules: vec!["c".parse().unwrap()],
        ssh: Some("127.0.0.1:1".parse().unwrap()),
        unix: Some("sock".into()),
        log: Some(LogLevel::Error),
        log_format: Some(LogFormat::Json),
        ..Overrides::default()
    };
    let merged = load(text, flags).unwrap();
    assert_eq!(
        merged.data_dir,
        Path::new("relative"),
        "paths in flags start at the working directory"
    );
    assert_eq!(merged.ssh.host_keys, [Path::new("relative/ssh_host_key")]);
    assert_eq!(merged.modules, ["c".parse().unwrap()]);
    assert_eq!(merged.features, ["a:x".parse().unwrap()]);
    assert_eq!(merged.ssh.listen, ["127.0.0.1:1".parse().unwrap()]);
    assert_eq!(merged.unix.path, UnixListen::from("sock"));
    assert_eq!((merged.log.level, merged.log.format), (LogLevel::Error, LogFormat::Json));
}

#[test]
fn a_token_requires_the_address_of_a_member() {
    let token = JoinToken { secret: [1; 16], authority: Digest([2; 32]) };
    let flags = Overrides { token: Some(token), discard_local_data: true, ..Overrides::default() };
    let error = load("", flags.clone()).unwrap_err();
    assert_eq!(error, "--token and --discard-local-data need --join");
    let join = Some("n1:8830".parse().unwrap());
    let join = load("", Overrides { join, ..flags }).unwrap().cluster.join.unwrap();
    let member = "n1:8830".to_owned();
    assert_eq!(join, Join { member, token: Some(token), local_data: LocalData::Discard });
}

#[test]
fn the_advertised_address_is_the_listen_address_or_the_host_name() {
    let name = crate::runtime::host::name();
    for (text, listen, advertised) in [
        ("", "0.0.0.0:8830", format!("{name}:8830")),
        ("", "[::]:7", format!("{name}:7")),
        ("", "192.0.2.1:7", "192.0.2.1:7".to_owned()),
        ("[cluster]\nadvertise = 'x:9'", "192.0.2.1:7", "x:9".to_owned()),
    ] {
        let cluster = load(text, Overrides::default()).unwrap().cluster;
        assert_eq!(cluster.advertise_or_default(listen.parse().unwrap()), advertised);
    }
}

#[track_caller]
fn check_refused(text: &str, expected: &str) {
    let error = load(text, Overrides::default()).map(|_| ()).unwrap_err();
    assert_eq!(error, expected);
}

#[test]
fn errors_are_reported_in_one_line() {
    check_refused(
        "data-dri = 'x'",
        "/etc/q/q.toml:1: data-dri: unknown field `data-dri`, expected one of `data-dir`, \
         `yang-dirs`, `modules`, `features`, `yang-library`, `secret-paths`, `mounts`, `streams`, `commands`, `initial-config`, `data-converter`, \
         `data-converter-timeout-s`, `model-switch`, `memory-mib`, `netconf-server`, `dialect`, `yang-push`, `ssh`, `tls`, \
         `http`, `call-home`, `unix`, `tcp`, `applications`, `users`, `logins`, `datastores`, `sessions`, `cluster`, \
         `storage`, `monitor`, `log`, `audit`, `product`",
    );
    check_refused(
        "[ssh]\n\nlisten = 'localhost'\n",
        "/etc/q/q.toml:3: ssh.listen: `localhost` is not ADDRESS:PORT (192.0.2.1:830, \
         [2001:db8::1]:830) or off",
    );
    check_refused(
        "[sessions]\nmax = 1\nhello-timeout-s = 0",
        "/etc/q/q.toml:3: sessions.hello-timeout-s: 0 is not from 1 to 86400",
    );
    check_refused(
        "[log]\nlevel = 3\n",
        "/etc/q/q.toml:2: log.level: invalid type: integer `3`, expected a string",
    );
    check_refused(
        "modules = [\n  'a',\n  'b c',\n]\n",
        "/etc/q/q.toml:1: modules: `b c` is not NAME or NAME@YYYY-MM-DD, or a pattern such as ietf-*",
    );
    check_refused(
        "[[users]]\npassword-hash = 'secret'",
        "/etc/q/q.toml:2: users.password-hash: a password hash begins with `$6$` (SHA-512 crypt): \
         `quorate hash-password` creates one",
    );
    check_refused(
        "[datastores]\nrunning-access = 'read-only'",
        "/etc/q/q.toml:2: datastores.running-access: unknown variant `read-only`, expected \
         `read-write` or `through-candidate`",
    );
    check_refused(
        "[datastores]\nrunning-access = 'through-candidate'\ncandidate = false",
        "datastores: running-access \"through-candidate\" requires candidate = true, otherwise no \
         client could change running",
    );
    check_refused(
        "[ssh]\nhost-keys = []",
        "ssh: host-keys is empty; remove the setting to use the default key",
    );
    check_refused(
        "[[users]]\nname = 'a'\n",
        "users: `a` needs password-hash, authorized-keys or authorized-keys-file",
    );
    let twice = format!("[[users]]\nname = 'a'\nauthorized-keys = ['{KEY}']\n").repeat(2);
    check_refused(&twice, "users: `a` is defined twice");
    check_refused(
        "[[users]]\nname = ''\n",
        "users: a name must not be empty or contain control characters",
    );
}

#[test]
fn toml_syntax_errors_are_reported_in_one_line() {
    for text in ["[", "a = ", "= 1", "a = 'x\n", "\u{0}", "a = 1\na = 2", "[ssh]\n[ssh]\n"] {
        let error = load(text, Overrides::default()).map(|_| ()).unwrap_err();
        assert!(error.starts_with("/etc/q/q.toml:") && !error.contains('\n'), "{error:?}");
    }
}

#[test]
fn a_given_file_must_exist() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("q.toml");
    let flags = Overrides { file: Some(path.clone()), ..Overrides::default() };
    let error = Settings::load(flags.clone()).unwrap_err();
    assert!(matches!(error, SettingsError::Unreadable { .. }), "{error}");
    std::fs::write(&path, "data-dir = 'here'").unwrap();
    assert_eq!(Settings::load(flags).unwrap().data_dir, directory.path().join("here"));
}

const PAIR: &str = "[cluster]\npair = true\nsecret-file = 's'\nseeds = ['a:1', 'b:1']\n";

#[test]
fn a_pair_is_attended_and_serves_stale_reads_unless_that_is_denied() {
    for (more, pair, is_attended, reads) in [
        ("attended = false", None, true, MinorityReads::Allow),
        ("minority-reads = 'deny'", None, true, MinorityReads::Deny),
        ("", Some(false), false, MinorityReads::Deny),
    ] {
        let flags = Overrides { pair, ..Overrides::default() };
        let cluster = load(&format!("{PAIR}{more}"), flags).unwrap().cluster;
        assert_eq!((cluster.is_attended, cluster.minority_reads), (is_attended, reads));
    }
}

#[test]
fn a_pair_that_could_not_fail_over_is_refused() {
    for (text, expected) in [
        ("[cluster]\npair = true".to_owned(), "exactly two"),
        (PAIR.replace("'b:1'", "'b:1', 'c:1'"), "exactly two"),
        (format!("{PAIR}leads = false"), "able to lead"),
        (format!("{PAIR}node-name = '-a'"), "must not begin"),
        (format!("{PAIR}[unix]\npath = 'off'"), "local socket"),
    ] {
        let error = load(&text, Overrides::default()).unwrap_err();
        assert!(error.starts_with("cluster.pair: ") && error.contains(expected), "{error}");
    }
}
