//! The check that all configuration from clients passes, whichever front end has parsed it.

use quorate_model::request::error::{ErrorTag, ErrorType, RequestError};
use quorate_model::request::export_mark::{ExportMarks, PartialMark};

/// Content from a client, with the marks of its text. Only `admit` releases the content.
pub(crate) struct Incoming<T> {
    content: T,
    marks: ExportMarks,
}

/// Content that may go to its destination.
pub(crate) struct Admitted<T> {
    pub(crate) content: T,
    /// With this mark, the content replaces data only through `Restore`.
    pub(crate) partial: Option<PartialMark>,
}

/// The view of running for which content is meant.
#[derive(Clone, Copy)]
pub(crate) enum Destination<'a> {
    /// The client has named the member, or only shared data are concerned.
    Any,
    Member {
        name: &'a str,
        /// Says whether the cluster has a view for a name.
        is_known: &'a dyn Fn(&str) -> bool,
    },
}

impl<T> Incoming<T> {
    /// Joins parsed content with the marks of its text.
    pub(crate) fn new(content: T, marks: ExportMarks) -> Self {
        Self { content, marks }
    }

    /// Wraps content that cannot be an export, such as a lock or the commit of a candidate.
    pub(crate) fn unmarked(content: T) -> Self {
        Self::new(content, ExportMarks::NONE)
    }

    /// Releases the content. The export of an unknown member is accepted, because a new device may
    /// replace the exporting one under another name.
    ///
    /// # Errors
    /// The content has the node-local data of another member.
    pub(crate) fn admit(self, destination: Destination<'_>) -> Result<Admitted<T>, RequestError> {
        let ExportMarks { member, partial } = self.marks;
        let admitted = Admitted { content: self.content, partial };
        let (Some(member), Destination::Member { name, is_known }) = (member, destination) else {
            return Ok(admitted);
        };
        if member == name || !is_known(&member) {
            return Ok(admitted);
        }

        let message = format!(
            "this export has the node-local data of {member}, and this is {name}: load it on \
             {member}, or take only its shared data by adding `--shared` to the same import, or \
             `shared` to the same `load`; the web page has a box for that"
        );
        Err(RequestError::new(ErrorType::Application, ErrorTag::OperationFailed, message)
            .tagged("quorate:other-member"))
    }
}

impl<T> Admitted<T> {
    /// Converts the content, and keeps its mark.
    pub(crate) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Admitted<U> {
        Admitted { content: convert(self.content), partial: self.partial }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_export_of_another_known_member_is_refused() {
        let is_known = |name: &str| ["n1", "n2"].contains(&name);
        let first = Destination::Member { name: "n1", is_known: &is_known };

        for (exporter, destination, is_admitted) in [
            (None, first, true),
            (Some("n1"), first, true),
            (Some("n2"), first, false),
            (Some("replaced"), first, true),
            (Some("n2"), Destination::Any, true),
        ] {
            let marks = ExportMarks { member: exporter.map(str::to_owned), partial: None };
            let result = Incoming::new((), marks).admit(destination);
            assert_eq!(result.is_ok(), is_admitted, "{exporter:?}");
        }
    }
}
