//! The query parameters that say how an edit is committed. They are our extension of RESTCONF.

use crate::limits::HTTP_COMMENT_BYTES_MAX;
use crate::restconf::error::HttpError;
use crate::restconf::query::Query;
use quorate_model::request::operations::{Commit, Confirmed, Transaction, TransactionKind};
use std::num::NonZero;

/// The options for the commit of an edit.
pub struct CommitOptions {
    /// The revision on which the client has based the edit.
    pub base: Option<u64>,
    /// The commit, if a plain one is not enough.
    pub transaction: Option<Transaction>,
    /// The id that confirms the commit.
    pub persist: Option<String>,
}

impl CommitOptions {
    /// Takes the parameters. `new_id` makes the id of a confirmed commit if the client gives none.
    pub fn parse(query: &mut Query, new_id: impl FnOnce() -> String) -> Result<Self, HttpError> {
        let timeout_s = query.number("confirmed")?.map(NonZero::<u32>::get);
        let comment = take_line(query, "comment")?;
        let persist_id = take_line(query, "persist-id")?;

        // A confirmed commit always has an id, because the next request may reach another member.
        let persist = if timeout_s.is_some() {
            let given = take_line(query, "persist")?.or_else(|| persist_id.clone());
            Some(given.unwrap_or_else(new_id))
        } else {
            None
        };
        let confirmed =
            timeout_s.map(|timeout_s| Confirmed { timeout_s, persist: persist.clone() });
        let commit = Commit { confirmed, persist_id };

        let is_dry_run = query.flag("dry-run")?;
        let is_plain = comment.is_none() && commit == Commit::default() && !is_dry_run;
        let transaction = if is_plain {
            None
        } else {
            let kind = if is_dry_run { TransactionKind::Check } else { TransactionKind::Commit };
            Some(Transaction { kind, comment, commit: Some(commit), ..Transaction::default() })
        };

        Ok(Self { base: query.number("base")?, transaction, persist })
    }
}

/// Takes a parameter whose value is one line of text.
fn take_line(query: &mut Query, name: &str) -> Result<Option<String>, HttpError> {
    let Some(text) = query.text(name) else { return Ok(None) };
    if text.is_empty() || text.len() > HTTP_COMMENT_BYTES_MAX || text.contains(char::is_control) {
        let message = format!("{name} must be one line of at most {HTTP_COMMENT_BYTES_MAX} bytes");
        return Err(HttpError::invalid(message));
    }
    Ok(Some(text))
}
