#[rustfmt::skip]
mod rack;

use quorate_client::{Application, Failure};

fn main() -> Result<(), Failure> {
    let shelf = || rack::ShelfLearned {
        name: "found".into(),
        spare: Some("found".into()),
        password: None,
        fan: Vec::new(),
    };
    Application::new("rack").on_read(rack::SHELF_LEARNED, move || Ok(vec![shelf()])).run()
}
