//! Parses the public keys of a user. The format is that of sshd(8), `AUTHORIZED_KEYS FILE FORMAT`.

use russh::keys::{Algorithm, PublicKey};
use std::path::Path;

/// Users filter log lines by this name, so it does not follow the path of the module.
const LOG_TARGET: &str = "quorate::service::auth::authorized_keys";

/// The options that concern a terminal, or functions which this server never offers.
const SUPPORTED: [&str; 13] = [
    "agent-forwarding",
    "no-agent-forwarding",
    "no-port-forwarding",
    "no-pty",
    "no-user-rc",
    "no-x11-forwarding",
    "permitlisten",
    "permitopen",
    "port-forwarding",
    "pty",
    "restrict",
    "user-rc",
    "x11-forwarding",
];

/// A key with which a user can log in.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct AuthorizedKey {
    pub(crate) public: PublicKey,
    /// False after the options `restrict` and `no-pty`.
    pub(crate) allows_terminal: bool,
    pub(crate) usage: KeyUse,
}

/// The purpose of an authorized key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KeyUse {
    Login,
    /// The key signs certificates. They must name one of `principals`, by default the user.
    Authority {
        principals: Option<Vec<String>>,
    },
}

impl AuthorizedKey {
    /// Returns whether this entry lets the owner of `key` log in without a certificate.
    pub(crate) fn admits(&self, key: &PublicKey) -> bool {
        self.usage == KeyUse::Login && self.public.key_data() == key.key_data()
    }

    /// Returns whether this is the authority of a certificate, and the certificate names a principal of `user`.
    pub(crate) fn vouches_for(&self, certificate: &russh::keys::Certificate, user: &str) -> bool {
        let KeyUse::Authority { principals } = &self.usage else { return false };
        let is_wanted =
            |name: &String| principals.as_ref().map_or(name == user, |all| all.contains(name));
        self.public.key_data() == certificate.signature_key()
            && certificate.valid_principals().iter().any(is_wanted)
    }
}

impl From<PublicKey> for AuthorizedKey {
    fn from(public: PublicKey) -> Self {
        Self { public, allows_terminal: true, usage: KeyUse::Login }
    }
}

/// The keys of a text, and the lines that were rejected.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct AuthorizedKeys {
    pub(crate) keys: Vec<AuthorizedKey>,
    pub(crate) refused: Vec<RefusedLine>,
}

/// A line whose key is not accepted.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RefusedLine {
    /// The number of the line, counted from 1.
    pub(crate) line: usize,
    pub(crate) reason: String,
}

impl AuthorizedKeys {
    /// Parses the lines of a text. A line with an option that the server cannot respect is rejected
    /// with the reason. The other lines are kept.
    pub(crate) fn parse(text: &str) -> Self {
        let mut all = Self::default();
        for (index, line) in text.lines().enumerate() {
            // Files that were joined have byte order marks in the middle.
            let line = line.trim_start_matches('\u{feff}').trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            match key(line) {
                Ok(key) => all.keys.push(key),
                Err(reason) => all.refused.push(RefusedLine { line: index + 1, reason }),
            }
        }
        all
    }

    /// Logs the rejected lines of the file at `path`.
    pub(crate) fn log_refused(&self, user: &str, path: &Path) {
        for RefusedLine { line, reason } in &self.refused {
            tracing::warn!(target: LOG_TARGET, user, path = %path.display(), line, reason, "rejected a public key");
        }
    }
}

/// Returns the key of one line, if the server can respect all options of the line.
///
/// # Errors
/// The reason, as a text for the operator.
pub(crate) fn key(line: &str) -> Result<AuthorizedKey, String> {
    let mut allows_terminal = true;
    let mut is_authority = false;
    let mut principals = None;
    let (first, rest) = split_word(line);
    let text = if is_key_type(first) {
        line
    } else {
        for option in options(first) {
            let name = option.split('=').next().unwrap_or_default().to_ascii_lowercase();
            allows_terminal =
                name == "pty" || allows_terminal && !matches!(&*name, "no-pty" | "restrict");
            if option.eq_ignore_ascii_case("cert-authority") {
                is_authority = true;
            } else if name == "principals" {
                if principals.replace(principals_of(option)?).is_some() {
                    return Err("the option `principals` is given twice".to_owned());
                }
            } else if !SUPPORTED.contains(&name.as_str()) {
                return Err(format!(
                    "the option `{name}` is not supported, so the key is not accepted"
                ));
            }
        }
        rest
    };
    if principals.is_some() && !is_authority {
        return Err("the option `principals` needs the option `cert-authority`".to_owned());
    }
    if split_word(text).0.ends_with("-cert-v01@openssh.com") {
        return Err(
            "this is a certificate: give the key that has signed it, after `cert-authority`"
                .to_owned(),
        );
    }
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let key =
        PublicKey::from_openssh(&text).map_err(|error| format!("not a public key: {error}"))?;
    if key.algorithm() == Algorithm::Dsa {
        return Err("DSA keys are not accepted".to_owned());
    }
    let usage = if is_authority { KeyUse::Authority { principals } } else { KeyUse::Login };
    Ok(AuthorizedKey { public: key, allows_terminal, usage })
}

fn principals_of(option: &str) -> Result<Vec<String>, &'static str> {
    let names = option.split_once("=\"").and_then(|(_, rest)| rest.strip_suffix('"'));
    let names = names.filter(|names| !names.split(',').any(str::is_empty));
    let names = names.ok_or("expected principals=\"NAME,NAME\"")?;
    Ok(names.split(',').map(|name| name.replace("\\\"", "\"")).collect())
}

/// Splits at the first white space outside of double quotes.
fn split_word(line: &str) -> (&str, &str) {
    let mut quoted = false;
    let mut escaped = false;
    let end = line.find(|character: char| {
        if character == '"' && !escaped {
            quoted = !quoted;
        }
        escaped = character == '\\' && !escaped;
        character.is_ascii_whitespace() && !quoted
    });
    let (word, rest) = end.and_then(|end| line.split_at_checked(end)).unwrap_or((line, ""));
    (word, rest.trim_start())
}

/// Returns the options of a list. They are separated by commas outside of double quotes.
fn options(list: &str) -> impl Iterator<Item = &str> {
    let mut quoted = false;
    let mut escaped = false;
    list.split(move |character: char| {
        if character == '"' && !escaped {
            quoted = !quoted;
        }
        escaped = character == '\\' && !escaped;
        character == ',' && !quoted
    })
}

fn is_key_type(word: &str) -> bool {
    ["ssh-", "ecdsa-sha2-", "sk-ssh-", "sk-ecdsa-"].iter().any(|prefix| word.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::AuthorizedKeys;

    const KEY: &str =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAILM+rvN+ot98qgEN796jTiQfZfG1KaT0PtFDJ/XFSqti";

    #[track_caller]
    fn check(line: &str, accepted: bool) {
        let parsed = AuthorizedKeys::parse(line);
        assert_eq!(
            (parsed.keys.len(), parsed.refused.len()),
            (accepted.into(), (!accepted).into())
        );
    }

    #[test]
    fn keys_without_options_are_accepted() {
        check(KEY, true);
        check(&format!("  {KEY}\t"), true);
        check(&format!("{KEY} fred@example.net"), true);
        check(&format!("{KEY} a comment # with a hash, \"quotes\" and spaces"), true);
    }

    #[test]
    fn options_for_functions_that_are_never_offered_are_accepted() {
        check(&format!("restrict {KEY}"), true);
        check(&format!("no-pty,no-X11-forwarding,permitopen=\"a b:1,c:2\" {KEY}"), true);
    }

    #[test]
    fn an_authority_is_accepted_with_or_without_principals() {
        check(&format!("cert-authority {KEY}"), true);
        check(&format!("cert-authority,principals=\"a,b\" {KEY}"), true);
    }

    #[test]
    fn a_key_with_an_unsupported_option_is_rejected() {
        for option in [
            "command=\"netconf\"",
            "from=\"192.0.2.0/24\"",
            "expiry-time=\"20300101\"",
            "principals=\"a\"",
            "cert-authority,principals=\"\"",
            "cert-authority,principals=\"a\",principals=\"b\"",
            "verify-required",
            "environment=\"A=\\\"b c\\\"\"",
            "no-pty,command=\"a, b\"",
            "what-is-this",
        ] {
            check(&format!("{option} {KEY}"), false);
        }
    }

    #[test]
    fn a_line_without_a_valid_key_is_rejected() {
        for line in
            ["secret", "ssh-ed25519", "ssh-ed25519 AAAA", "ssh-dss AAAAB3NzaC1kc3M=", "restrict"]
        {
            check(line, false);
        }
    }

    #[test]
    fn a_rejected_line_is_reported_and_the_others_are_kept() {
        let text = format!("# keys\n\n{KEY} one\ncommand=\"x\" {KEY} two\n{KEY} three\n");
        let parsed = AuthorizedKeys::parse(&text);
        let comments: Vec<_> =
            parsed.keys.iter().map(|key| key.public.comment().to_string()).collect();
        assert_eq!(comments, ["one", "three"]);
        assert_eq!(parsed.refused[0].line, 4);
        assert!(parsed.refused[0].reason.contains("`command`"), "{:?}", parsed.refused);
    }
}
