//! Adapts a file that ConfD has saved: leaves out what only ConfD has, and says so.
//!
//! An access rule that is carried over never permits more than it did.

use crate::xml::{ElementContent, Event, Reader, XmlError, trim};
use crate::yang::schema::Schema;
use std::borrow::Cow;
use std::ops::Range;

/// The beginning of the namespaces of ConfD's own modules.
const OF_CONFD: &str = "http://tail-f.com/";
const FILE_NAMESPACE: &str = "http://tail-f.com/ns/config/1.0";
const RULES_NAMESPACE: &str = "urn:ietf:params:xml:ns:yang:ietf-netconf-acm";
/// The namespaces of ConfD's users, its additions to access control, and its web pages.
const OWN_NAMESPACES: [&str; 3] = ["ns/aaa/1.1", "yang/acm", "ns/webui"];
/// The top-level nodes of ConfD's own modules.
const OWN_NODES: [&str; 6] = ["aaa", "alias", "session", "user", "webui", "confd-state"];

/// The changes of a text, and the warnings about them.
#[derive(Default)]
struct Adaptation {
    patches: Vec<(Range<usize>, String)>,
    warnings: Vec<String>,
}

/// The leafs of an access rule, each with its place in the file.
#[derive(Default)]
struct SavedRule(Vec<(String, String, Range<usize>)>);

/// Returns the text for the agent's parser, and warnings. Other files than ConfD's stay as they are.
pub fn adapted<'t>(text: &'t str, schema: &Schema) -> (Cow<'t, str>, Vec<String>) {
    let mut found = Adaptation::default();
    // The parser reports the errors of a text that is not well-formed.
    if !text.contains(FILE_NAMESPACE) || found.read(text, schema).is_err() {
        return (Cow::Borrowed(text), Vec::new());
    }

    let (mut written, mut at) = (String::new(), 0);
    for (range, replacement) in &found.patches {
        let old = text.get(range.clone()).unwrap_or_default();
        written.extend([text.get(at..range.start).unwrap_or_default(), replacement]);
        written.extend(old.matches('\n').skip(replacement.matches('\n').count()));
        at = range.end;
    }
    written.push_str(text.get(at..).unwrap_or_default());
    (Cow::Owned(written), found.warnings)
}

/// Returns where the start tag begins that the reader has just read.
fn start_of(text: &str, reader: &Reader<'_>) -> usize {
    text.get(..reader.position()).and_then(|before| before.rfind('<')).unwrap_or_default()
}

impl Adaptation {
    fn read(&mut self, text: &str, schema: &Schema) -> Result<(), XmlError> {
        let mut reader = Reader::new(text.as_bytes())?;
        loop {
            match reader.next()? {
                Event::Eof => return Ok(()),
                Event::Text | Event::End => continue,
                Event::Start => {}
            }

            let (start, name) = (start_of(text, &reader), reader.name());
            let namespace = reader.namespace().unwrap_or_default();
            let is_own =
                namespace.strip_prefix(OF_CONFD).is_some_and(|it| OWN_NAMESPACES.contains(&it));
            if is_own && schema.module_by_namespace(namespace).is_none() {
                reader.skip()?;
                self.patches.push((start..reader.position(), String::new()));
                self.warn(format!("ConfD's own <{name}> is left out"));
            } else if name == "rule" && namespace == RULES_NAMESPACE {
                let rule = SavedRule::read(text, &mut reader)?;
                self.adapt_rule(text, schema, &rule, start..reader.position());
            }
        }
    }

    fn adapt_rule(&mut self, text: &str, schema: &Schema, rule: &SavedRule, whole: Range<usize>) {
        let (name, permits) = (rule.leaf("name"), rule.leaf("action") != "deny");
        let context = Some(rule.leaf("context")).filter(|it| !matches!(*it, "" | "*"));
        if !permits && rule.covers_actions() {
            self.warn(format!("the rule {name} now denies all actions, because ConfD's rpc action does not exist here"));
            return self.deny_actions(rule);
        }
        if rule.is_for_confd(schema) {
            let advice = if permits { "" } else { ": deny the same for the users of this agent" };
            self.warn(format!(
                "the rule {name} is left out, because it is for ConfD's own data{advice}"
            ));
            return self.patches.push((whole, String::new()));
        }
        if let Some(context) = context {
            let effect = if permits { "is left out" } else { "now applies to all clients" };
            self.warn(format!(
                "the rule {name} {effect}, because rules here have no context {context}"
            ));
            if permits {
                return self.patches.push((whole, String::new()));
            }
        }

        for (leaf, _, range) in &rule.0 {
            let element = text.get(range.clone()).unwrap_or_default();
            if matches!(&**leaf, "context" | "log-if-permit") {
                self.patches.push((range.clone(), String::new()));
            } else if leaf == "path" && element.contains("$USER") {
                let quoted = ["'$USER'", "\"$USER\"", "&apos;$USER&apos;", "&quot;$USER&quot;"];
                let plain =
                    quoted.iter().fold(element.to_owned(), |it, form| it.replace(form, "$USER"));
                self.patches.push((range.clone(), plain));
            }
        }
    }

    /// Lets a rule for the rpc `action` apply to the actions themselves.
    fn deny_actions(&mut self, rule: &SavedRule) {
        for (leaf, _, range) in
            rule.0.iter().filter(|it| !matches!(&*it.0, "name" | "action" | "comment"))
        {
            let actions = format!(
                "<path xmlns='{RULES_NAMESPACE}'>/</path>\
                 <access-operations xmlns='{RULES_NAMESPACE}'>exec</access-operations>"
            );
            self.patches
                .push((range.clone(), if leaf == "rpc-name" { actions } else { String::new() }));
        }
    }

    fn warn(&mut self, warning: String) {
        if self.warnings.len() < crate::base::limits::VALIDATION_ERRORS_MAX
            && !self.warnings.contains(&warning)
        {
            self.warnings.push(warning);
        }
    }
}

impl SavedRule {
    /// Reads the rest of the element of a rule.
    fn read(text: &str, reader: &mut Reader<'_>) -> Result<Self, XmlError> {
        let mut rule = Self::default();
        loop {
            match reader.next()? {
                Event::End | Event::Eof => return Ok(rule),
                Event::Text => continue,
                Event::Start => {}
            }

            let (start, name) = (start_of(text, reader), reader.name().to_owned());
            let value = match reader.content()? {
                ElementContent::Text => trim(reader.text()).to_owned(),
                ElementContent::Element => {
                    reader.skip()?;
                    reader.skip()?;
                    continue;
                }
            };
            rule.0.push((name, value, start..reader.position()));
        }
    }

    fn leaf(&self, name: &str) -> &str {
        self.0.iter().find(|(leaf, ..)| leaf == name).map_or("", |(_, value, _)| value)
    }

    /// Returns whether the rule is for the rpc with which the clients of ConfD call each action.
    fn covers_actions(&self) -> bool {
        let (module, accesses) = (self.leaf("module-name"), self.leaf("access-operations"));
        self.leaf("rpc-name") == "action"
            && (matches!(module, "" | "*") || module.starts_with("tailf-"))
            && (matches!(accesses, "" | "*") || accesses.contains("exec"))
    }

    /// Returns whether the rule concerns only data that the agent does not have.
    fn is_for_confd(&self, schema: &Schema) -> bool {
        let module = self.leaf("module-name");
        let step = self.leaf("path").split(['/', '[']).nth(1).unwrap_or_default();
        let top = step.rsplit(':').next().unwrap_or_default();
        module.starts_with("tailf-") && schema.module_by_name(module).is_none()
            || OWN_NODES.contains(&top) && schema.children_named(None, top).is_empty()
    }
}
