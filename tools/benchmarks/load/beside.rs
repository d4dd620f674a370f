//! Measures small reads and new sessions while other sessions have filters that use their whole
//! budget.

use crate::Options;
use crate::session::{NS, Session, get_one, spread};
use crate::times::{Numbers, milliseconds, percentiles};
use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// A costly XPath filter. Each level of it multiplies the steps by the number of nodes in the list.
const XPATH: &str = "<get-config><source><running/></source><filter type=\"xpath\" \
                     select=\"//*[count(//*[count(//*[count(//*)>0])>0])>0]\"/></get-config>";
/// The number of elements in a subtree filter of 4 MB. Each of them is compared with every entry.
const ELEMENTS: usize = 80_000;

fn subtree() -> String {
    let mut filter = format!(
        "<get-config><source><running/></source><filter type=\"subtree\"><routes xmlns=\"{NS}\">"
    );
    for number in 0..ELEMENTS {
        write!(filter, "<route><next-hop>192.0.{number}</next-hop></route>").expect("memory");
    }
    filter.push_str("</routes></filter></get-config>");
    filter
}

/// Runs `--sessions` sessions with costly filters for `--seconds`. Half of them use XPath filters,
/// the others subtree filters.
pub(crate) fn beside(options: &Options) -> Numbers {
    let stop = AtomicBool::new(false);
    let subtree = subtree();
    let mut costly: Vec<Session> = (0..options.sessions).map(|_| Session::open(options)).collect();
    let mut reader = Session::open(options);
    let (mut reads, mut connects) = (Vec::new(), Vec::new());
    let answered = std::thread::scope(|scope| {
        let work = |(at, session)| {
            let filter = if at % 2 == 0 { XPATH } else { &*subtree };
            let stop = &stop;
            scope.spawn(move || repeat(session, filter, stop))
        };
        let workers: Vec<_> = costly.iter_mut().enumerate().map(work).collect();
        let began = Instant::now();
        while began.elapsed().as_secs_f64() < options.seconds {
            let read = Instant::now();
            let number = spread(options.entries, reads.len());
            reader.rpc(&get_one(number));
            assert!(reader.reply_contains(&format!(">{number:07}<")), "{}", reader.reply_text());
            reads.push(milliseconds(read));
            if reads.len() % 10 == 0 {
                let connect = Instant::now();
                Session::open(options).close();
                connects.push(milliseconds(connect));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        stop.store(true, Ordering::Relaxed);
        workers
            .into_iter()
            .map(|worker| worker.join().expect("the worker did not panic"))
            .sum::<usize>()
    });
    let mut numbers = percentiles(reads);
    numbers.push(("connect_max", connects.into_iter().fold(0.0, f64::max)));
    numbers.push(("costly_answered", answered as f64));
    numbers
}

/// Repeats a filter until `stop` is set. Returns the number of answers.
fn repeat(session: &mut Session, filter: &str, stop: &AtomicBool) -> usize {
    let mut answered = 0;
    while !stop.load(Ordering::Relaxed) {
        session.rpc(filter);
        answered += 1;
    }
    answered
}
