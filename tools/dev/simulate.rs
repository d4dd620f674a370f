//! Simulates clusters from seeds (`src/cluster/sim`). `tools/dev/simulate` builds and starts this program.
#![allow(clippy::print_stdout, clippy::expect_used, reason = "a tool may print and panic")]

use quorate_cluster::sim::{
    Counts, Model, Options, Report, Sink, planted_names, scenario_names, simulate,
};
use std::num::NonZero;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::Mutex;

const USAGE: &str =
    "usage: tools/dev/simulate [--seeds N] [--from S] [--nodes N] [--address] [--trace] [--digests]
                      [--pair] [--scenario NAME] [--planted NAME]

Simulates N clusters with the seeds from S on, on all processors, and prints a summary. The first
cluster that violates a property ends the run. The output then contains the command that repeats it,
and the exit status is 1.

  --seeds N       the number of clusters (default 100)
  --from S        the first seed (default 0)
  --nodes N       the nodes of each cluster (default: 1 for each tenth seed, 5 for another tenth,
                  and 3 for all others)
  --address       instead of clients, simulate a virtual address that changes its holder
  --pair          simulate two control cards with fences, clients and a virtual address
  --scenario NAME instead of random faults, follow the script in which this rule is needed
  --trace         print all events
  --digests       print the digest of the trace of each cluster. Sorted, these lines stay the same
                  if a change of the code changes no behaviour
  --optimized     as the first option: build for some minutes longer, to simulate many clusters
  --replay FILE   as the first option: instead of simulated clusters, repeat what
                  `quorate run --record FILE` has recorded. The exit status is 1 if the agent panics
                  or does something else. With --trace after FILE, print all events
  --planted NAME  disable a rule, or several rules as ONE+OTHER, and search for a cluster that
                  notices it; the exit status is 1 if there is none. A rule that has a scenario
                  is tried in it, unless --nodes, --address or --pair is given";

struct Arguments {
    seeds: u64,
    from: u64,
    nodes: Option<usize>,
    address: bool,
    pair: bool,
    scenario: Option<String>,
    trace: bool,
    digests: bool,
    planted: Option<String>,
}

fn main() -> ExitCode {
    // The library reads the same variable. With other limits, a seed gives another run, and no
    // cluster reaches the code for long entries.
    if option_env!("QUORATE_SIMULATOR").is_none() {
        println!(
            "this build lacks the low limits that the simulator needs: use tools/dev/simulate"
        );
        return ExitCode::from(2);
    }

    match arguments() {
        Ok(Some(arguments)) => run(&arguments),
        Ok(None) => {
            println!("{USAGE}\n\nrules: {}", planted_names().collect::<Vec<_>>().join(", "));
            println!("\nscenarios: {}", scenario_names().collect::<Vec<_>>().join(", "));
            ExitCode::SUCCESS
        }
        Err(what) => {
            println!("{what}\n{USAGE}");
            ExitCode::from(2)
        }
    }
}

fn arguments() -> Result<Option<Arguments>, String> {
    let mut found = Arguments {
        seeds: 100,
        from: 0,
        nodes: None,
        address: false,
        pair: false,
        scenario: None,
        trace: false,
        digests: false,
        planted: None,
    };
    let mut given = std::env::args().skip(1);
    while let Some(name) = given.next() {
        let mut value = || given.next().ok_or_else(|| format!("{name} needs a value"));
        let number = |text: String| text.parse::<u64>().map_err(|error| format!("{text}: {error}"));
        match name.as_str() {
            "--seeds" => found.seeds = number(value()?)?,
            "--from" => found.from = number(value()?)?,
            "--nodes" => {
                let text = value()?;
                let nodes = text.parse().map_err(|error| format!("{text}: {error}"))?;
                found.nodes = Some(nodes).filter(|nodes| (1..=7).contains(nodes));
            }
            "--address" => found.address = true,
            "--pair" => found.pair = true,
            "--scenario" => found.scenario = Some(value()?),
            "--trace" => found.trace = true,
            "--digests" => found.digests = true,
            "--planted" => found.planted = Some(value()?),
            "--help" => return Ok(None),
            other => return Err(format!("unknown option {other}")),
        }
    }

    if found.pair && (found.nodes.is_some() || found.address) {
        return Err("--pair cannot be combined with --nodes or --address".to_owned());
    }

    let is_random = found.nodes.is_some() || found.address || found.pair;
    if let Some(name) = &found.scenario {
        if is_random {
            return Err(
                "--scenario cannot be combined with --nodes, --address or --pair".to_owned()
            );
        }
        if Options::scenario(name).is_none() {
            return Err(format!("unknown scenario {name}; --help lists all scenarios"));
        }
    } else if !is_random {
        found.scenario = found.planted.clone().filter(|name| Options::scenario(name).is_some());
    }
    Ok(Some(found))
}

fn run(arguments: &Arguments) -> ExitCode {
    // A panic is reported with its seed, as a violation.
    std::panic::set_hook(Box::new(|_| {}));
    if arguments.planted.as_ref().is_some_and(|name| Options::new(1).planted(name).is_none()) {
        println!("unknown rule; --help lists all rules");
        return ExitCode::from(2);
    }
    let model = Model::new();
    let seeds = Mutex::new(arguments.from..arguments.from.saturating_add(arguments.seeds));
    let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
    // With one thread, the events are printed in their order.
    let threads = if arguments.trace { 1 } else { threads };
    let results: Vec<Result<Counts, Box<Found>>> = std::thread::scope(|scope| {
        let started: Vec<_> = (0..threads)
            .map(|_| scope.spawn(|| simulate_seeds(arguments, &seeds, &model)))
            .collect();
        started
            .into_iter()
            .map(|thread| thread.join().expect("the simulator catches panics"))
            .collect()
    });
    let mut sum = Counts::default();
    let mut first: Option<Box<Found>> = None;
    for result in results {
        match result {
            Ok(counts) => sum += counts,
            Err(found) if first.as_ref().is_some_and(|first| first.seed < found.seed) => {}
            Err(found) => first = Some(found),
        }
    }
    if let Some(found) = first {
        return report_violation(arguments, &found);
    }
    let (seeds, from) = (arguments.seeds, arguments.from);
    println!("{seeds} clusters from seed {from}: {sum}");
    if arguments.planted.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// A simulated cluster that violated a property.
struct Found {
    seed: u64,
    nodes: usize,
    report: Report,
}

/// Simulates clusters with seeds that no other thread has taken, until a thread has found a
/// violation.
fn simulate_seeds(
    arguments: &Arguments,
    seeds: &Mutex<Range<u64>>,
    model: &Model,
) -> Result<Counts, Box<Found>> {
    let mut sum = Counts::default();
    let next = || seeds.lock().expect("no thread panicked").next();
    while let Some(seed) = next() {
        let usual = match seed % 10 {
            0 => 1,
            5 => 5,
            _ => 3,
        };
        let mut options = match &arguments.scenario {
            Some(name) => Options::scenario(name).expect("a known scenario"),
            None if arguments.pair => Options::pair(),
            None => Options::new(arguments.nodes.unwrap_or(usual)),
        };
        options.is_attended = arguments.address;
        let options = match &arguments.planted {
            Some(rule) => options.planted(rule).expect("a known rule"),
            None => options,
        };
        let sink = arguments.trace.then(|| -> Sink { Box::new(|line: &str| println!("{line}")) });
        let report = simulate(seed, options, model, sink);
        if arguments.digests {
            println!("{seed} {}", report.trace);
        }
        if report.violation.is_some() {
            let mut left = seeds.lock().expect("no thread panicked");
            left.start = left.end;
            return Err(Box::new(Found { seed, nodes: options.nodes, report }));
        }
        sum += report.counts;
    }
    Ok(sum)
}

fn report_violation(arguments: &Arguments, Found { seed, nodes, report }: &Found) -> ExitCode {
    if let Some(violation) = &report.violation {
        let (property, what, at) = (violation.property, &violation.what, report.time_ms);
        println!("seed {seed}, at {at} ms: {property} is violated: {what}");
    }
    let planted = arguments.planted.as_ref();
    let name = planted.map(|name| format!(" --planted {name}")).unwrap_or_default();
    let kind = match &arguments.scenario {
        Some(scenario) => format!("--scenario {scenario}"),
        None if arguments.pair => "--pair".to_owned(),
        None if arguments.address => format!("--nodes {nodes} --address"),
        None => format!("--nodes {nodes}"),
    };
    println!("tools/dev/simulate --seeds 1 --from {seed} {kind}{name} --trace");
    if planted.is_some() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
