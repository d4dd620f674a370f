//! Parses the public keys of a user. The format is that of sshd(8), `AUTHORIZED_KEYS FILE FORMAT`.

use russh::keys::{Algorithm, PublicKey};

/// The options that a key may have. They concern a terminal, or functions which this server never
/// offers.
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
}

impl From<PublicKey> for AuthorizedKey {
    fn from(public: PublicKey) -> Self {
        Self { public, allows_terminal: true }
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
            let line = line.trim();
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
}

/// Returns the key of one line, if the server can respect all options of the line.
///
/// # Errors
/// The reason, as a text for the operator.
pub(crate) fn key(line: &str) -> Result<AuthorizedKey, String> {
    let mut allows_terminal = true;
    let (first, rest) = split_word(line);
    let text = if is_key_type(first) {
        line
    } else {
        for option in options(first) {
            let name = option.split('=').next().unwrap_or_default().to_ascii_lowercase();
            allows_terminal =
                name == "pty" || allows_terminal && !matches!(&*name, "no-pty" | "restrict");
            if !SUPPORTED.contains(&name.as_str()) {
                return Err(format!(
                    "the option `{name}` is not supported, so the key is not accepted"
                ));
            }
        }
        rest
    };
    let key =
        PublicKey::from_openssh(text).map_err(|error| format!("not a public key: {error}"))?;
    if key.algorithm() == Algorithm::Dsa {
        return Err("DSA keys are not accepted".to_owned());
    }
    Ok(AuthorizedKey { public: key, allows_terminal })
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
    fn a_key_with_an_unsupported_option_is_rejected() {
        for option in [
            "command=\"netconf\"",
            "from=\"192.0.2.0/24\"",
            "expiry-time=\"20300101\"",
            "cert-authority",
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
