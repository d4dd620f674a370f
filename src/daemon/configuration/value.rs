//! Types for single values of the configuration. They check the value when it is read.

use crate::credentials::authorized_keys;
use crate::credentials::password::{PasswordHash, PasswordHashError};
use crate::runtime::network::dns::numeric_address;
use quorate_model::base::ipv6_zones::split_zone;
use quorate_model::base::limits::NODE_NAME_BYTES_MAX;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;

/// A module to implement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct ModuleChoice {
    pub(crate) name: String,
    /// `None` means the newest revision in the directories.
    pub(crate) revision: Option<String>,
}

/// One or all features of a module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct FeatureChoice {
    pub(crate) module: String,
    /// `None` means all features of the module.
    pub(crate) feature: Option<String>,
}

/// The address of a listener for clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) enum ListenChoice {
    Off,
    At(SocketAddr),
}

/// The addresses of a listener for clients: one address, a list of them, or `off`.
#[derive(Debug, Deserialize)]
#[serde(try_from = "toml::Value")]
pub(super) struct ListenList(pub(super) Vec<SocketAddr>);

/// The address where a node listens for other members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct PeerListen {
    pub(crate) address: SocketAddr,
    /// The text, if it has the name of an interface. Other machines give it another index.
    pub(crate) with_zone_name: Option<String>,
}

/// A host name or an IP address, with a port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct HostPort(String);

/// The name of a node in its cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct NodeName(String);

/// The path of the local socket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) enum UnixListen {
    Off,
    At(PathBuf),
}

/// The permissions of the local socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Mode(pub(crate) u32);

/// The setting `running-access`: how clients can change running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RunningAccessChoice {
    /// Clients can edit running directly (the capability `:writable-running`).
    ReadWrite,
    /// Clients can change running only by a commit.
    ThroughCandidate,
}

/// The level of the log output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) enum LogLevel {
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

/// The format of the log output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) enum LogFormat {
    /// Text with time, level, module, message and fields.
    Text,
    /// Text without the time, for a supervisor that adds it.
    Untimed,
    /// One JSON object per line.
    Json,
}

/// A number from `MIN` to `MAX`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "i64")]
pub(crate) struct Bounded<const MIN: u64, const MAX: u64>(u64);

/// A password hash.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct HashValue(pub(crate) PasswordHash);

/// A public key in the form of a line in a `.pub` file.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct KeyValue(pub(crate) authorized_keys::AuthorizedKey);

impl FromStr for ModuleChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, revision) = match text.split_once('@') {
            Some((name, revision)) => (name, Some(revision)),
            None => (text, None),
        };
        // A pattern has no revision.
        let is_name = is_identifier(name)
            || revision.is_none()
                && is_identifier(&name.strip_prefix('!').unwrap_or(name).replace('*', "_"));
        if !is_name || !revision.is_none_or(is_date) {
            return Err(format!(
                "`{text}` is not NAME or NAME@YYYY-MM-DD, or a pattern such as ietf-*"
            ));
        }
        Ok(Self { name: name.to_owned(), revision: revision.map(str::to_owned) })
    }
}

impl fmt::Display for ModuleChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        self.revision.as_ref().map_or(Ok(()), |revision| write!(f, "@{revision}"))
    }
}

impl FromStr for FeatureChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            Some((module, "*")) if is_identifier(&module.replace('*', "_")) => {
                Ok(Self { module: module.to_owned(), feature: None })
            }
            Some((module, feature))
                if is_identifier(&module.replace('*', "_")) && is_identifier(feature) =>
            {
                Ok(Self { module: module.to_owned(), feature: Some(feature.to_owned()) })
            }
            Some(_) | None => Err(format!("`{text}` is not MODULE:NAME or MODULE:*")),
        }
    }
}

impl fmt::Display for FeatureChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.module, self.feature.as_deref().unwrap_or("*"))
    }
}

impl FromStr for ListenChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "off" {
            return Ok(Self::Off);
        }
        own_address(text)?.map(Self::At).ok_or_else(|| {
            format!("`{text}` is not ADDRESS:PORT (192.0.2.1:830, [2001:db8::1]:830) or off")
        })
    }
}

impl fmt::Display for ListenChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Off => f.write_str("off"),
            Self::At(address) => address.fmt(f),
        }
    }
}

impl From<ListenChoice> for ListenList {
    fn from(choice: ListenChoice) -> Self {
        match choice {
            ListenChoice::Off => Self(Vec::new()),
            ListenChoice::At(address) => Self(vec![address]),
        }
    }
}

impl TryFrom<toml::Value> for ListenList {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        let items = value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice);
        let mut addresses = Vec::new();
        for item in items {
            let text =
                item.as_str().ok_or("expected \"ADDRESS:PORT\", a list of them, or \"off\"")?;
            match text.parse()? {
                ListenChoice::Off if items.len() > 1 => {
                    return Err("`off` cannot be combined with addresses".to_owned());
                }
                ListenChoice::At(address) if !addresses.contains(&address) => {
                    addresses.push(address);
                }
                ListenChoice::Off | ListenChoice::At(_) => {}
            }
        }
        Ok(Self(addresses))
    }
}

impl FromStr for PeerListen {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let address = own_address(text)?.ok_or_else(|| {
            format!("`{text}` is not ADDRESS:PORT (192.0.2.1:8830, [2001:db8::1]:8830)")
        })?;
        Ok(Self { address, with_zone_name: split_zone(text).map(|_| text.to_owned()) })
    }
}

impl fmt::Display for PeerListen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.with_zone_name {
            Some(text) => f.write_str(text),
            None => self.address.fmt(f),
        }
    }
}

fn own_address(text: &str) -> Result<Option<SocketAddr>, String> {
    numeric_address(text).map_err(|error| format!("`{text}`: {error}"))
}

impl FromStr for HostPort {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_name_char = |c: char| c.is_alphanumeric() || matches!(c, '.' | '-' | '_');
        let is_name = |host: &str| !host.is_empty() && host.chars().all(is_name_char);
        let is_port = |port: &str| port.parse().is_ok_and(|port: u16| port > 0);
        let named =
            text.rsplit_once(':').is_some_and(|(host, port)| is_name(host) && is_port(port));
        let numbered = text.parse().is_ok_and(|address: SocketAddr| address.port() > 0);
        let has_zone = split_zone(text).is_some_and(|(address, _)| address.port() > 0);
        if named || numbered || has_zone {
            return Ok(Self(text.to_owned()));
        }
        Err(format!("`{text}` is not HOST:PORT (node-1.example.net:8830, [2001:db8::1]:8830)"))
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for NodeName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if (1..=NODE_NAME_BYTES_MAX).contains(&text.len())
            && text.chars().all(|c| !c.is_control() && !c.is_whitespace())
        {
            return Ok(Self(text.to_owned()));
        }
        Err(format!("`{text}` is not a name of 1 to {NODE_NAME_BYTES_MAX} bytes without spaces"))
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<String> for UnixListen {
    fn from(text: String) -> Self {
        if text == "off" { Self::Off } else { Self::At(PathBuf::from(text)) }
    }
}

impl From<&str> for UnixListen {
    fn from(text: &str) -> Self {
        Self::from(text.to_owned())
    }
}

impl fmt::Display for UnixListen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Off => f.write_str("off"),
            Self::At(path) => path.display().fmt(f),
        }
    }
}

impl FromStr for Mode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        u32::from_str_radix(text, 8)
            .ok()
            .filter(|mode| *mode <= 0o777 && text.starts_with('0'))
            .map(Self)
            .ok_or_else(|| format!("`{text}` is not an octal mode like 0660"))
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04o}", self.0)
    }
}

impl LogLevel {
    /// Returns the name of the level in the configuration file and in log filters.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warn => "warn",
            Self::Info => "info",
            Self::Debug => "debug",
            Self::Trace => "trace",
        }
    }
}

impl FromStr for LogLevel {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        [Self::Error, Self::Warn, Self::Info, Self::Debug, Self::Trace]
            .into_iter()
            .find(|level| level.as_str() == text)
            .ok_or_else(|| format!("`{text}` is not error, warn, info, debug or trace"))
    }
}

impl fmt::Display for LogLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl LogFormat {
    fn as_str(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Untimed => "untimed",
            Self::Json => "json",
        }
    }
}

impl FromStr for LogFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        [Self::Text, Self::Untimed, Self::Json]
            .into_iter()
            .find(|format| format.as_str() == text)
            .ok_or_else(|| format!("`{text}` is not text, untimed or json"))
    }
}

impl fmt::Display for LogFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl<const MIN: u64, const MAX: u64> Bounded<MIN, MAX> {
    /// Returns the number.
    pub(crate) fn get(self) -> u64 {
        self.0
    }

    /// Returns the number as a `usize`.
    pub(crate) fn count(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }
}

impl<const MIN: u64, const MAX: u64> TryFrom<i64> for Bounded<MIN, MAX> {
    type Error = String;

    fn try_from(number: i64) -> Result<Self, String> {
        u64::try_from(number)
            .ok()
            .filter(|number| (MIN..=MAX).contains(number))
            .map(Self)
            .ok_or_else(|| format!("{number} is not from {MIN} to {MAX}"))
    }
}

impl TryFrom<String> for HashValue {
    type Error = PasswordHashError;

    fn try_from(text: String) -> Result<Self, PasswordHashError> {
        PasswordHash::parse(&text).map(Self)
    }
}

impl TryFrom<String> for KeyValue {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        authorized_keys::key(text.trim()).map(Self)
    }
}

macro_rules! text_form {
    ($($name:ident),*) => {$(
        impl From<$name> for String {
            fn from(value: $name) -> Self {
                value.to_string()
            }
        }
    )*};
}

macro_rules! from_text {
    ($($name:ident),*) => {$(
        impl TryFrom<String> for $name {
            type Error = String;

            fn try_from(text: String) -> Result<Self, String> {
                text.parse()
            }
        }
    )*};
}

text_form!(
    ModuleChoice,
    FeatureChoice,
    ListenChoice,
    PeerListen,
    HostPort,
    NodeName,
    UnixListen,
    Mode,
    LogLevel,
    LogFormat
);
from_text!(
    ModuleChoice,
    FeatureChoice,
    ListenChoice,
    PeerListen,
    HostPort,
    NodeName,
    Mode,
    LogLevel,
    LogFormat
);

/// Returns whether the text is a YANG identifier (RFC 7950, 6.2).
fn is_identifier(text: &str) -> bool {
    let is_word_byte =
        |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.');
    text.bytes().next().is_some_and(|first| first.is_ascii_alphabetic() || first == b'_')
        && text.bytes().all(is_word_byte)
}

/// Returns whether the text has the form of a revision date (RFC 7950, 7.1.9).
fn is_date(text: &str) -> bool {
    text.len() == 10
        && text.bytes().enumerate().all(|(index, byte)| match index {
            4 | 7 => byte == b'-',
            _ => byte.is_ascii_digit(),
        })
}

#[cfg(test)]
mod tests;
