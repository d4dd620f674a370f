//! Random faults, and their end.

use super::checks::oracle::Violation;
use super::environment::node::{Boundary, Death, Node, PlannedCrash};
use super::world::{MS, World, WorldEvent, WorldPhase};
use crate::agent::effects::KINDS;
use crate::limits::{BROKEN_LINK_MS, SESSION_LEASE_S, UNSTEADY_LINK_MS};
use crate::raft::SplitMix64;
use crate::storage::simulated_disk::Unsynced;

/// An outage of this length (in microseconds) is so long that the others must declare the node
/// lost.
pub(super) const OUTAGE_US: u64 = (SESSION_LEASE_S + 2) * 1000 * MS;

/// The faults that can happen in a run. Most runs exclude some of them, so that rare faults also
/// occur without the frequent ones.
#[derive(Debug, Clone, Copy)]
pub(super) struct Faults {
    pub(super) crashes: bool,
    pub(super) power_cuts: bool,
    pub(super) partitions: bool,
    pub(super) breaks: bool,
    pub(super) pauses: bool,
    pub(super) slow_disks: bool,
    pub(super) wall_jumps: bool,
    pub(super) sync_errors: bool,
    pub(super) full_disks: bool,
    /// True if one node is unreachable for a long time and other faults are rare.
    pub(super) outage: bool,
    /// True if half of the faults hit the current leader.
    pub(super) hunts_leader: bool,
    /// The average time between two faults, in microseconds.
    pub(super) every_us: u64,
}

impl Faults {
    /// Draws the possible faults for a run with `size` nodes.
    pub(super) fn draw(chance: &mut SplitMix64, size: usize) -> Self {
        let mut sometimes = |of: u64| chance.below(of) != 0;
        let faults = Faults {
            crashes: sometimes(8),
            power_cuts: !sometimes(3),
            partitions: size > 1 && sometimes(4),
            breaks: size > 1 && sometimes(4),
            pauses: sometimes(3),
            slow_disks: sometimes(3),
            wall_jumps: sometimes(2),
            sync_errors: !sometimes(4),
            full_disks: !sometimes(3),
            hunts_leader: false,
            outage: false,
            every_us: 0,
        };
        let outage = size > 1 && chance.below(8) == 0;
        let every_us = if outage { 20_000 * MS } else { 150 * MS + chance.below(1_500 * MS) };
        Faults { every_us, outage, hunts_leader: size > 1 && chance.below(2) == 0, ..faults }
    }
}

impl World {
    /// Causes the next fault.
    pub(super) fn fault(&mut self) -> Result<(), Violation> {
        if self.phase != WorldPhase::Faults {
            return Ok(());
        }
        let wait = self.chance.below(2 * self.faults.every_us) + MS;
        self.after(wait, WorldEvent::Fault);
        self.cause_fault()
    }

    /// Causes a random fault, if the run has such faults.
    pub(super) fn cause_fault(&mut self) -> Result<(), Violation> {
        let n = self.victim_of_fault();
        let faults = self.faults;
        match self.chance.below(17) {
            0..5 if faults.crashes => self.doom(n),
            5 if faults.power_cuts => self.power_cut()?,
            6..9 if faults.partitions => self.partition(n),
            9..11 if faults.breaks => {
                let other = (n + 1) % self.nodes.len();
                let silently = self.chance.below(2) == 0;
                if other != n {
                    self.disconnect(n, other, silently);
                }
            }
            11..13 if faults.pauses => {
                let takes = 20 * MS + self.chance.below(1_500 * MS);
                self.nodes[n].paused_until = self.time + takes;
                self.say(format_args!("{n} pauses for {} ms", takes / MS));
            }
            13 if faults.slow_disks => {
                let flush_us = MS + self.chance.below(300 * MS);
                self.nodes[n].flush_us = flush_us;
                let takes = self.chance.below(2_000 * MS);
                self.say(format_args!("{n} has a slow disk: {flush_us} us"));
                self.after(takes, WorldEvent::FastDisk(n));
            }
            14 if faults.wall_jumps => {
                self.nodes[n].clock.wall_ms = self.chance.below(4_000_000_000_000);
            }
            15 if faults.sync_errors && self.nodes[n].life.is_some() => {
                self.say(format_args!("{n} has a disk that does not sync"));
                self.nodes[n].disk.fail_syncs();
            }
            16 if faults.full_disks => {
                let disk = &self.nodes[n].disk;
                disk.limit(Some(disk.used() + self.chance.below(10_000)));
                let takes = self.chance.below(2_000 * MS);
                self.say(format_args!("{n} has a full disk"));
                self.after(takes, WorldEvent::LargeDisk(n));
            }
            _ => {}
        }
        Ok(())
    }

    fn victim_of_fault(&mut self) -> usize {
        let any = self.chance.index_below(self.nodes.len());
        if !self.faults.hunts_leader || self.chance.below(2) == 0 {
            return any;
        }
        self.nodes.iter().position(Node::decides).unwrap_or(any)
    }

    /// Plans a crash of a node at a random point of its work. If the node does not reach this
    /// point, it crashes after a while.
    pub(super) fn doom(&mut self, n: usize) {
        let at = match self.chance.below(8) {
            0..=4 => Boundary::Effects(1 + self.chance.index_below(KINDS)),
            5 | 6 => Boundary::Writing(self.chance.below(5)),
            _ => Boundary::Snapshot(self.chance.below(6)),
        };
        let death = self.draw_death();
        if let Some(life) = &mut self.nodes[n].life {
            life.doom = Some(PlannedCrash { at, death });
            self.for_life(n, 400 * MS, |node, life| WorldEvent::Doom { node, life });
        }
    }

    pub(super) fn draw_death(&mut self) -> Death {
        let power = self.chance.below(2) == 0;
        let unsynced = match self.chance.below(4) {
            _ if !power => Unsynced::Kept,
            0 => Unsynced::Lost,
            1 => Unsynced::Prefix(self.chance.index_below(600)),
            _ => Unsynced::Torn(self.chance.next()),
        };
        Death { unsynced, power, down_us: 10 * MS + self.chance.below(2_500 * MS) }
    }

    /// Crashes all nodes at once by a power failure.
    pub(super) fn power_cut(&mut self) -> Result<(), Violation> {
        for n in 0..self.nodes.len() {
            let death = self.draw_death();
            self.kill(n, Death { power: true, ..death })?;
        }
        Ok(())
    }

    /// Blocks some directions of the network for a while: around one node, to or from it, or
    /// between two groups.
    fn partition(&mut self, n: usize) {
        if self.profile.is_wired && self.chance.below(2) == 0 {
            return self.isolate_all();
        }
        let others: Vec<usize> = (0..self.nodes.len()).filter(|other| *other != n).collect();
        let mut ways = Vec::new();
        // If true, both sides learn at once that the connections are lost. Otherwise, they only
        // notice the silence.
        let mut reset = false;
        match self.chance.below(8) {
            0 | 1 => ways.extend(others.iter().flat_map(|other| [(n, *other), (*other, n)])),
            5 | 6 => {
                ways.extend(others.iter().flat_map(|other| [(n, *other), (*other, n)]));
                reset = true;
            }
            7 if others.len() > 2 => {
                let first = self.chance.index_below(others.len());
                let near = self.chance.index_below(others.len() / 2) + 1;
                let side = others.iter().cycle().skip(first).take(near).copied();
                let side: Vec<usize> = side.chain([n]).collect();
                for far in others.iter().copied().filter(|other| !side.contains(other)) {
                    ways.extend(side.iter().flat_map(|near| [(*near, far), (far, *near)]));
                }
                reset = self.chance.below(2) == 0;
            }
            2 => ways.extend(others.iter().map(|other| (n, *other))),
            3 => ways.extend(others.iter().map(|other| (*other, n))),
            _ => {
                let place = self.chance.index_below(others.len());
                ways.extend(others.get(place).map(|other| (n, *other)));
                ways.extend(others.get(place).map(|other| (*other, n)));
            }
        }
        let takes = 50 * MS + self.chance.below(3_000 * MS);
        self.say(format_args!("blocked for {} ms: {ways:?}", takes / MS));
        self.cut(&ways, takes, reset);
    }

    /// Blocks the whole network, so that there is no leader. All nodes keep running, and the
    /// timeout of a confirmed commit continues.
    fn isolate_all(&mut self) {
        let nodes = self.nodes.len();
        let pairs = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
        let ways: Vec<(usize, usize)> = pairs.filter(|(from, to)| from != to).collect();
        let takes = 500 * MS + self.chance.below(3_500 * MS);
        self.say(format_args!("all nodes are isolated for {} ms", takes / MS));
        let reset = self.chance.below(2) == 0;
        self.cut(&ways, takes, reset);
    }

    pub(super) fn cut(&mut self, ways: &[(usize, usize)], takes: u64, reset: bool) {
        for (from, to) in ways {
            self.block(*from, *to);
            self.after(takes, WorldEvent::Free(*from, *to));
            if reset {
                self.disconnect(*from, *to, false);
            }
        }
    }

    /// Makes a node unreachable for so long that the others declare it lost (`SESSION_LEASE_S`).
    pub(super) fn outage(&mut self) -> Result<(), Violation> {
        let n = self.chance.index_below(self.nodes.len());
        let takes = OUTAGE_US + self.chance.below(3_000 * MS);
        if self.chance.below(2) == 0 {
            let death = self.draw_death();
            return self.kill(n, Death { down_us: takes, ..death });
        }
        let others = (0..self.nodes.len()).filter(|other| *other != n);
        let ways: Vec<(usize, usize)> = others.flat_map(|other| [(n, other), (other, n)]).collect();
        self.say(format_args!("{n} is away for {} ms", takes / MS));
        self.cut(&ways, takes, false);
        Ok(())
    }

    /// Breaks a link of the leader for the rest of the run, if a third member can take over (L12).
    pub(super) fn break_link_of_leader(&mut self) -> Result<(), Violation> {
        let members = self.members();
        let leader = members.iter().copied().find(|n| self.nodes[*n].decides());
        let other = members.iter().copied().find(|n| Some(*n) != leader);
        let Some((leader, other)) = leader.zip(other) else { return Ok(()) };
        if members.len() < 3 {
            return Ok(());
        }
        self.say(format_args!("the link between {leader} and {other} breaks"));
        self.cut(&[(leader, other), (other, leader)], 10 * OUTAGE_US, true);
        // Links that have failed repeatedly count as broken for a while, so the leader may stay so long.
        let end = self.time + (UNSTEADY_LINK_MS + BROKEN_LINK_MS) * MS;
        while self.time < end && [leader, other].iter().any(|n| self.nodes[*n].decides()) {
            self.run_until(self.time + 2 * BROKEN_LINK_MS * MS)?;
        }
        Ok(())
    }

    /// Ends all faults.
    pub(super) fn heal(&mut self) -> Result<(), Violation> {
        self.say(format_args!("healed"));
        self.free_all();
        self.network.weather.clear();
        self.ambush.clear();
        for n in 0..self.nodes.len() {
            self.nodes[n].paused_until = self.time;
            self.nodes[n].flush_us = 2 * MS;
            self.nodes[n].disk.limit(None);
            // This cancels the planned faults of the disk. Data that is not durable yet is neither
            // lost nor made durable.
            self.nodes[n].disk.restart(Unsynced::Kept);
            if let Some(life) = &mut self.nodes[n].life {
                life.doom = None;
            }
            if self.nodes[n].life.is_none() {
                self.start(n)?;
            }
        }
        Ok(())
    }
}
