//! `quorate run`: runs the agent.

use super::{one_line, with_causes};
use crate::daemon;
use crate::daemon::configuration::value::{
    FeatureChoice, HostPort, ListenChoice, LogFormat, LogLevel, ModuleChoice, NodeName, PeerListen,
    UnixListen,
};
use crate::daemon::configuration::{Overrides, Settings};
use crate::daemon::embed::Agent;
use crate::daemon::startup::check::StartCheck;
use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{Arg, Args, Command, FromArgMatches};
use quorate_model::base::cluster::join_token::{JoinToken, TokenError};
use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

const AFTER_HELP: &str = "\
Every flag but --check can also be an environment variable, and most can be in the configuration file.
A flag has priority over the variable, the variable over the file, and the file over the default. In
a variable, separate the items of a list with commas. The sample file conf/quorate.toml explains all
settings.

When the agent is ready, it writes a line to the log and notifies the supervisor (sd_notify).
SIGTERM and SIGINT stop it: it answers the pending requests, closes all sessions, and exits with
status 0. SIGHUP stops it, too, if its standard input is a terminal. Otherwise it then reads the
users and the log level in the configuration file again.
A node that is removed from its cluster exits with status 3. A supervisor should not restart it.
If the agent cannot start, one line on standard error gives the reason, and the exit status is not
0. Typical reasons are an address in use, an unreadable key, an error in a model, or a damaged log.

Files:
  /etc/quorate/quorate.toml     the configuration file, unless --config names another one
  /var/lib/quorate              the data directory, unless --data-dir names another one
  /run/quorate/netconf.sock     the local socket, unless --unix names another one

Examples:
  Serve the interfaces model on the standard port, with the users of the configuration file:
    quorate run --config /etc/quorate/quorate.toml --module ietf-interfaces --module iana-if-type

  Run without a configuration file, for local programs only, with all features of one module:
    quorate run --data-dir ./data --ssh off --unix ./netconf.sock \\
        --yang-dir ./models --module my-device@2026-01-15 --feature 'my-device:*'

  Start a new device with an initial configuration:
    QUORATE_DATA_DIR=./data quorate run --initial-config factory.xml

  Start a second node of a cluster, with a token that was created on a member:
    quorate run --peer 192.0.2.2:8830 --join 192.0.2.1:8830 --token Q1-...";

/// The flags that select the YANG models, and the keys for stored data.
#[derive(Debug, Args)]
pub(super) struct ModelArguments {
    /// The configuration file.
    ///
    /// Without this flag, the command reads /etc/quorate/quorate.toml if it exists.
    #[arg(long, value_name = "FILE", env = "QUORATE_CONFIG", hide_env_values = true)]
    config: Option<PathBuf>,

    /// A directory with YANG modules. Can be repeated.
    #[arg(
        long,
        value_name = "DIR",
        env = "QUORATE_YANG_DIR",
        hide_env_values = true,
        value_delimiter = ','
    )]
    yang_dir: Vec<PathBuf>,

    /// A YANG module to implement, or a pattern such as 'openconfig-*'. Without a revision, the newest one
    /// is used. Can be repeated.
    #[arg(
        long,
        value_name = "NAME[@REVISION]",
        env = "QUORATE_MODULE",
        hide_env_values = true,
        value_delimiter = ','
    )]
    module: Vec<ModuleChoice>,

    /// A feature to support, or all features of a module whose if-feature holds. Can be repeated.
    #[arg(
        long,
        value_name = "MODULE:NAME|MODULE:*",
        env = "QUORATE_FEATURE",
        hide_env_values = true,
        value_delimiter = ','
    )]
    feature: Vec<FeatureChoice>,

    /// A file with the YANG library of another server, whose modules and features are implemented.
    #[arg(long, value_name = "FILE", env = "QUORATE_YANG_LIBRARY", hide_env_values = true)]
    yang_library: Option<PathBuf>,

    /// The file with the key that encrypts the data directory and its backups.
    #[arg(long, value_name = "FILE", env = "QUORATE_KEY_FILE", hide_env_values = true)]
    key_file: Option<PathBuf>,

    /// The previous encryption key. Without a key-file, the agent decrypts the data at startup.
    #[arg(long, value_name = "FILE", env = "QUORATE_PREVIOUS_KEY_FILE", hide_env_values = true)]
    previous_key_file: Option<PathBuf>,
}

impl ModelArguments {
    /// Adds the values of these flags to the other overrides.
    pub(super) fn overrides(self, others: Overrides) -> Overrides {
        Overrides {
            file: self.config,
            yang_dirs: self.yang_dir,
            modules: self.module,
            features: self.feature,
            yang_library: self.yang_library,
            key_file: self.key_file,
            previous_key_file: self.previous_key_file,
            ..others
        }
    }
}

/// Run the agent until SIGTERM or SIGINT.
#[derive(Debug, Args)]
#[command(after_long_help = AFTER_HELP)]
pub(super) struct RunArguments {
    #[command(flatten)]
    models: ModelArguments,

    /// Only check the settings, the models, the keys and the data, and change nothing.
    ///
    /// An agent may be running meanwhile. The exit status is 1 if a start would fail, or would set
    /// stored data aside. The check does not open any port.
    #[arg(long)]
    check: bool,

    /// The data directory, with the datastores and the log of changes.
    ///
    /// Only one running agent can use it. It is created if it does not exist. The default is
    /// /var/lib/quorate.
    #[arg(long, value_name = "DIR", env = "QUORATE_DATA_DIR", hide_env_values = true)]
    data_dir: Option<PathBuf>,

    /// The address and port for NETCONF over SSH, or off.
    ///
    /// The default is 0.0.0.0:830.
    #[arg(long, value_name = "ADDR:PORT", env = "QUORATE_SSH", hide_env_values = true)]
    ssh: Option<ListenChoice>,

    /// The path of the local socket, or off.
    ///
    /// The default is /run/quorate/netconf.sock.
    #[arg(long, value_name = "PATH", env = "QUORATE_UNIX", hide_env_values = true)]
    unix: Option<UnixListen>,

    /// The path of the application socket, or off.
    ///
    /// The default is applications.sock beside netconf.sock, and NAME-applications.sock beside any
    /// other local socket NAME.sock.
    #[arg(long, value_name = "PATH", env = "QUORATE_APPLICATIONS", hide_env_values = true)]
    applications: Option<UnixListen>,

    /// The name of this node in its cluster.
    ///
    /// The default is the host name.
    #[arg(long, value_name = "NAME", env = "QUORATE_NODE_NAME", hide_env_values = true)]
    node_name: Option<NodeName>,

    /// The address and port where this node listens for other members of the cluster.
    ///
    /// Every member of a cluster needs it. A node that has this setting but no data serves no
    /// clients until `quorate cluster init` founds a cluster there, or until it joins a cluster.
    #[arg(long, value_name = "ADDR:PORT", env = "QUORATE_PEER", hide_env_values = true)]
    peer: Option<PeerListen>,

    /// The address and port where other members reach this node.
    ///
    /// The default is the address of --peer. If that stands for all addresses of the machine, the
    /// default is the host name with the same port.
    #[arg(long, value_name = "HOST:PORT", env = "QUORATE_ADVERTISE", hide_env_values = true)]
    advertise: Option<HostPort>,

    /// The comma-separated addresses of the voters, for a cluster that forms automatically.
    ///
    /// Requires --secret-file. Both are the same on all nodes. Other nodes become learners.
    #[arg(
        long,
        value_name = "HOST:PORT",
        env = "QUORATE_SEEDS",
        hide_env_values = true,
        value_delimiter = ','
    )]
    #[arg(value_parser = |text: &str| text.trim().parse::<HostPort>())]
    seeds: Vec<HostPort>,

    /// The file with the secret for --seeds: 32 random characters or more.
    #[arg(long, value_name = "FILE", env = "QUORATE_SECRET_FILE", hide_env_values = true)]
    secret_file: Option<PathBuf>,

    /// The two seeds are control cards, and either can run without the other.
    ///
    /// Both need this setting, and `quorate attend` with a fence.
    #[arg(long, value_name = "BOOL", env = "QUORATE_PAIR", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true")]
    pair: Option<bool>,

    /// Join the cluster of the member that listens at this address. Every member of the cluster is
    /// suitable.
    ///
    /// Requires --token. The node replaces its configuration with that of the cluster. If it is
    /// already a member of that cluster, it simply starts as this member.
    #[arg(long, value_name = "HOST:PORT", env = "QUORATE_JOIN", hide_env_values = true)]
    join: Option<HostPort>,

    /// The token for joining. `quorate cluster token` creates one on any member.
    #[arg(
        long,
        value_name = "TOKEN",
        env = "QUORATE_TOKEN",
        hide_env_values = true,
        value_parser = TokenParser
    )]
    token: Option<JoinToken>,

    /// Allow the node to join although its data directory contains a configuration, which is
    /// replaced.
    ///
    /// The old configuration is first saved to the file discarded-REVISION.xml in the data
    /// directory.
    #[arg(long, env = "QUORATE_DISCARD_LOCAL_DATA", hide_env_values = true)]
    discard_local_data: bool,

    /// Start although the device then cannot fall back to a version before 0.1.8.
    ///
    /// This is needed only with model-switch = "manual", if such a version has last run with the
    /// data directory. The start raises the feature level of its data.
    #[arg(long, env = "QUORATE_ACCEPT_LEVEL_RAISE", hide_env_values = true)]
    accept_level_raise: bool,

    /// The initial configuration, for an empty datastore.
    ///
    /// This is an XML or JSON file, for example an export or a saved reply. If it is not valid,
    /// the agent does not start and reports the reason. The file is ignored if the datastore is not
    /// empty.
    #[arg(long, value_name = "FILE", env = "QUORATE_INITIAL_CONFIG", hide_env_values = true)]
    initial_config: Option<PathBuf>,

    /// Record all requests and messages in a new file, so that developers can reproduce a fault.
    ///
    /// The file contains the configuration and keys. The recording ends at 1 GiB, or when it has taken
    /// a quarter of the free space. If the file exists, it is kept and nothing is recorded.
    #[arg(long, value_name = "FILE", env = "QUORATE_RECORD", hide_env_values = true)]
    record: Option<PathBuf>,

    /// The log level: error, warn, info, debug or trace.
    ///
    /// The default is info.
    #[arg(long, value_name = "LEVEL", env = "QUORATE_LOG", hide_env_values = true)]
    log: Option<LogLevel>,

    /// The log format: text, untimed (text without the time) or json.
    ///
    /// The default is text.
    #[arg(long, value_name = "FORMAT", env = "QUORATE_LOG_FORMAT", hide_env_values = true)]
    log_format: Option<LogFormat>,
}

/// Parses a token. Errors do not show the token, because even a mistyped one reveals most of the
/// secret.
#[derive(Clone)]
struct TokenParser;

impl TypedValueParser for TokenParser {
    type Value = JoinToken;

    fn parse_ref(
        &self,
        command: &Command,
        _: Option<&Arg>,
        value: &OsStr,
    ) -> Result<JoinToken, clap::Error> {
        value.to_string_lossy().parse().map_err(|error: TokenError| {
            clap::Error::raw(ErrorKind::ValueValidation, format!("--token: {error}\n"))
                .with_cmd(command)
        })
    }
}

impl Agent {
    /// Creates an agent from the flags of `quorate run`, its `QUORATE_…` environment variables and
    /// the configuration file. Unlike a configuration file, the flags also let the node join a
    /// cluster. `arguments` must not begin with the name of the program.
    ///
    /// # Errors
    /// If a flag or a setting is unknown or wrong, or if the file cannot be read.
    pub fn from_arguments(arguments: impl IntoIterator<Item = OsString>) -> anyhow::Result<Self> {
        let command = RunArguments::augment_args(Command::new("run").no_binary_name(true));
        let matches = command.try_get_matches_from(arguments)?;
        let arguments = RunArguments::from_arg_matches(&matches)?;
        anyhow::ensure!(!arguments.check, "only `quorate run` has the flag --check");
        Ok(Self::new(Settings::load(arguments.overrides())?))
    }
}

fn check(settings: &Settings) -> anyhow::Result<ExitCode> {
    let StartCheck { problems, update } = daemon::startup::check::check(settings)?;
    if let Some(update) = update {
        writeln!(io::stdout(), "{update}")?;
    }

    problems.iter().for_each(super::report);
    if !problems.is_empty() {
        return Ok(ExitCode::FAILURE);
    }
    writeln!(io::stdout(), "The settings, the models and the data are valid.")?;
    Ok(ExitCode::SUCCESS)
}

impl RunArguments {
    pub(super) fn run(self) -> anyhow::Result<ExitCode> {
        let only_checks = self.check;
        let settings = Settings::load(self.overrides())?;
        if only_checks {
            return check(&settings);
        }
        let done = daemon::run_program(&settings);
        match done {
            // The log is read by a program that expects only JSON objects on standard error.
            Err(error) if settings.log.format == LogFormat::Json => {
                tracing::error!("{}", one_line(&with_causes(&error)));
                Ok(ExitCode::FAILURE)
            }
            done => done,
        }
    }

    fn overrides(self) -> Overrides {
        self.models.overrides(Overrides {
            data_dir: self.data_dir,
            initial_config: self.initial_config,
            record: self.record,
            ssh: self.ssh,
            unix: self.unix,
            applications: self.applications,
            node_name: self.node_name,
            peer: self.peer,
            advertise: self.advertise,
            seeds: self.seeds,
            secret_file: self.secret_file,
            pair: self.pair,
            join: self.join,
            token: self.token,
            discard_local_data: self.discard_local_data,
            accept_level_raise: self.accept_level_raise,
            log: self.log,
            log_format: self.log_format,
            ..Overrides::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Args, Command, FromArgMatches, JoinToken, LogFormat, LogLevel, Overrides, RunArguments,
    };
    use quorate_model::base::ids::Digest;
    use std::path::Path;

    fn parse(arguments: &str) -> Result<Overrides, String> {
        let command = RunArguments::augment_args(Command::new("run").no_binary_name(true));
        let matches = command
            .try_get_matches_from(arguments.split_whitespace())
            .map_err(|error| error.to_string())?;
        RunArguments::from_arg_matches(&matches)
            .map(RunArguments::overrides)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn flags_become_settings() {
        let flags = parse(
            "--config c.toml --data-dir d --yang-dir y --yang-dir z --module a@2020-01-01 --module \
             b --feature a:* --ssh 127.0.0.1:830 --unix off --initial-config i.xml --log debug \
             --log-format json --node-name n2 --peer 192.0.2.2:8830 --advertise n2:8830 --join \
             n1:8830 --pair --discard-local-data",
        )
        .unwrap();
        assert_eq!(flags.file.as_deref(), Some(Path::new("c.toml")));
        assert_eq!(flags.data_dir.as_deref(), Some(Path::new("d")));
        assert_eq!(flags.yang_dirs, [Path::new("y"), Path::new("z")]);
        assert_eq!(
            flags.modules.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["a@2020-01-01", "b"]
        );
        assert_eq!(flags.features.len(), 1);
        assert_eq!(flags.ssh.map(|ssh| ssh.to_string()).as_deref(), Some("127.0.0.1:830"));
        assert_eq!(flags.unix.map(|unix| unix.to_string()).as_deref(), Some("off"));
        assert_eq!(flags.initial_config.as_deref(), Some(Path::new("i.xml")));
        assert_eq!(flags.log, Some(LogLevel::Debug));
        assert_eq!(flags.log_format, Some(LogFormat::Json));
        assert_eq!(flags.node_name.map(|name| name.to_string()).as_deref(), Some("n2"));
        assert_eq!(flags.peer.map(|it| it.to_string()).as_deref(), Some("192.0.2.2:8830"));
        assert_eq!(flags.advertise.map(|it| it.to_string()).as_deref(), Some("n2:8830"));
        assert_eq!(flags.join.map(|it| it.to_string()).as_deref(), Some("n1:8830"));
        assert!(flags.discard_local_data);
        assert_eq!(flags.pair, Some(true));
    }

    #[test]
    fn lists_can_be_separated_by_commas() {
        let flags = parse("--module a,b,c@2020-01-01").unwrap();
        assert_eq!(flags.modules.len(), 3);
    }

    #[test]
    fn an_error_names_the_allowed_values() {
        for (arguments, named) in [
            ("--module a@b", "NAME@YYYY-MM-DD"),
            ("--feature a", "MODULE:NAME"),
            ("--ssh localhost:830", "ADDRESS:PORT"),
            ("--log loud", "error, warn, info, debug or trace"),
            ("--log-format xml", "text, untimed or json"),
            ("--peer n1:8830", "ADDRESS:PORT"),
            ("--join n1", "HOST:PORT"),
            ("--token Q1-abc", "copy the whole token again"),
            ("--lock", "--lock"),
            ("extra", "extra"),
        ] {
            let error = parse(arguments).map(|_| ()).unwrap_err();
            assert!(error.contains(named), "{error}");
        }
    }

    #[test]
    fn a_mistyped_token_is_not_printed() {
        let token = JoinToken { secret: [7; 16], authority: Digest([2; 32]) }.to_string();
        let (cut, _) = token.split_at(token.len() - 1);
        for text in [cut.to_owned(), token.replace("Q1-", "Q-"), token.replace("BwcH", "BwcG")] {
            let error = parse(&format!("--token {text}")).map(|_| ()).unwrap_err();
            assert!(error.contains("token") && !error.contains("Bwc"), "{error}");
        }
    }
}
