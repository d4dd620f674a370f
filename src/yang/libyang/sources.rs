//! Finds the texts of YANG modules: first among the given texts, then in the directories.

use super::reader::{Include, ModuleText};
use super::{CompileError, CompileOptions};
use crate::base::ids::Digest;
use sha2::{Digest as _, Sha256};
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The texts of modules, and a record of those that libyang has requested.
pub(super) struct Sources {
    texts: Vec<(String, Arc<str>)>,
    dirs: Vec<PathBuf>,
    /// All texts that libyang has received, in the order of its requests. The C strings must live
    /// as long as libyang may read them.
    served: Vec<ServedText>,
    /// All modules that libyang has requested: name, and revision if a certain one was requested.
    asked: Vec<(String, Option<String>)>,
    /// The requested modules that were not found.
    missing: Vec<(String, Option<String>)>,
    /// The first directory, or file of a requested module, that could not be read.
    unreadable: OnceCell<CompileError>,
}

/// A text that was given to libyang.
struct ServedText {
    name: String,
    revision: String,
    /// The name of a file, or of a text in memory.
    origin: String,
    text: Arc<str>,
    /// The rewritten text that libyang has received instead (see `reader`).
    c_text: CString,
}

/// A text that matches a request.
struct CandidateText {
    revision: String,
    origin: String,
    text: Arc<str>,
}

impl Sources {
    pub(super) fn new(options: &CompileOptions) -> Self {
        let texts = options
            .sources
            .iter()
            .map(|(name, text)| (name.clone(), Arc::from(text.as_str())))
            .collect();
        Self {
            texts,
            dirs: options.dirs.clone(),
            served: Vec::new(),
            asked: Vec::new(),
            missing: Vec::new(),
            unreadable: OnceCell::new(),
        }
    }

    /// Returns the text of a module or submodule for libyang: of `revision` if it is given,
    /// otherwise of the newest revision.
    ///
    /// The C string is valid until `self` is dropped.
    pub(super) fn serve(&mut self, name: &str, revision: Option<&str>) -> Option<&CString> {
        self.asked.push((name.to_owned(), revision.map(str::to_owned)));
        let found = self.find(name, revision);
        let found = found.and_then(|found| Some((self.for_libyang(&found.text)?, found)));
        let Some((c_text, found)) = found else {
            self.missing.push((name.to_owned(), revision.map(str::to_owned)));
            return None;
        };
        self.served.push(ServedText {
            name: name.to_owned(),
            revision: found.revision,
            origin: found.origin,
            text: found.text,
            c_text,
        });
        self.served.last().map(|served| &served.c_text)
    }

    fn find(&self, name: &str, revision: Option<&str>) -> Option<CandidateText> {
        self.candidates(name)
            .into_iter()
            .filter(|candidate| revision.is_none_or(|revision| candidate.revision == revision))
            // If several texts have the newest revision, the first one counts: texts in memory come
            // before files, and the directories come in the configured order.
            .reduce(|best, next| if next.revision > best.revision { next } else { best })
    }

    /// Rewrites a text for libyang. A text that is not well-formed is not changed, so that libyang
    /// reports the error.
    fn for_libyang(&self, text: &str) -> Option<CString> {
        let written = ModuleText::read(text).map(|module| {
            let more = match module.is_submodule {
                true => Vec::new(),
                false => self.included_below(&module.includes),
            };
            module.write(&more)
        });
        CString::new(written.unwrap_or_else(|| text.to_owned())).ok()
    }

    /// Returns the submodules that are included only by other submodules of a module.
    fn included_below(&self, includes: &[Include]) -> Vec<Include> {
        let mut known: BTreeSet<String> = includes.iter().map(|it| it.name.clone()).collect();
        let (mut open, mut more) = (includes.to_vec(), Vec::new());
        while let Some(include) = open.pop() {
            let submodule = self.find(&include.name, include.revision.as_deref());
            let inner = submodule.and_then(|it| Some(ModuleText::read(&it.text)?.includes));
            for include in inner.unwrap_or_default() {
                if known.insert(include.name.clone()) {
                    more.push(include.clone());
                    open.push(include);
                }
            }
        }
        more
    }

    /// Returns an error if a file could not be read. It may have the newest revision of its module.
    pub(super) fn unreadable(&self) -> Option<CompileError> {
        self.unreadable.get().cloned()
    }

    /// Returns all modules that libyang has requested.
    pub(super) fn asked(&self) -> &[(String, Option<String>)] {
        &self.asked
    }

    /// Returns the digest of all texts that libyang has received, in the order of its requests.
    pub(super) fn digest(&self) -> Digest {
        let mut hasher = Sha256::new();
        for served in &self.served {
            for field in [served.name.as_bytes(), served.c_text.as_bytes()] {
                hasher.update(u64::try_from(field.len()).unwrap_or(u64::MAX).to_be_bytes());
                hasher.update(field);
            }
        }
        Digest(hasher.finalize().into())
    }

    fn candidates(&self, name: &str) -> Vec<CandidateText> {
        let in_memory = self.texts.iter().filter(|(text_name, _)| text_name == name).map(
            |(text_name, text)| CandidateText {
                revision: newest_revision(text),
                origin: text_name.clone(),
                text: Arc::clone(text),
            },
        );
        let in_files = self.dirs.iter().flat_map(|dir| {
            files(dir, name).unwrap_or_else(|error| {
                self.unreadable.get_or_init(|| error);
                Vec::new()
            })
        });
        in_memory.chain(in_files).collect()
    }

    /// Returns the original text of a module or submodule that was given to libyang.
    pub(super) fn text(&self, name: &str, revision: &str) -> Option<Arc<str>> {
        self.served
            .iter()
            .find(|served| served.name == name && served.revision == revision)
            .map(|served| Arc::clone(&served.text))
    }

    /// Returns the file from which the text of `name` was read, or the name of a text in memory.
    pub(super) fn origin(&self, name: &str) -> Option<&str> {
        self.served.iter().rev().find(|served| served.name == name).map(|served| &*served.origin)
    }

    /// Returns the text of `name` that was last given to libyang.
    pub(super) fn latest_text(&self, name: &str) -> Option<&str> {
        self.served.iter().rev().find(|served| served.name == name).map(|served| &*served.text)
    }

    /// Returns the file of the text that was last given to libyang, or the name of a text in
    /// memory.
    pub(super) fn last_origin(&self) -> Option<&str> {
        self.served.last().map(|served| &*served.origin)
    }

    /// Returns the error message for a requested module that was not found, or `None` if it was
    /// found.
    pub(super) fn missing(&self, name: &str) -> Option<String> {
        let (_, revision) = self.missing.iter().rev().find(|(missing, _)| missing == name)?;
        let found: BTreeSet<String> =
            self.candidates(name).into_iter().map(|candidate| candidate.revision).collect();
        let found: Vec<&str> = found
            .iter()
            .map(|revision| if revision.is_empty() { "one without a revision" } else { revision })
            .collect();
        Some(match revision {
            Some(revision) if !found.is_empty() => {
                let found = found.join(", ");
                format!("revision {revision} of module \"{name}\" was not found, only {found}")
            }
            Some(_) | None => format!("module \"{name}\" was not found"),
        })
    }

    /// Returns the features of all modules that were given to libyang, each with the name of its
    /// module.
    pub(super) fn features(&self) -> Vec<(String, String)> {
        let modules = self.served.iter().filter_map(|served| {
            let module = ModuleText::read(&served.text)?;
            let owner = module.belongs_to.clone().unwrap_or_else(|| served.name.clone());
            Some(module.features.into_iter().map(move |feature| (owner.clone(), feature)))
        });
        let mut known = BTreeSet::new();
        modules.flatten().filter(|feature| known.insert(feature.clone())).collect()
    }
}

/// Returns the texts of all files in `dir` for module or submodule `name`: `name.yang` and
/// `name@revision.yang`.
fn files(dir: &Path, name: &str) -> Result<Vec<CandidateText>, CompileError> {
    let failed = |path: &Path, error: &dyn std::fmt::Display| CompileError {
        file: Some(path.display().to_string()),
        ..CompileError::without_location(&format!("cannot be read: {error}"))
    };
    let mut by_path = BTreeMap::new();
    for entry in std::fs::read_dir(dir).map_err(|error| failed(dir, &error))? {
        let path = entry.map_err(|error| failed(dir, &error))?.path();
        let stem = path
            .file_name()
            .and_then(|file_name| file_name.to_str())
            .and_then(|file_name| file_name.strip_suffix(".yang"));
        let Some(stem) = stem else { continue };
        if stem.split_once('@').map_or(stem, |(before, _)| before) != name {
            continue;
        }
        let bytes = std::fs::read(&path).map_err(|error| failed(&path, &error))?;
        let text = crate::base::text::decode(&bytes).map_err(|error| failed(&path, &error))?;
        by_path.insert(path, text.into_owned());
    }
    Ok(by_path
        .into_iter()
        .map(|(path, text)| CandidateText {
            revision: newest_revision(&text),
            origin: path.display().to_string(),
            text: text.into(),
        })
        .collect())
}

/// Returns the newest revision in the text of a module, or an empty text if there is none.
///
/// This simple search is only used to choose a text. The compiler parses the revision itself.
fn newest_revision(text: &str) -> String {
    let is_between = |c: char| c.is_whitespace() || matches!(c, ';' | '{' | '}');
    let mut words = text.split(is_between).filter(|word| !word.is_empty());
    let mut newest = "";
    while let Some(word) = words.next() {
        if word != "revision" {
            continue;
        }
        let date = words.next().unwrap_or_default().trim_matches(['"', '\'']);
        if is_date(date) && date > newest {
            newest = date;
        }
    }
    newest.to_owned()
}

/// Returns whether the text has the form of a date, such as `2026-11-21`.
fn is_date(text: &str) -> bool {
    text.len() == 10
        && text.bytes().enumerate().all(|(at, byte)| match at {
            4 | 7 => byte == b'-',
            _ => byte.is_ascii_digit(),
        })
}

#[cfg(test)]
mod tests {
    use super::newest_revision;

    #[test]
    fn the_newest_revision_statement_counts() {
        for (text, expected) in [
            ("module a { }", ""),
            ("revision 2020-01-02;\n revision \"2021-01-02\" { }\n", "2021-01-02"),
            ("revision '2020-01-02'{", "2020-01-02"),
            ("import b { revision-date 2022-01-01; }", ""),
            ("revision next;", ""),
            ("module a{prefix a;revision 2020-01-02;}", "2020-01-02"),
        ] {
            assert_eq!(newest_revision(text), expected, "{text}");
        }
    }
}
