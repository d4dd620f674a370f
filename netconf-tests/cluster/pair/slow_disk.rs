//! A card whose flushes take as long as its partner waits for it (PROTOCOL P1).

mod long {
    use crate::cluster::pair::chassis::Chassis;
    use crate::cluster::pair::{await_write, check_fence_runs};
    use crate::support::alarms::await_alarm;
    use crate::support::routes::read_ids;

    /// Delays the first flushes of each thread by the silence before a fence.
    const SLOW_FLUSHES: &str = "strace -Dfqq --seccomp-bpf -o /dev/null -e trace=fdatasync \
                                -e inject=fdatasync:delay_exit=2200ms:when=1..8";

    #[test]
    #[ignore = "waits for slow flushes: `tools/check --long` runs it"]
    fn a_slow_standby_stays_a_learner_until_its_disk_is_fast() {
        let mut chassis = Chassis::start();
        assert!(chassis.agent(1).terminate().success());
        await_write(&chassis, 0, 1);
        chassis.agent(1).settings().runner.extend(SLOW_FLUSHES.split(' ').map(str::to_owned));
        chassis.agent(1).run();

        let text = "major cluster: * node-1 has no vote: its disk is slow*\n* round-trip-ms *";
        await_alarm(&chassis.card(0).agent, "no-failover", text);
        for id in 2..6 {
            await_write(&chassis, 0, id);
        }

        chassis.await_armed();
        assert_eq!(read_ids(&mut chassis.cluster.session(1)), (1..6).collect());
        check_fence_runs(&chassis, 0);
    }
}
