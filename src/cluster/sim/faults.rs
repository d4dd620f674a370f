//! Random faults, and their end.

use super::checks::oracle::Violation;
use super::environment::node::{Crash, CrashPoint, Node, PlannedCrash};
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
    pub(super) disconnects: bool,
    pub(super) pauses: bool,
    pub(super) slow_disks: bool,
    pub(super) wall_jumps: bool,
    pub(super) sync_errors: bool,
    pub(super) full_disks: bool,
    /// True if one node is unreachable for a long time and other faults are rare.
    pub(super) outage: bool,
    /// True if half of the faults hit the current leader.
    pub(super) targets_leader: bool,
    /// The average time between two faults, in microseconds.
    pub(super) interval_us: u64,
}

impl Faults {
    /// Draws the possible faults for a run with `size` nodes.
    pub(super) fn draw(rng: &mut SplitMix64, size: usize) -> Self {
        let mut sometimes = |of: u64| rng.below(of) != 0;
        let faults = Faults {
            crashes: sometimes(8),
            power_cuts: !sometimes(3),
            partitions: size > 1 && sometimes(4),
            disconnects: size > 1 && sometimes(4),
            pauses: sometimes(3),
            slow_disks: sometimes(3),
            wall_jumps: sometimes(2),
            sync_errors: !sometimes(4),
            full_disks: !sometimes(3),
            targets_leader: false,
            outage: false,
            interval_us: 0,
        };
        let outage = size > 1 && rng.below(8) == 0;
        let interval_us = if outage { 20_000 * MS } else { 150 * MS + rng.below(1_500 * MS) };
        Faults { interval_us, outage, targets_leader: size > 1 && rng.below(2) == 0, ..faults }
    }
}

impl World {
    /// Causes the next fault.
    pub(super) fn on_fault_due(&mut self) -> Result<(), Violation> {
        if self.phase != WorldPhase::Faults {
            return Ok(());
        }
        let wait = self.rng.below(2 * self.faults.interval_us) + MS;
        self.after(wait, WorldEvent::Fault);
        self.cause_fault()
    }

    /// Causes a random fault, if the run has such faults.
    pub(super) fn cause_fault(&mut self) -> Result<(), Violation> {
        let n = self.victim_of_fault();
        let faults = self.faults;
        match self.rng.below(17) {
            0..5 if faults.crashes => self.plan_crash(n),
            5 if faults.power_cuts => self.power_cut()?,
            6..9 if faults.partitions => self.partition(n),
            9..11 if faults.disconnects => {
                let other = (n + 1) % self.nodes.len();
                let silently = self.rng.below(2) == 0;
                if other != n {
                    self.disconnect(n, other, silently);
                }
            }
            11..13 if faults.pauses => {
                let takes = 20 * MS + self.rng.below(1_500 * MS);
                self.nodes[n].paused_until = self.time + takes;
                self.trace(format_args!("{n} pauses for {} ms", takes / MS));
            }
            13 if faults.slow_disks => {
                let flush_us = MS + self.rng.below(300 * MS);
                self.nodes[n].flush_us = flush_us;
                let takes = self.rng.below(2_000 * MS);
                self.trace(format_args!("{n} has a slow disk: {flush_us} us"));
                self.after(takes, WorldEvent::SlowDiskEnds(n));
            }
            14 if faults.wall_jumps => {
                self.nodes[n].clock.wall_ms = self.rng.below(4_000_000_000_000);
            }
            15 if faults.sync_errors && self.nodes[n].process.is_some() => {
                self.trace(format_args!("{n} has a disk that does not sync"));
                self.nodes[n].disk.fail_syncs();
            }
            16 if faults.full_disks => {
                let disk = &self.nodes[n].disk;
                disk.limit(Some(disk.used() + self.rng.below(10_000)));
                let takes = self.rng.below(2_000 * MS);
                self.trace(format_args!("{n} has a full disk"));
                self.after(takes, WorldEvent::FullDiskEnds(n));
            }
            _ => {}
        }
        Ok(())
    }

    fn victim_of_fault(&mut self) -> usize {
        let any = self.rng.index_below(self.nodes.len());
        if !self.faults.targets_leader || self.rng.below(2) == 0 {
            return any;
        }
        self.nodes.iter().position(Node::is_active_leader).unwrap_or(any)
    }

    /// Plans a crash of a node at a random point of its work. If the node does not reach this
    /// point, it crashes after a while.
    pub(super) fn plan_crash(&mut self, n: usize) {
        let at = match self.rng.below(8) {
            0..=4 => CrashPoint::Effects(1 + self.rng.index_below(KINDS)),
            5 | 6 => CrashPoint::Writing(self.rng.below(5)),
            _ => CrashPoint::Snapshot(self.rng.below(6)),
        };
        let crash = self.draw_crash();
        if let Some(process) = &mut self.nodes[n].process {
            process.crash_plan = Some(PlannedCrash { at, crash });
            self.for_process(n, 400 * MS, |node, process| WorldEvent::CrashDeadline {
                node,
                process,
            });
        }
    }

    pub(super) fn draw_crash(&mut self) -> Crash {
        let is_power_loss = self.rng.below(2) == 0;
        let unsynced = match self.rng.below(4) {
            _ if !is_power_loss => Unsynced::Kept,
            0 => Unsynced::Lost,
            1 => Unsynced::Prefix(self.rng.index_below(600)),
            _ => Unsynced::Torn(self.rng.next()),
        };
        Crash { unsynced, is_power_loss, down_us: 10 * MS + self.rng.below(2_500 * MS) }
    }

    /// Crashes all nodes at once by a power failure.
    pub(super) fn power_cut(&mut self) -> Result<(), Violation> {
        for n in 0..self.nodes.len() {
            let crash = self.draw_crash();
            self.kill(n, Crash { is_power_loss: true, ..crash })?;
        }
        Ok(())
    }

    /// Blocks some directions of the network for a while: around one node, to or from it, or
    /// between two groups.
    fn partition(&mut self, n: usize) {
        if self.profile.has_managed_links && self.rng.below(2) == 0 {
            return self.isolate_all();
        }
        let others: Vec<usize> = (0..self.nodes.len()).filter(|other| *other != n).collect();
        let mut links = Vec::new();
        // If true, both sides learn at once that the connections are lost. Otherwise, they only
        // notice the silence.
        let mut reset = false;
        match self.rng.below(8) {
            0 | 1 => links.extend(others.iter().flat_map(|other| [(n, *other), (*other, n)])),
            5 | 6 => {
                links.extend(others.iter().flat_map(|other| [(n, *other), (*other, n)]));
                reset = true;
            }
            7 if others.len() > 2 => {
                let first = self.rng.index_below(others.len());
                let near = self.rng.index_below(others.len() / 2) + 1;
                let side = others.iter().cycle().skip(first).take(near).copied();
                let side: Vec<usize> = side.chain([n]).collect();
                for far in others.iter().copied().filter(|other| !side.contains(other)) {
                    links.extend(side.iter().flat_map(|near| [(*near, far), (far, *near)]));
                }
                reset = self.rng.below(2) == 0;
            }
            2 => links.extend(others.iter().map(|other| (n, *other))),
            3 => links.extend(others.iter().map(|other| (*other, n))),
            _ => {
                let place = self.rng.index_below(others.len());
                links.extend(others.get(place).map(|other| (n, *other)));
                links.extend(others.get(place).map(|other| (*other, n)));
            }
        }
        let takes = 50 * MS + self.rng.below(3_000 * MS);
        self.trace(format_args!("blocked for {} ms: {links:?}", takes / MS));
        self.cut(&links, takes, reset);
    }

    /// Blocks the whole network, so that there is no leader. All nodes keep running, and the
    /// timeout of a confirmed commit continues.
    fn isolate_all(&mut self) {
        let nodes = self.nodes.len();
        let pairs = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
        let links: Vec<(usize, usize)> = pairs.filter(|(from, to)| from != to).collect();
        let takes = 500 * MS + self.rng.below(3_500 * MS);
        self.trace(format_args!("all nodes are isolated for {} ms", takes / MS));
        let reset = self.rng.below(2) == 0;
        self.cut(&links, takes, reset);
    }

    pub(super) fn cut(&mut self, links: &[(usize, usize)], takes: u64, reset: bool) {
        for (from, to) in links {
            self.block(*from, *to);
            self.after(takes, WorldEvent::Unblock(*from, *to));
            if reset {
                self.disconnect(*from, *to, false);
            }
        }
    }

    /// Makes a node unreachable for so long that the others declare it lost (`SESSION_LEASE_S`).
    pub(super) fn begin_outage(&mut self) -> Result<(), Violation> {
        let n = self.rng.index_below(self.nodes.len());
        let takes = OUTAGE_US + self.rng.below(3_000 * MS);
        if self.rng.below(2) == 0 {
            let crash = self.draw_crash();
            return self.kill(n, Crash { down_us: takes, ..crash });
        }
        let others = (0..self.nodes.len()).filter(|other| *other != n);
        let links: Vec<(usize, usize)> =
            others.flat_map(|other| [(n, other), (other, n)]).collect();
        self.trace(format_args!("{n} is away for {} ms", takes / MS));
        self.cut(&links, takes, false);
        Ok(())
    }

    /// Breaks a link of the leader for the rest of the run, if a third member can take over (L12).
    pub(super) fn break_link_of_leader(&mut self) -> Result<(), Violation> {
        let members = self.members();
        let leader = members.iter().copied().find(|n| self.nodes[*n].is_active_leader());
        let other = members.iter().copied().find(|n| Some(*n) != leader);
        let Some((leader, other)) = leader.zip(other) else { return Ok(()) };
        if members.len() < 3 {
            return Ok(());
        }
        self.trace(format_args!("the link between {leader} and {other} breaks"));
        self.cut(&[(leader, other), (other, leader)], 10 * OUTAGE_US, true);
        // Links that have failed repeatedly count as broken for a while, so the leader may stay so long.
        let end = self.time + (UNSTEADY_LINK_MS + BROKEN_LINK_MS) * MS;
        while self.time < end && [leader, other].iter().any(|n| self.nodes[*n].is_active_leader()) {
            self.run_until(self.time + 2 * BROKEN_LINK_MS * MS)?;
        }
        Ok(())
    }

    /// Ends all faults.
    pub(super) fn heal(&mut self) -> Result<(), Violation> {
        self.trace(format_args!("healed"));
        self.unblock_all();
        self.network.quality.end_losses();
        self.held_strays.clear();
        for n in 0..self.nodes.len() {
            self.nodes[n].paused_until = self.time;
            self.nodes[n].flush_us = 2 * MS;
            self.nodes[n].disk.limit(None);
            // This cancels the planned faults of the disk. Data that is not durable yet is neither
            // lost nor made durable.
            self.nodes[n].disk.restart(Unsynced::Kept);
            if let Some(process) = &mut self.nodes[n].process {
                process.crash_plan = None;
            }
            if self.nodes[n].process.is_none() {
                self.start(n)?;
            }
        }
        Ok(())
    }
}
