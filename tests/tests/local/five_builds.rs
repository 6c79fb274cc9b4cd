//! The example of docs/comparing.md: each build in its table gets the verdict that the table gives it.

use std::fs;

use tminus_tests::{Mode, Process, project, test_in_both_modes};

use crate::manual_reader::Reader;

test_in_both_modes!(each_build_gets_the_verdict_that_the_page_gives_it);

/// Two runners record 1,000 requests. The script sends none, so that a busy machine cannot move their times.
const SCRIPT: &str = "import {Counter, Trend} from 'k6/metrics';
    const duration = new Trend('http_req_duration', true);
    const requests = new Counter('http_reqs');
    export const options = {
        scenarios: {visit: {executor: 'constant-arrival-rate', rate: 5, duration: '10s', preAllocatedVUs: 51}},
    };
    export default () => {
        for (let request = 0; request < 10; request++) {
            duration.add(Number(request == 0 ? __ENV.P95 : __ENV.MEDIAN));
            requests.add(1);
        }
    };";

/// The cells of each row that begins with a build's number.
fn builds(page: &str) -> Vec<[&str; 6]> {
    let (_before, rest) = page.split_once("### Five builds\n").unwrap();
    let (section, _after) = rest.split_once("\n#").unwrap();
    let rows = section.lines().filter(|line| line.starts_with("| "));
    rows.skip(1)
        .map(|row| {
            let cells: Vec<_> = row.trim_matches('|').split('|').map(str::trim).collect();
            cells.try_into().unwrap()
        })
        .collect()
}

fn each_build_gets_the_verdict_that_the_page_gives_it(mode: Mode) {
    let page = fs::read_to_string(project().join("docs/comparing.md")).unwrap();
    let command = page.lines().find_map(|line| line.strip_prefix("$ "));
    let command = command.unwrap();
    let reader = Reader::new(&project());
    reader.save("shop.js", SCRIPT);
    // What the last line says, and the words with which the page explains that.
    let reasons = [
        ("judged nothing", "judges nothing"),
        ("passed", "no clear change"),
        ("from 101ms to 120ms", "by 19%"),
        ("+27%", "by 27%"),
        ("the new normal", "the new normal"),
    ];
    let builds = builds(&page);
    assert_eq!(builds.len(), reasons.len());

    for (build, (in_log, in_page)) in builds.into_iter().zip(reasons) {
        let [number, median, p95, option, verdict, why] = build;
        let (mark, code) = match verdict {
            "green" => ('✓', 0),
            "amber" => ('!', 0),
            "red" => ('✗', 99),
            other => panic!("{other} is no verdict"),
        };
        let options = mode.with(option.trim_matches('`'));
        let mut shell = reader.shell(&format!("{command} {options}"));
        shell.env("MEDIAN", median.trim_suffix(" ms"));
        shell.env("P95", p95.trim_suffix(" ms"));
        let output = Process::start(&mut shell).ends_with(code);
        let last_line = output.lines().last().unwrap();
        assert!(last_line.starts_with(mark), "build {number}: {output}");
        assert!(last_line.contains(in_log), "build {number}: {output}");
        assert!(why.contains(in_page), "build {number}: {why}");
    }
}
