//! Advice for operators that several parts of the program print.

/// The advice for a node that cannot be a member of a cluster, because it does not listen for other
/// members.
pub const LISTEN_LINE: &str = "add the line `listen = \"0.0.0.0:8830\"` under [cluster] to \
                                      the configuration file of this node";

/// The advice for a node whose data directory is damaged. A backup of a single member would lack
/// entries that it has acknowledged, so the cluster could lose them.
pub const DAMAGED: &str = "If it is a member of a cluster, move the data directory away and add the node again: on another \
     member, run `quorate cluster remove NAME` and `quorate cluster token`; then start this node with \
     --join HOST:PORT --token TOKEN. If it runs alone, restore a backup of the whole directory";

/// The advice for a member without its key or certificate.
pub const MEMBER_FILE_MISSING: &str = "Restore that file, or add the node again: on another member, run `quorate cluster remove NAME` \
     and `quorate cluster token`; then start this node with --join HOST:PORT --token TOKEN \
     --discard-local-data";

/// The reason why a node that wants to join is rejected when its join token is not valid.
pub const TOKEN_REFUSED: &str =
    "the token is unknown, used or too old: make a new one with `quorate cluster token`";

/// The advice for a node whose event log cannot be read.
pub const EVENTS_UNREADABLE: &str = "Check the owner and the mode of the files events-*. If they cannot be \
     read any more, delete them: only the replay of earlier events is lost";

/// Returns the advice for a member of a lineage that the member `by`, at `address`, has ended.
pub fn superseded(by: &str, address: &str) -> String {
    let address = shell_word(address);
    format!(
        "{by} has taken over the cluster without this node, so this node serves nobody. To add it \
         again, run `quorate cluster token` on {by}, and start this node with --join {address} \
         --token TOKEN --discard-local-data. It then saves its configuration to a \
         file. See `man quorate-lost-majority`"
    )
}

/// Returns a text as one word for a POSIX shell. It is quoted only if that is necessary.
pub fn shell_word(text: &str) -> String {
    let is_plain = |it: char| it.is_alphanumeric() || "-_.,:/@+".contains(it);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', "'\\''"))
}

/// Returns a text as the last argument of a command, which must not take it for a flag.
pub fn shell_operand(text: &str) -> String {
    format!("{}{}", if text.starts_with('-') { "-- " } else { "" }, shell_word(text))
}

/// Returns a flag with its value, for a command.
pub fn shell_flag(flag: &str, value: &str) -> String {
    format!("{flag}{}{}", if value.starts_with('-') { '=' } else { ' ' }, shell_word(value))
}
