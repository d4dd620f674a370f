//! The tables of `show applications`.

use super::reports::NamedData;
use crate::shell::grammar::words::printable;
use quorate_model::base::text::table::Table;

/// The columns of the list `unapplied`, as leafs. Their names are the headings.
pub const UNAPPLIED_LEAFS: [&str; 7] =
    ["member", "application", "cause", "change", "revision", "path", "reason"];

const APPLICATION_LEAFS: [&str; 4] = ["name", "presence", "revisions-behind", "alarm"];

/// Returns the table of the unapplied paths, or nothing if there are none.
pub fn unapplied_table(rows: Vec<[String; 7]>) -> String {
    if rows.is_empty() {
        return String::new();
    }
    format!("\nNot applied:\n{}", table(UNAPPLIED_LEAFS, rows))
}

/// Returns the applications of this member, and the unapplied paths of all members.
pub(in crate::shell) fn lines(state: NamedData<'_>) -> Vec<String> {
    let own = rows(state, "application", APPLICATION_LEAFS);
    let own = match own.is_empty() {
        true => "No application has attached to this member.\n".to_owned(),
        false => table(APPLICATION_LEAFS, own),
    };
    let text = own + &unapplied_table(rows(state, "unapplied", UNAPPLIED_LEAFS));
    text.lines().map(str::to_owned).collect()
}

fn rows<const N: usize>(state: NamedData<'_>, list: &str, leafs: [&str; N]) -> Vec<[String; N]> {
    let row =
        |entry: NamedData<'_>| leafs.map(|leaf| entry.leaf(leaf).unwrap_or_default().to_owned());
    state.entries(list).into_iter().map(row).collect()
}

fn table<const N: usize>(leafs: [&str; N], rows: Vec<[String; N]>) -> String {
    let headings = leafs.map(|leaf| leaf.replace('-', " ").to_uppercase());
    let mut table = Table::new(&headings.each_ref().map(String::as_str));
    for row in rows {
        table.line(row.map(|cell| printable(&cell).to_string()));
    }
    table.to_string()
}
