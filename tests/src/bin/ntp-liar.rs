//! An NTP server whose time is so many seconds ahead: `ntp-liar ADDRESS SECONDS`.

use std::env;
use std::thread;

use tminus_tests::ntp::start_liar;

fn main() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [address, seconds] = &arguments[..] else {
        panic!("usage: ntp-liar ADDRESS SECONDS");
    };
    let seconds = seconds.parse().unwrap();
    start_liar(address, seconds).unwrap();
    loop {
        thread::park();
    }
}
