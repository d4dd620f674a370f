//! Tests the driver with planted faults.

use super::{Chance, FuzzTarget, cpu_ms, environment_number, run, run_case};
use rustix::process::{Resource, Rlimit, setrlimit};
use std::hint::black_box;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;

/// Tests the error messages for a violated property and for a slow input.
#[test]
fn a_failure_is_reported_with_the_command_that_repeats_it() {
    let panic_text = |check: &(dyn Fn(&[u8], &mut Chance) -> bool + Sync), cpu_ms_max| {
        let corpus = vec![b"good".to_vec()];
        let target = FuzzTarget { name: "planted", corpus, tokens: &["bad"], cpu_ms_max, check };
        let panic =
            catch_unwind(AssertUnwindSafe(|| run(&target))).expect_err("the run must panic");
        *panic.downcast::<String>().expect("the panic must have a text")
    };
    let bad = |input: &[u8], _: &mut Chance| {
        assert!(!input.windows(3).any(|window| window == b"bad"));
        true
    };
    let text = panic_text(&bad, 1_000);
    assert!(text.contains("the target panicked: planted, case ") && text.contains("bad"), "{text}");
    let repeat = text.split("--case ").nth(1).and_then(|rest| rest.lines().next());
    let case: u64 = repeat
        .expect("the text must contain the command")
        .parse()
        .expect("the case must be a number");
    let corpus = vec![b"good".to_vec()];
    let target =
        FuzzTarget { name: "planted", corpus, tokens: &["bad"], cpu_ms_max: 1_000, check: &bad };
    let again = catch_unwind(AssertUnwindSafe(|| {
        run_case(&target, environment_number("SEED").unwrap_or(1), case)
    }));
    assert!(again.is_err(), "the same case fails again");

    let slow = |input: &[u8], _: &mut Chance| {
        let end = cpu_ms() + if input == b"good" { 0 } else { 30 };
        while cpu_ms() < end {}
        true
    };
    assert!(panic_text(&slow, 20).contains("ms of processor time: planted, case "));
}

/// Returns the number of `(` at the beginning. Each takes a level of recursion.
fn depth_of(input: &[u8]) -> usize {
    let frame = black_box([0_u8; 256]);
    let depth = input.strip_prefix(b"(").map_or(0, |rest| depth_of(rest) + 1);
    black_box(&frame);
    depth
}

/// The test starts itself in another process, which overflows its stack.
#[test]
fn a_stack_overflow_is_reported_with_the_command_that_repeats_it() {
    if environment_number("OVERFLOWS").is_some() {
        setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }).unwrap();
        let check = |input: &[u8], _: &mut Chance| depth_of(input) > 0;
        let (name, corpus) = ("planted", vec![b"(a)".to_vec()]);
        return run(&FuzzTarget { name, corpus, tokens: &["b"], cpu_ms_max: 1_000, check: &check });
    }

    let errors_with = |variable: &str, value: &str| {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.arg("fuzz::tests::a_stack_overflow");
        command.env("QUORATE_FUZZ_OVERFLOWS", "1").env("QUORATE_FUZZ_SEED", "7");
        String::from_utf8(command.env(variable, value).output().unwrap().stderr).unwrap()
    };
    let case_in = |errors: &str| {
        let (_, rest) =
            errors.split_once("tools/dev/fuzz --target planted --seed 7 --case ").unwrap();
        assert!(rest.contains("has overflowed its stack"), "{errors}");
        rest.split_once('\'').unwrap().0.to_owned()
    };

    let case = case_in(&errors_with("QUORATE_FUZZ_SECONDS", "600"));
    assert_eq!(case_in(&errors_with("QUORATE_FUZZ_CASE", &case)), case);
}
