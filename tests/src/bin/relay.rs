//! Carries connections from one address to another: `relay FROM TO`. See `tests/src/relay.rs`.

use std::env;
use std::thread;

use tminus_tests::Relay;

fn main() {
    let addresses: Vec<String> = env::args().skip(1).collect();
    let [from, to] = &addresses[..] else {
        panic!("usage: relay FROM TO");
    };
    let _relay = Relay::start(from, to).unwrap();
    loop {
        thread::park();
    }
}
