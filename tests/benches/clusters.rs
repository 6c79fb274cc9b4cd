//! How far apart four pods start that are in two clusters. `make bench` runs this on two real clusters.

use std::time::Duration;

use tminus_tests::Clusters;

const ROUNDS: usize = 5;

fn main() {
    let clusters = Clusters::new("spread");
    let mut spreads = Vec::new();
    for round in 1..=ROUNDS {
        eprintln!("round {round} of {ROUNDS}");
        clusters.run("load.js", &["--runners", "2"]).ends_with(0);
        let loads = [clusters.loads("eu"), clusters.loads("us")].concat();
        let first_requests: Vec<_> = loads.iter().filter_map(|load| load.first()).collect();
        assert_eq!(first_requests.len(), 4);
        let first = first_requests.iter().min().unwrap();
        let last = first_requests.iter().max().unwrap();
        spreads.push(last.duration_since(**first));
    }
    spreads.sort();
    let milliseconds = |spread: Duration| spread.as_secs_f64() * 1e3;
    println!(
        "From the first to the last of four pods' first requests, over two clusters: median {:.1} ms, least {:.1} ms, most {:.1} ms",
        milliseconds(spreads[ROUNDS / 2]),
        milliseconds(spreads[0]),
        milliseconds(spreads[ROUNDS - 1]),
    );
}
