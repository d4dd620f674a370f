//! Seeds that stop, start and lose their disks at any step of a search (PROTOCOL G1). No agent runs yet.

use crate::raft::SplitMix64;
use crate::replication::lineage::founding::{FoundingCheck, SeedState};
use crate::rules::Rules;
use crate::sim::checks::oracle::{Violation, ensure};

const STEPS: u64 = 20_000;

#[derive(Default)]
struct SimSeed {
    runs: bool,
    has_data: bool,
    number: u64,
    /// The step in which a learner has first called it. This is on its disk.
    called_at: Option<u64>,
    /// The step in which its present round has begun.
    round_began: u64,
    founding: FoundingCheck,
    round: Vec<SeedState>,
}

/// Checks that no cluster is founded while a seed has the data of another one, or has been called by
/// its learner (S31).
pub(in crate::sim) fn check(
    rng: &mut SplitMix64,
    count: usize,
    rules: Rules,
) -> Result<(), Violation> {
    let mut seeds = Vec::from_iter((0..count).map(|_| SimSeed::default()));
    let mut is_founded = false;
    for number in 0..STEPS {
        let n = rng.index_below(count);
        if rng.below(40) == 0 {
            let keeps_disk = rng.below(2) == 0;
            let has_data = seeds[n].has_data && keeps_disk;
            let called_at = seeds[n].called_at.filter(|_| keeps_disk);
            seeds[n] = SimSeed {
                runs: rng.below(3) > 0,
                has_data,
                number,
                called_at,
                ..SimSeed::default()
            };
        }
        if !seeds[n].runs || seeds[n].has_data {
            continue;
        }
        // The learner is slow, and never reaches the first seed.
        if is_founded && n > 0 && rng.below(100) == 0 {
            seeds[n].called_at.get_or_insert(number);
        }
        let asked = seeds[n].round.len();
        if asked == 0 {
            seeds[n].round_began = number;
        }
        let answer = match seeds[asked] {
            _ if asked == n => SeedState::Own,
            SimSeed { runs: false, .. } => SeedState::Unknown,
            SimSeed { has_data: true, .. } => SeedState::Member,
            SimSeed { number, called_at: Some(_), .. } => SeedState::Called(number),
            SimSeed { number, .. } => SeedState::Empty(number),
        };
        seeds[n].has_data = answer == SeedState::Member;
        seeds[n].round.push(answer);
        if asked + 1 == count && !seeds[n].has_data {
            let round = std::mem::take(&mut seeds[n].round);
            if seeds[n].founding.should_found(&round, rules) {
                let knows_cluster = |seed: &SimSeed| {
                    seed.has_data || seed.called_at.is_some_and(|at| at < seeds[n].round_began)
                };
                ensure("S31", !seeds.iter().any(knows_cluster), || {
                    format!("a second cluster after {round:?}")
                })?;
                (seeds[n].has_data, is_founded) = (true, true);
            }
        }
    }
    ensure("V12", is_founded, || "no cluster was founded".to_owned())
}
