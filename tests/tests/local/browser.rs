//! The tables of both pages in Chromium, on a wide and on a narrow screen, and on paper.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tminus_tests::{Local, Process, project, script, until};

/// Five scenarios, each with a threshold. The times of `checkout` are `SLOW` ms, whatever this machine does.
const PACK: &str = "import http from 'k6/http';
    import { Trend } from 'k6/metrics';
    const names = ['browse', 'search', 'basket', 'checkout', 'account'], wait = new Trend('wait', true);
    const scenario = { executor: 'constant-arrival-rate', rate: 10, duration: '3s', preAllocatedVUs: 5 };
    export const options = {
        scenarios: Object.fromEntries(names.map((name) => [name, { ...scenario, env: { NAME: name } }])),
        thresholds: Object.fromEntries(names.map((name) => name === 'checkout'
            ? ['wait', ['med<900']] : [`http_req_duration{scenario:${name}}`, ['p(95)<60000']])),
    };
    export default () => {
        http.get(`${__ENV.TARGET}/${__ENV.NAME}`);
        if (__ENV.NAME === 'checkout') wait.add(Number(__ENV.SLOW));
    };";

/// Chromium with a profile beside this page.
fn chromium(page: &Path) -> Command {
    let mut command = Command::new(project().join(".tools/chromium/chromium"));
    command
        // The sandbox needs a helper that is installed, and the page is our own.
        .args(["--no-sandbox", "--disable-gpu", "--no-zygote", "--enable-logging=stderr"])
        .arg(format!("--user-data-dir={}", page.with_file_name("profile").display()))
        .arg(page);
    command
}

/// What `scroll-tables.js` finds in the page, in a window of this width.
pub fn inspect(page: &Path, width: u32) -> Value {
    let code = fs::read_to_string(script("scroll-tables.js")).unwrap();
    let copy = page.with_file_name("inspected.html");
    let html = fs::read_to_string(page).unwrap();
    fs::write(&copy, format!("{html}<script>{code}</script>")).unwrap();
    let mut command = chromium(&copy);
    command
        // With this, it stays open until it is ended.
        .arg("--remote-debugging-port=0")
        .arg(format!("--window-size={width},300"));
    let mut chromium = Process::start(&mut command);
    let found: Value = until("the script in the page to end", || {
        let has_ended = chromium.has_ended();
        let output = chromium.exact_output();
        assert!(!has_ended, "{output}");
        let (json, _rest) = output.split_once("BEGIN")?.1.split_once("END")?;
        Some(serde_json::from_str(json).unwrap())
    });
    assert_eq!(found["pageScrolls"], false, "{page:?} at {width} px");
    for table in found["tables"].as_array().unwrap() {
        assert_eq!(table["faults"], json!([]), "{page:?} at {width} px: {}", table["title"]);
    }
    found
}

/// `property`: `scrolls` sideways, or `isLong`er than the window.
fn has_table_that(property: &str, found: &Value) -> bool {
    let tables = found["tables"].as_array().unwrap();
    tables.iter().any(|table| table[property] == true)
}

/// The page as a PDF, on paper that holds only a few rows. It has the address of each printed link as plain text.
fn print(page: &Path) -> String {
    let copy = page.with_file_name("printed.html");
    let pdf = copy.with_extension("pdf");
    let html = fs::read_to_string(page).unwrap();
    // Only the table's links are of interest.
    let style = "@page { size: 210mm 40mm; margin: 0; } body > :not(.builds) { display: none; }";
    fs::write(&copy, format!("{html}<style>{style}</style>")).unwrap();
    let mut command = chromium(&copy);
    command.arg(format!("--print-to-pdf={}", pdf.display()));
    Process::start(&mut command).ends_with(0);
    String::from_utf8_lossy(&fs::read(pdf).unwrap()).into_owned()
}

#[test]
fn a_pack_of_five_fits_a_wide_screen_scrolls_well_on_a_narrow_one_and_is_printed_whole() {
    let local = Local::default();
    fs::write(local.directory.path().join("pack.js"), PACK).unwrap();
    for (slow, number) in [146, 146, 146, 446, 446, 1460].into_iter().zip(1..) {
        let options = format!(
            "pack.js SLOW={slow} BUILD_URL=https://ci.example.com/job/load/{number}/ --runners 2 --history history"
        );
        local
            .start(&[], &options)
            .ends_with(if slow < 900 { 0 } else { 99 });
    }
    let page = local.directory.path().join("history/history.html");
    let html = fs::read_to_string(&page).unwrap();
    assert!(
        html.contains("median of wait rose from 146ms") && html.contains("✗ 1.46s"),
        "{html}"
    );

    assert!(!has_table_that("scrolls", &inspect(&page, 1280)));
    let narrow = inspect(&page, 400);
    assert!(has_table_that("scrolls", &narrow) && has_table_that("isLong", &narrow));

    let pdf = print(&page);
    for number in 1..=6 {
        assert!(pdf.contains(&format!("/job/load/{number}/")), "build {number} is not printed");
    }
}

#[test]
fn the_tables_of_a_report_scroll_well() {
    let local = Local::default();
    fs::write(
        local.directory.path().join("steps.js"),
        "import http from 'k6/http';
        const stages = [5, 10, 15, 20, 25, 30, 35, 40].flatMap((target) => [{ target, duration: '0s' }, { target, duration: '5s' }]);
        export const options = { scenarios: { steps: { executor: 'ramping-arrival-rate', stages, preAllocatedVUs: 20 } } };
        export default () => { for (const path of ['search', 'basket']) http.get(`${__ENV.TARGET}/${path}`); };",
    )
    .unwrap();
    local
        .start(&[], "steps.js --runners 2 --results results")
        .ends_with(0);
    let page = local.directory.path().join("results/report.html");
    assert!(has_table_that("isLong", &inspect(&page, 1280)));
    assert!(has_table_that("scrolls", &inspect(&page, 400)));
}
