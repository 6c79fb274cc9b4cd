//! The tables of both pages in Chromium, on a wide and on a narrow screen, and on paper.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use serde_json::{Value, json};
use tminus_tests::{Local, Mode, Process, project, script, test_in_both_modes, until};

test_in_both_modes!(a_pack_of_five_shows_a_gain_that_was_undone_on_each_screen_and_on_paper);

/// Five scenarios, each with a threshold. Each asks the target to take 2 s, or as many ms as its variable says. That
/// is too long for a busy machine to move it.
const PACK: &str = "import http from 'k6/http';
    const names = ['browse', 'search', 'basket', 'checkout', 'account'];
    const scenario = { executor: 'constant-arrival-rate', rate: 5, duration: __ENV.TIME || '2s', preAllocatedVUs: 11 };
    export const options = {
        scenarios: Object.fromEntries(names.map((name) => [name, { ...scenario, env: { NAME: name } }])),
        thresholds: Object.fromEntries(names.map((name) => [`http_req_duration{scenario:${name}}`, ['p(95)<9000']])),
    };
    export default () => {
        http.get(`${__ENV.TARGET}/${__ENV[__ENV.NAME.toUpperCase()] || 2000}`, { tags: { name: __ENV.NAME } });
    };";

/// In points, as a PDF measures.
const WIDTH_OF_A4: f64 = 595.0;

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

struct PrintedLink {
    address: String,
    /// In points from the lower left corner of its page.
    right: f64,
    top: f64,
}

impl PrintedLink {
    /// `object`: its text in a PDF.
    fn parse(object: &str) -> Option<Self> {
        let address = object.split_once("/URI (")?.1.split_once(')')?.0.to_owned();
        let corners = object.split_once("/Rect [")?.1.split_once(']')?.0;
        let numbers: Vec<f64> = corners
            .split(' ')
            .map(|word| word.parse().unwrap())
            .collect();
        let [_left, _bottom, right, top] = numbers.try_into().unwrap();
        Some(Self { address, right, top })
    }
}

/// The links in the tables, and one for each heading, on paper that is as wide as an upright A4, and this high.
fn print(page: &Path, height: &str) -> Vec<PrintedLink> {
    let copy = page.with_file_name("printed.html");
    let pdf = copy.with_extension("pdf");
    let html = fs::read_to_string(page).unwrap();
    let code = fs::read_to_string(script("link-headings.js")).unwrap();
    let paper = format!("{{ size: 210mm {height}; }}");
    let style =
        format!("@page {paper} @page history {paper} body > :not(.builds) {{ display: none; }}");
    fs::write(&copy, format!("{html}<style>{style}</style><script>{code}</script>")).unwrap();
    let mut command = chromium(&copy);
    // In a low window, there is room to scroll.
    command.arg("--window-size=1280,200");
    command.arg(format!("--print-to-pdf={}", pdf.display()));
    Process::start(&mut command).ends_with(0);
    let content = String::from_utf8_lossy(&fs::read(pdf).unwrap()).into_owned();
    content
        .split("endobj")
        .filter_map(PrintedLink::parse)
        .collect()
}

fn assert_printed_whole(page: &Path, builds: u32) {
    let on_short_pages = print(page, "60mm");
    for number in 1..=builds {
        let is_printed = on_short_pages
            .iter()
            .any(|link| link.address.ends_with(&format!("/job/load/{number}/")));
        assert!(is_printed, "build {number} is not printed");
    }
    let (headings, rows): (Vec<_>, Vec<_>) = print(page, "900mm")
        .into_iter()
        .partition(|link| link.address.contains("heading"));
    let columns = fs::read_to_string(page).unwrap().matches("</th>").count();
    for number in 0..columns {
        let heading = headings
            .iter()
            .find(|link| link.address.ends_with(&format!("/{number}/")));
        let heading = heading.unwrap_or_else(|| panic!("column {number} is not printed"));
        assert!(heading.right < WIDTH_OF_A4, "column {number} is cut off");
        assert!(
            rows.iter().all(|link| link.top < heading.top),
            "heading {number} is among the builds"
        );
    }
}

/// A comparison passes over runs that were short of CPU, so a busy machine would choose the baseline.
fn store_as_with_enough_cpu(history: &Path) {
    for entry in fs::read_dir(history).unwrap() {
        let path = entry.unwrap().path();
        if path.to_string_lossy().ends_with("-main.json") {
            let mut run: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
            run["tminus"]["shortOfCpu"] = false.into();
            fs::write(path, run.to_string()).unwrap();
        }
    }
}

fn a_pack_of_five_shows_a_gain_that_was_undone_on_each_screen_and_on_paper(mode: Mode) {
    let local = Local::with_latency(|path| {
        Duration::from_millis(path.rsplit('/').next().unwrap().parse().unwrap())
    });
    fs::write(local.directory.path().join("pack.js"), PACK).unwrap();
    let command = |number: u32, options: &str| {
        let url = format!("BUILD_URL=https://ci.example.com/job/load/{number}/");
        local.command(
            &[],
            &mode.with(&format!("pack.js {url} --runners 2 --history history {options}")),
        )
    };
    for (browse, number) in [2000, 2000, 500, 500, 500].into_iter().zip(1..) {
        Process::start(&mut command(number, &format!("BROWSE={browse}"))).ends_with(0);
        store_as_with_enough_cpu(&local.directory.path().join("history"));
    }
    let mut killed = Process::start(command(6, "TIME=5m").process_group(0));
    until("the start of the load", || killed.output().contains("starts at").then_some(()));
    killpg(killed.id(), Signal::SIGKILL).unwrap();
    killed.ends_with(137);
    Process::start(&mut command(7, "--baseline-fail 50%")).ends_with(99);

    let page = local.directory.path().join("history/history.html");
    let wide = inspect(&page, 1280);
    let text = wide["text"].as_str().unwrap();
    for (number, verb) in [(3, "fell"), (7, "rose")] {
        let change = text
            .lines()
            .find(|line| line.starts_with(&format!("Since build {number} ")));
        let names = |statistic| {
            change
                .unwrap_or_default()
                .contains(&format!("browse's {statistic} {verb} from "))
        };
        assert!(names("median") || names("p(95)"), "{text}");
    }

    let builds = wide["tables"][0]["rows"].as_array().unwrap();
    let cell = |number: usize, heading: &str| builds[7 - number][heading].as_str().unwrap();
    for name in ["browse", "search", "basket", "checkout", "account"] {
        assert!(cell(1, &format!("{name} median")).contains('s'), "{wide}");
    }
    assert!(cell(3, "browse median").ends_with("ms ✓"), "{wide}");
    assert!(cell(3, "remarks").contains(" (browse's "), "{wide}");
    assert!(cell(7, "browse median").ends_with("s !"), "{wide}");
    assert_eq!([6, 7].map(|number| cell(number, "verdict")), ["unfinished", "failed the gate"]);
    assert!(text.contains("a loss began") && text.contains("a gain began"), "{text}");

    assert!(!has_table_that("scrolls", &wide), "{wide}");
    let narrow = inspect(&page, 400);
    assert!(has_table_that("scrolls", &narrow) && has_table_that("isLong", &narrow));
    assert_printed_whole(&page, 7);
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
