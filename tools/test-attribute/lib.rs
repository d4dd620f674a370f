//! The attribute `#[test]` of our crates. It adds two things that the standard harness lacks:
//!
//! * The tests in `tools/build/slowest-tests` are ignored, unless `QUORATE_ALL_TESTS` is set at
//!   build time. So `cargo test` runs the same tests as `tools/test`.
//! * A test over the wire can end as skipped from any depth (`netconf-tests/support/needs.rs`).

use proc_macro::{Delimiter, Group, Span, TokenStream, TokenTree};
use std::env;

const SLOWEST: &str = include_str!("../build/slowest-tests");

/// Marks a function as a test.
#[proc_macro_attribute]
pub fn test(_arguments: TokenStream, function: TokenStream) -> TokenStream {
    let mut tokens = Vec::from_iter(function);
    let mut output = TokenStream::new();

    if is_slow(&tokens) {
        // This makes cargo compile the test again when the variable changes.
        output.extend(code("const _: Option<&str> = option_env!(\"QUORATE_ALL_TESTS\");"));
        if env::var_os("QUORATE_ALL_TESTS").is_none() {
            output.extend(code("#[ignore = \"slow: `tools/test --all` runs it\"]"));
        }
    }
    output.extend(code("#[::core::prelude::v1::test]"));

    if env::var("CARGO_CRATE_NAME").is_ok_and(|name| name == "netconf")
        && let Some(body) = tokens.pop()
    {
        tokens.push(skippable(body));
    }
    output.extend(tokens);
    output
}

/// A macro does not learn its module, so this compares the file and the name of the function.
fn is_slow(function: &[TokenTree]) -> bool {
    let mut words = function.iter().map(TokenTree::to_string);
    let mut head = words.by_ref().take_while(|word| word != "fn");
    if head.any(|attribute| attribute.starts_with("[ignore")) {
        return false;
    }
    if words.next().is_some_and(|name| SLOWEST.contains(&format!("::{name}\n"))) {
        return true;
    }

    let file = Span::call_site().file();
    let Some((_, path)) = file.rsplit_once("netconf-tests/") else { return false };
    let mut module = String::new();
    path.trim_end_matches(".rs").split('/').any(|name| {
        module.extend([name, "::"]);
        SLOWEST.contains(&format!("\n{module}\n"))
    })
}

/// Returns a block that passes the body to `run_or_skip`.
fn skippable(body: TokenTree) -> TokenTree {
    let mut block = code("fn test_body()");
    block.extend([body]);
    block.extend(code("crate::support::needs::run_or_skip(test_body)"));
    Group::new(Delimiter::Brace, block).into()
}

fn code(text: &str) -> TokenStream {
    text.parse().unwrap_or_else(|_| unreachable!("the texts in this file are valid"))
}
