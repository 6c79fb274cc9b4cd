//! What the code of a script uses. A missed use is much worse than a false one, so "may use" counts as "uses".

use std::borrow::Cow;

use protocol::RepeatedNumber;
use serde::{Deserialize, Serialize};

use super::declared_trends::DeclaredTrends;
use super::module_reader::Code;

const PROPERTIES_OF_INSTANCE: [&str; 5] = [
    "currentTestRunDuration",
    "iterationsCompleted",
    "iterationsInterrupted",
    "vusActive",
    "vusInitialized",
];

/// The code of a script's modules.
#[derive(Default, Serialize, Deserialize)]
pub struct Modules {
    pub own: Vec<String>,
    /// Those that k6 has downloaded.
    pub remote: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ScriptUses {
    pub setup: bool,
    pub teardown: bool,
    pub handle_summary: bool,
    /// `exec.instance`
    pub instance: bool,
    /// `exec.test.fail()`
    pub test_fail: bool,
    /// As in `exec.test.abort()`.
    pub abort: bool,
    /// Whether handleSummary() deletes or replaces a part of its data that k6's export needs.
    pub changes_summary: bool,
    pub data: DataUses,
    pub trends: DeclaredTrends,
    /// The paths that `open()` gets as a plain string. The files need not exist.
    pub opened: Vec<String>,
}

/// How the user's own modules use test data.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct DataUses {
    /// Whether the VUs share the opened files.
    pub shares_files: bool,
    /// The numbers such as `__VU` by which the code picks data.
    pub picking_numbers: Vec<RepeatedNumber>,
    /// The numbers that the code makes unique across runners.
    pub numbers_over_runners: Vec<RepeatedNumber>,
    /// Whether it reads `TMINUS_INDEX`.
    pub reads_runner_index: bool,
    /// Whether it picks data by that index, or combines it with `TMINUS_RUNNERS`, as the manual's recipe does.
    pub needs_runner_index: bool,
    /// Whether the names of handleSummary()'s files may depend on that index.
    pub summary_reads_index: bool,
}

impl ScriptUses {
    /// `parse` is normally [`Code::add_module`]. If it returns false, the module's text is searched instead.
    pub fn new(modules: &Modules, parse: fn(&mut Code, &str) -> bool) -> Self {
        let mut script = Script::default();
        script.add(&modules.own, parse);
        let data = script.data_uses();
        script.add(&modules.remote, parse);
        // Bundlers and CommonJS make exports at run time, so any mention of the name counts.
        let handle_summary = script.has_word("handleSummary");
        // A bundler may give `exec` a name that cannot be traced.
        let has_words_of_instance = script.has_word("k6/execution")
            && script.has_word("instance")
            && PROPERTIES_OF_INSTANCE
                .iter()
                .any(|word| script.has_word(word));
        Self {
            setup: script.has_word("setup"),
            teardown: script.has_word("teardown"),
            handle_summary,
            instance: script.reads("exec", "instance")
                || script.reads("k6/execution", "instance")
                || has_words_of_instance,
            test_fail: script.reads("test", "fail"),
            abort: script.has_word("abort"),
            changes_summary: handle_summary && script.changes_summary(),
            data,
            trends: script.code.trends,
            opened: script.code.opened,
        }
    }
}

#[derive(Default)]
struct Script<'a> {
    code: Code,
    /// The modules that are not in `code`.
    unparsed: Vec<Cow<'a, str>>,
}

impl<'a> Script<'a> {
    fn add(&mut self, modules: &'a [String], parse: fn(&mut Code, &str) -> bool) {
        let mut pending: Vec<_> = modules.iter().map(Cow::from).collect();
        while let Some(module) = pending.pop() {
            if parse(&mut self.code, &module) {
                pending.extend(self.code.evaluated.drain(..).map(Cow::from));
            } else {
                self.unparsed.push(module);
            }
        }
    }

    fn data_uses(&self) -> DataUses {
        let reads_runner_index = self.has_word("TMINUS_INDEX");
        let mut uses = DataUses {
            shares_files: self.has_word("SharedArray") || self.has_word("k6/experimental/fs"),
            reads_runner_index,
            needs_runner_index: reads_runner_index
                && (self.has_word("TMINUS_RUNNERS") || self.picks_by("TMINUS_INDEX")),
            summary_reads_index: self.code.reaches_summary("TMINUS_INDEX")
                || self.may_hide("TMINUS_INDEX"),
            ..DataUses::default()
        };
        for number in RepeatedNumber::ALL {
            let is_picking = self.picks_by(number.name());
            if is_picking {
                uses.picking_numbers.push(number);
            }
            let is_over_runners = if number.is_unique_with_split() {
                self.has_word(number.name())
            } else {
                is_picking && reads_runner_index
            };
            if is_over_runners {
                uses.numbers_over_runners.push(number);
            }
        }
        uses
    }

    fn changes_summary(&self) -> bool {
        // The word `metrics` alone would not do, because any large bundle has it.
        self.code.changes_summary()
            || self.may_hide("root_group")
            || self.may_hide("data.metrics =")
    }

    fn picks_by(&self, number: &str) -> bool {
        self.code.picks_by(number) || self.may_hide(number)
    }

    fn has_word(&self, word: &str) -> bool {
        self.code.words.contains(word) || self.may_hide(word)
    }

    fn reads(&self, object: &str, key: &str) -> bool {
        self.code.reads(object, key) || self.may_hide(&format!("{object}.{key}"))
    }

    fn may_hide(&self, text: &str) -> bool {
        self.unparsed.iter().any(|module| module.contains(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `code`: modules, with `---` between them.
    fn uses(code: &str) -> ScriptUses {
        let own = code.split("---").map(String::from).collect();
        ScriptUses::new(&Modules { own, remote: Vec::new() }, Code::add_module)
    }

    fn assert_answers(answer: impl Fn(ScriptUses) -> bool, expected: bool, scripts: &[&str]) {
        let is_wrong = |code: &&&str| answer(uses(code)) != expected;
        let wrong: Vec<_> = scripts.iter().filter(is_wrong).collect();
        assert!(wrong.is_empty(), "not {expected}: {wrong:#?}");
    }

    #[test]
    fn a_function_may_exist_if_its_name_is_an_identifier_a_key_or_a_whole_string() {
        let with_setup = [
            "export function setup() {}",
            "export { logIn as setup } from './a.js'",
            "exports.setup = a; return",
            "module.exports = { setup: a }",
            "Object.defineProperty(exports, 'setup', a)",
            "exports[`setup`] = a",
            "export * from './a.ts' --- export const setup = <T>(): T => a",
            "does not parse // setup",
            r#"eval("{d(exports, {\n  setup: () => (setup)});\n//# sourceURL=webpack://a.js\n}")"#,
            "eval(require.ts('exports.setup = a'))",
            r#"eval(`eval("exports.setup = a")`)"#,
            "eval('does not parse // setup')",
        ];
        assert_answers(|uses| uses.setup, true, &with_setup);
        let without_setup = [
            "// setup\n/* setup */",
            "get('/setup', `${a} setup`, /setup/); setupUser({ setupTimeout: 1 })",
            "const quote = /'/; // setup",
            "interface Hooks { setup(): void }",
            "// setup --- does not parse",
            "eval('get(`/setup`) // setup'); redis.eval('local setup = 1')",
        ];
        assert_answers(|uses| uses.setup, false, &without_setup);
    }

    #[test]
    fn exec_is_known_under_any_name() {
        let with_instance = [
            "import e from 'k6/execution'; log(e.instance)",
            "import { instance as k6 } from 'k6/execution'",
            "const { instance } = exec",
            "export { default as e } from 'k6/execution' --- import { e } from './a.js'; e.instance.vusActive",
            "var e = wrap(require('k6/execution')); e.default['instance'].vusActive",
        ];
        assert_answers(|uses| uses.instance, true, &with_instance);
        let without_instance = [
            "import exec from 'k6/execution'; log('exec.instance') // exec.instance.vusActive",
            "import exec from 'k6/execution'; let iterationsCompleted = stats.vusActive",
            "import exec from 'k6/execution'; Client.instance = data.instance",
        ];
        assert_answers(|uses| uses.instance, false, &without_instance);
        let with_fail =
            ["exec.test.fail()", "function f() { const t = e.test; const { fail } = t }"];
        assert_answers(|uses| uses.test_fail, true, &with_fail);
        let without_fail = ["import { fail } from 'k6'; exec.test.abort(latest.failed)"];
        assert_answers(|uses| uses.test_fail, false, &without_fail);
    }

    #[test]
    fn a_number_picks_data_if_it_ends_up_in_an_index() {
        let picks = |uses: ScriptUses| uses.data.picking_numbers == [RepeatedNumber::Vu];
        let picking = [
            "users[__VU - 1]",
            "data.users[(__VU - 1) % data.users.length].name",
            "get(`/${users[Math.floor(__VU / 2)]}`)",
            "load()?.[sizes[0] * __VU]",
            "users.slice(0, __VU * 10)",
            "const vu = __VU - 1\nconst row: number = vu * 3 + __ITER\nrows[row]",
            "function pick(kind, n) { return users[n] } pick('a', __VU)",
            "const pick = (list, n) => list[n]; pick(users, __VU)",
            "function own() { return __VU - 1 } users[own()]",
            "const own = () => { return __VU - 1 }; users[own()]",
            "const own = (n) => n - 1; users[own(__VU)]",
            "if (users[__VU] === undefined) fail()",
            "for (const i of rows) users[i] = {}; get(users[__VU])",
            "const own = { row: __VU }; users[own.row]",
            "class A { constructor() { this.row = __VU } } users[new A().row]",
            "const a = { row() { return __VU } }; users[a.row()]",
            "export const at = (n) => users[n] --- import { at as pick } from './a.js'; pick(__VU)",
            "let next = __VU * 10; users[next++]",
            "exports.row = __VU --- const { row } = require('./a.js'); users[row]",
        ];
        assert_answers(picks, true, &picking);
        let not_picking = [
            "console.log(`[VU ${__VU}] ok`, __VU, users[0])",
            "console.log('VU[' + __VU + ']')",
            "const id = `${__VU}-${__ITER}`; orders[id]",
            "const order = post(url, { id: __VU }); texts[order.id]",
            "if (__VU === 1) prepare(users[0]); sleep(__VU % 3)",
            "const pair = [__VU, __ITER]; send(pair[0])",
            "tokens[__VU] = login(); get(tokens[__VU])",
            "if (!data.tokens[__VU]) data.tokens[__VU] ??= login()",
            "function log(n, i) { texts[i] } log(__VU, 0)",
            "function a() { const i = __VU } function b(i) { texts[i] }",
            "users[MAX__VUS]",
        ];
        assert_answers(picks, false, &not_picking);
    }

    #[test]
    fn a_script_needs_its_index_only_to_pick_data() {
        let needing = [
            "const user = users[__ENV.TMINUS_INDEX];",
            "const row = __VU * __ENV.TMINUS_RUNNERS + Number(__ENV.TMINUS_INDEX);",
        ];
        assert_answers(|uses| uses.data.needs_runner_index, true, &needing);
        let others =
            ["console.log(__ENV.TMINUS_INDEX);", "const rate = 600 / __ENV.TMINUS_RUNNERS;"];
        assert_answers(|uses| uses.data.needs_runner_index, false, &others);
    }

    #[test]
    fn the_summary_reads_the_index_through_any_name_that_it_uses() {
        let reading = [
            "export function handleSummary() { return { [__ENV.TMINUS_INDEX]: '' } }",
            "const { TMINUS_INDEX: i } = __ENV; const a = () => `${i}.txt`; export const handleSummary = () => a()",
            "export const a = __ENV.TMINUS_INDEX --- import { a as b } from './a.js'; export const handleSummary = () => b",
            "export default { a: __ENV.TMINUS_INDEX }",
            "let file; if (__ENV.TMINUS_INDEX === '0') file = 'a'",
            "does not parse // TMINUS_INDEX",
        ];
        assert_answers(|uses| uses.data.summary_reads_index, true, &reading);
        let others = [
            "export default function () { sleep(__ENV.TMINUS_INDEX) } export function handleSummary() {}",
            "const data = rows[__ENV.TMINUS_INDEX]; export default () => data; export const handleSummary = (data) => data",
        ];
        assert_answers(|uses| uses.data.summary_reads_index, false, &others);
    }

    /// `code`: the body of `handleSummary(data)`, and any other modules.
    fn changes_summary_with(code: &str) -> bool {
        let (body, others) = code.split_once("---").unwrap_or((code, ""));
        let script = format!(
            "import {{ helper, Helper }} from './a.js'; function f(data) {{ {body} }} export {{ f as handleSummary }}"
        );
        uses(&format!("{script} --- {others}")).changes_summary
    }

    #[test]
    fn a_change_of_the_summary_may_hide_anywhere() {
        let mut missed = vec![
            "delete data.root_group",
            "delete (data as any)?.['root_group']",
            "if (short) data.root_group = undefined",
            "data.metrics = { a: data.metrics.http_reqs }",
            "data.metrics[name] = null",
            "Object.values(data.metrics).forEach((metric) => delete metric.values)",
            "for (const key of keys) delete data[key]",
            "const all = data; all[key] = undefined",
            "data[key] = null",
            "data[key] = keep ? data[key] : undefined",
            "data[key] = drop ? null : short ? 1 : data[key]",
            "data[key] = keep ? data[key] : (short ? (void 0) : 1)",
            "data[key] = kept?.[key] && data[key]",
            "data[key] = kept[key] || undefined",
            "data[key] = kept[key] ?? null",
            "data[key] = kept?.[key]",
            "data[key] = (log(key), undefined)",
            "data[key] = other[key] = undefined",
            "(data as any)[key] = (keep ? data[key] : null) as any",
            "(data[key] as any) = undefined!",
            "data[key] &&= keep ? data[key] : undefined",
            "const { metrics: all } = data; all.checks = null",
            "let all = {}; if (short) all = data; delete all.root_group",
            "let all = {}; [all] = [data]; delete all.root_group",
            "const box = { all: data }; delete box.all.root_group",
            "const copy = { ...data }; copy.metrics[name] = null; log({ metrics: {} })",
            "const copy = { metrics: data.metrics }; copy.metrics[name] = null",
            "const copy = {}; extend(copy, data); copy.metrics[name] = null",
            "const same = (a) => a; delete same(data).root_group",
            "steps.forEach((step) => step(data)) --- export default [(all) => delete all.root_group]",
            "helper(keys, data) --- export function helper(keys, all) { delete all[keys[0]] }",
            "new Helper(data) --- export class Helper { constructor(private all) {} trim() { delete this.all[key] } }",
            "helper(data) --- function a(all) { delete all[key] } define(exports, { helper: () => a })",
            "helper(data) --- does not parse: delete all.root_group",
            "helper(data) --- does not parse: data.metrics = {}",
        ];
        missed.retain(|code| !changes_summary_with(code));
        assert_eq!(missed, [""; 0]);
    }

    #[test]
    fn a_harmless_write_or_one_to_a_new_object_is_no_change() {
        let mut mistaken = vec![
            "row.values = []; delete metric.values.min",
            "delete data.metrics.iterations; delete data.metrics[name]",
            "delete data['setup_data']; delete other[key]; data.team = 'a'",
            "data.metrics.checks.values.percent = 100",
            "for (const name of labels) data[name] = __ENV[name]",
            "data[name] = __ENV[name] === undefined ? 'none' : __ENV[name]",
            "data[name] = labels?.[name] ?? 'none'; data[name] = (short && 'a') || 'b'",
            "data[name] = __ENV[name] && __ENV[name].trim()",
            "data[name] ??= label(null); data[name] = (void log(name), 'a')",
            "data.label = short ? undefined : 'a'; other[key] = keep ? 1 : null",
            "--- does not parse: import 'k6/metrics'; handleSummary; delete cache[key]",
            "--- function order(data) { delete data[key] }",
            "--- class A { constructor() { this.metrics = {}; this.metrics[name] = new Trend() } }",
            "--- exports.metrics = a",
            "--- var shared = __webpack_require__('./a.js'); shared.metrics.login = new Trend()",
            "--- const body = { device: 'a' }; body.metrics = [1]",
            "--- const body = response.json(); body.metrics[0] = 1",
            "const body = helper(); body.metrics = [1] --- export const helper = () => ({})",
            "const report = { metrics: {} }; report.metrics[name] = data.metrics[name]",
            "const copy = { ...data }; copy.metrics = {}; delete copy[key]",
            "return helper({ ...data }) --- export const helper = (copy) => delete copy[key]",
            "const copy = Object.assign({}, data); delete copy.root_group",
            "const copy = JSON.parse(JSON.stringify(data)); delete copy.metrics[name].values",
        ];
        mistaken.retain(|code| changes_summary_with(code));
        assert_eq!(mistaken, [""; 0]);
    }

    #[test]
    fn only_own_modules_pick_data() {
        let remote = vec!["export function teardown() { users[__VU] }".to_owned()];
        let uses = ScriptUses::new(&Modules { own: Vec::new(), remote }, Code::add_module);
        assert!(uses.teardown);
        assert_eq!(uses.data.picking_numbers, []);
    }

    #[test]
    fn any_code_is_read() {
        // Random bytes would hardly ever parse.
        const TOKENS: &str = "a b . , ; : = => ( ) [ ] { } ... ?. + || ` ${ 'a' 1 < > é --- as class const delete \
            export function import new return this handleSummary metrics __VU Object.assign require eval null root_group";
        let tokens: Vec<_> = TOKENS.split_whitespace().collect();
        bolero::check!().with_max_len(64).for_each(|bytes: &[u8]| {
            let token = |&byte| tokens[usize::from(byte) % tokens.len()];
            let code = bytes.iter().map(token).collect::<Vec<_>>().join(" ");
            let script = format!("{code} --- export function handleSummary(b) {{ a(b) }}");
            assert!(uses(&script).handle_summary);
        });
    }
}
