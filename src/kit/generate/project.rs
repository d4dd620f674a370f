//! The files of a small project around generated code. It has a copy of the client library, so that
//! it builds wherever the program `quorate` came from.

use super::c::tag;
use super::c_functions::PlaceFunctions;
use super::plan::{Place, Plan, Role};
use super::{GeneratedFile, Language};
use quorate_model::base::advice::shell_word;

macro_rules! library {
    ($($path:literal,)*) => {
        &[$(($path, include_str!(concat!("../../../tools/clients/", $path)))),*]
    };
}

const LIBRARY: &[(&str, &str)] = library![
    "c/quorate.c",
    "c/quorate.h",
    "c/quorate_typed.c",
    "c/quorate_typed.h",
    "python/quorate.py",
    "python/quorate.pyi",
    "python/quorate_pytest/__init__.py",
    "python/quorate_typed/__init__.py",
    "rust/Cargo.toml",
    "rust/src/application.rs",
    "rust/src/application/options.rs",
    "rust/src/applied.rs",
    "rust/src/attach.rs",
    "rust/src/client.rs",
    "rust/src/commit.rs",
    "rust/src/connection.rs",
    "rust/src/edit.rs",
    "rust/src/entry.rs",
    "rust/src/failure.rs",
    "rust/src/follower.rs",
    "rust/src/functions.rs",
    "rust/src/lib.rs",
    "rust/src/limits.rs",
    "rust/src/losses.rs",
    "rust/src/message.rs",
    "rust/src/role.rs",
    "rust/src/runner.rs",
    "rust/src/running_call.rs",
    "rust/src/session.rs",
    "rust/src/sessions.rs",
    "rust/src/subscribers.rs",
    "rust/src/typed.rs",
    "rust/src/typed_data.rs",
    "rust/src/whole.rs",
    "rust/src/writer.rs",
];

/// Returns the library of a language, and that for Python, which the tests need.
pub(crate) fn client_library(language: Language) -> Vec<GeneratedFile> {
    let folder = format!("{language:?}/").to_lowercase();
    let is_needed = |path: &str| path.starts_with(&folder) || path.starts_with("python/");

    let mut files = Vec::new();
    for (path, text) in LIBRARY.iter().filter(|(path, _)| is_needed(path)) {
        // The copy has neither the example nor the workspace of the crate.
        let is_kept = |section: &&str| {
            !["[[example]]", "[dev-dependencies]", "[lints]"]
                .iter()
                .any(|it| section.starts_with(it))
        };
        files.push((
            format!("client/{path}"),
            text.split_inclusive("\n\n").filter(is_kept).collect(),
        ));
    }
    files
}

/// Returns the files that the user will edit. `models` is the path from the project to the models,
/// and `paths` are the chosen nodes.
///
/// # Errors
/// There is nothing that an application could serve.
pub(crate) fn project(
    plan: &Plan,
    language: Language,
    models: &str,
    paths: &[String],
) -> Result<Vec<GeneratedFile>, String> {
    // A program about the entries of a list is the most useful beginning.
    let served = plan.places.iter().filter(|place| place.role != Role::Notification);
    let place =
        served.min_by_key(|it| (it.role != Role::Configuration, it.keys.is_some(), !it.is_list));
    let place = place.ok_or("a project needs configuration, state or an operation")?;

    let (command, mut templates) = match language {
        Language::C => ("\"./main\"", vec![("main.c", c_program(plan, place))]),
        Language::Python => ("\"python3\", \"main.py\"", vec![("main.py", python_program(place))]),
        Language::Rust => ("\"target/debug/main\"", vec![("main.rs", rust_program(place))]),
    };
    let rules = match language {
        Language::C => include_str!("templates/c.mk"),
        Language::Python => include_str!("templates/python.mk"),
        Language::Rust => include_str!("templates/rust.mk"),
    };
    if language == Language::Rust {
        templates.push(("Cargo.toml", include_str!("templates/Cargo.toml.in").to_owned()));
    }
    let rules = [rules, include_str!("templates/common.mk")].concat();
    templates.push(("Makefile", with_generation(&rules, language, models, paths)));
    templates.push(("pytest.ini", include_str!("templates/pytest.ini.in").to_owned()));
    templates.push(("conftest.py", "pytest_plugins = [\"quorate_pytest\"]\n".to_owned()));
    templates.push(("test_main.py", include_str!("templates/test_main.py.in").to_owned()));

    let fill = |text: String| {
        text.replace("@NAME@", &plan.name).replace("@COMMAND@", command).replace("@MODELS@", models)
    };
    Ok(templates.into_iter().map(|(path, text)| (path.to_owned(), fill(text))).collect())
}

/// Fills in the command that generates the code again.
fn with_generation(rules: &str, language: Language, models: &str, paths: &[String]) -> String {
    let word = |text: &str| shell_word(text).replace('$', "$$");
    let (name, code) = match language {
        Language::C => ("c", "@NAME@.c"),
        Language::Python => ("python", "@NAME@.py"),
        Language::Rust => ("rust", "@NAME@.rs"),
    };

    let mut flags = format!("--language {name} --name @NAME@");
    flags.extend(paths.iter().map(|path| format!(" --path {}", word(path))));
    rules.replace("@CODE@", code).replace("@FLAGS@", &flags).replace("@FOLDER@", &word(models))
}

fn c_program(plan: &Plan, place: &Place) -> String {
    let stem = tag(&plan.name, &place.name);
    let callback = |head| PlaceFunctions::new(&plan.name, place).callback(head);
    let (head, body, registration) = match place.role {
        Role::Configuration => (
            callback("static int apply"),
            "const char *what = !before ? \"created\" : !after ? \"deleted\" : \"changed\";\n    \
             fprintf(stderr, \"%s: %s\\n\", quorate_text(quorate_entry(call), \"path\"), what);\n    return 0;"
                .to_owned(),
            format!("{stem}_follow(agent, &({stem}_callbacks){{.commit = apply}})"),
        ),
        Role::State => (
            "static int report(quorate_call *call)".to_owned(),
            format!("/* Report each instance with {stem}_put. */\n    return 0;"),
            format!("{stem}_provide(agent, report, NULL)"),
        ),
        _ => (
            callback("static int run"),
            "return quorate_refuse(call, \"this device cannot do that yet\");".to_owned(),
            format!("{stem}_serve(agent, run, NULL)"),
        ),
    };
    format!(
        include_str!("templates/main.c.in"),
        head = head,
        body = body,
        registration = registration
    )
}

fn python_program(place: &Place) -> String {
    let content = format!("@NAME@.{}", place.content.camel());
    let function = match (&place.role, &place.keys) {
        (Role::Configuration, _) => format!(
            "commit(app)\ndef apply(before: {content} | None, after: {content} | None) -> None:\n    \
             print(before, \"->\", after)"
        ),
        (Role::State, None) if !place.is_list => {
            format!("provide(app)\ndef report() -> {content}:\n    return {content}()")
        }
        (Role::State, _) => "provide(app)\ndef report() -> tuple[()]:\n    return ()".to_owned(),
        (_, keys) => format!(
            "serve(app)\ndef run({}input: {content}) -> None:\n    \
             raise quorate.Refused(\"this device cannot do that yet\")",
            keys.iter().map(|keys| format!("keys: @NAME@.{}, ", keys.camel())).collect::<String>()
        ),
    };
    format!(
        include_str!("templates/main.py.in"),
        place = place.name.constant(),
        function = function
    )
}

fn rust_program(place: &Place) -> String {
    let (method, function) = match (&place.role, &place.keys) {
        (Role::Configuration, _) => (
            "on_commit",
            "|change, _| {\n            println!(\"{:?} -> {:?}\", change.before, change.after);\n            Ok(())\n        }",
        ),
        (Role::State, None) => ("on_read", "|| Ok(Default::default())"),
        (Role::State, Some(_)) => ("on_read_each", "|| Ok(Vec::new())"),
        _ => ("on_call", "|_| Err(Failure::new(\"this device cannot do that yet\"))"),
    };
    let place = place.name.upper();
    format!(
        include_str!("templates/main.rs.in"),
        method = method,
        place = place,
        function = function
    )
}

#[cfg(test)]
mod tests {
    use super::LIBRARY;

    #[test]
    fn the_copy_of_the_crate_has_all_its_modules() {
        let file = |name: &str| LIBRARY.iter().find(|it| it.0 == format!("rust/src/{name}.rs"));
        for line in file("lib").unwrap().1.lines() {
            if let Some(name) = line.split_once("mod ").and_then(|it| it.1.strip_suffix(';')) {
                assert!(file(name).is_some(), "{name}");
            }
        }
    }
}
