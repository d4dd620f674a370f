//! Does the same as `ordered.py`.

#[rustfmt::skip]
mod table;

use quorate_client::{Application, Failure};

fn main() -> Result<(), Failure> {
    Application::new("table")
        .on_read_ordered(table::ROUTE, |after, _| {
            let first = after.map_or(0, |route| route.number + 1);
            Ok((first..).map(|number| table::Route { number, metric: Some(7) }))
        })
        .run()
}
