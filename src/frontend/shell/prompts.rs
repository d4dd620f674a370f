//! The prompts before an operation. Only a person at a terminal gets them.

use super::console::{HiddenInput, Typed};
use super::{ShellResult, ShellSession};
use quorate_model::datastore::edit::EditOperation;
use quorate_model::request::edit::path_edit::PathEdit;
use quorate_model::yang::path::{InstancePath, Selector};
use quorate_model::yang::schema::NodeId;
use quorate_model::yang::tree::Child;
use quorate_model::yang::types::short_values::parse_value;
use quorate_protocols::shell::ShellError;
use quorate_protocols::shell::editor::secrets::missing_secrets;
use quorate_protocols::shell::grammar::command::OutputSource;
use quorate_protocols::shell::grammar::names::path_text;
use quorate_protocols::shell::grammar::request::is_disruptive;
use quorate_protocols::shell::grammar::words::printable;

const YES: [&str; 2] = ["y", "yes"];
const NO: [&str; 2] = ["n", "no"];

const NOT_DONE: &str = "the operation was not carried out";

impl ShellSession<'_> {
    /// Asks for the passwords that an operation lacks, and whether a restart or the like is meant.
    pub(super) async fn prompt_before(&mut self, printed: &mut OutputSource) -> ShellResult {
        if !self.has_person() {
            return Ok(());
        }

        match printed {
            OutputSource::Request(path, input) => {
                let own = self.session.service().cluster().node_name.clone();
                self.prompt_for_secrets(path, input).await?;
                self.confirm(path, &own).await
            }
            OutputSource::OnMember(command) => match &command.printed {
                OutputSource::Request(path, _) => self.confirm(path, &command.member).await,
                _ => Ok(()),
            },
            _ => Ok(()),
        }
    }

    /// Asks a question that needs yes or no. Ctrl-C means no.
    pub(super) async fn agrees(&mut self, question: &str) -> ShellResult<bool> {
        let prompt = printable(&format!("{question} [yes/no] ")).into_owned();
        let Typed::Line(word) = self.console.read_line(&prompt, false).await? else {
            return Ok(false);
        };
        match word.trim() {
            word if YES.contains(&word) => Ok(true),
            word if NO.contains(&word) => Ok(false),
            // The error stops pasted text, whose next line was taken for the answer.
            _ => Err(ShellError::new("the answer must be yes or no").into()),
        }
    }

    async fn confirm(&mut self, path: &InstancePath, member: &str) -> ShellResult {
        if !path.0.last().is_some_and(|step| is_disruptive(self.schema, step.node)) {
            return Ok(());
        }

        // A client that has sent the next command, or the end of the input, expects no prompt.
        let is_command = |word: String| ![YES, NO].concat().contains(&&*word);
        if self.console.word_ahead().is_some_and(is_command) || self.console.ends_now().await? {
            return Ok(());
        }

        match self.agrees(&format!("{} on {member}?", path_text(self.schema, path))).await? {
            true => Ok(()),
            false => Err(ShellError::new(NOT_DONE).into()),
        }
    }

    async fn prompt_for_secrets(
        &mut self,
        path: &InstancePath,
        input: &mut Vec<PathEdit>,
    ) -> ShellResult {
        let Some(operation) = path.0.last() else { return Ok(()) };
        for leaf in missing_secrets(self.schema, operation.node, input) {
            let text = self.secret_for(leaf).await?;
            let value = parse_value(self.schema, leaf, &text).map_err(|_names_the_value| {
                ShellError::new(format!("this is no valid {}", self.schema.node(leaf).name))
            })?;

            let leaf_path = path.child(leaf, Selector::None);
            input.extend(PathEdit::at(leaf_path, EditOperation::Merge, Some(Child::Leaf(value))));
        }
        Ok(())
    }

    /// Reads a secret. A new one is read twice, because the user cannot see a typing error.
    async fn secret_for(&mut self, leaf: NodeId) -> ShellResult<String> {
        let name = &self.schema.node(leaf).name;
        let text = self.unseen_line(&format!("{name}: ")).await?;
        if name.starts_with("new") && self.unseen_line(&format!("{name} again: ")).await? != text {
            return Err(ShellError::new(format!("the two differ, so {NOT_DONE}")).into());
        }
        Ok(text)
    }

    async fn unseen_line(&mut self, prompt: &str) -> ShellResult<String> {
        let usual = std::mem::replace(&mut self.console.unseen, HiddenInput::Everything);
        let typed = self.console.read_line(prompt, false).await;
        self.console.unseen = usual;

        match typed? {
            Typed::Line(text) => Ok(text),
            _ => Err(ShellError::new(NOT_DONE).into()),
        }
    }
}
