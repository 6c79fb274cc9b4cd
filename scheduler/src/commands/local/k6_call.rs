//! What tminus does when the user's command starts it as `k6`. It runs one test, and returns as k6 would: when the
//! test is over, with the exit code of its result.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::future::pending;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, ErrorKind};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{self, Command};
use std::time::Duration;
use std::{env, fs};

use delivery::{directory_of_test, record_tests, set_first_result_aside, write_unfinished};
use model::{Error, name_in_suite, on_file};
use nix::sys::signal::{Signal, raise};
use program::find_k6::is_other_command_of_k6;
use program::posing::{self, find_real_program, mistake_with_container, program_posed_as};
use program::terminal::print_error_line;
use program::{K6Command, Output, Signals, warn_once};
use protocol::exit;
use protocol::parts::resolve;
use report::{CommandResult, TestOfCommand};
use results::command::{CallId, vain_attempts};
use results::{ExitReason, OutputDirectory, ResultOptions};
use tokio::time::sleep;

use super::command_directory::{CommandDirectory, Invocation, LOG_OUTPUT, TestRecord};
use super::command_once::results_of_tests;
use super::one_test::{TestResult, prepare_directories, run_test};
use crate::cli::{InCommand, LocalOptions, name_in_command, name_of_test};
use crate::stages::run_ids;

/// How often to look whether `tminus local` was stopped.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A `k6 run` in the user's command.
pub struct K6Call {
    /// Such as `k6 run script.js`.
    words: Vec<OsString>,
    /// Such as `script.js`.
    script: String,
    /// Where the command has started k6.
    working_directory: PathBuf,
    shared: CommandDirectory,
    invocation: Invocation,
}

impl K6Call {
    /// Returns the call if this program was started as `k6 run`. The process is then in the working directory of
    /// `tminus local`, and has its variables. For any other call, such as `k6 version`, the real program replaces this
    /// process. None if this program was started under its own name.
    ///
    /// # Safety
    /// No other thread may be running, because this changes the environment.
    pub unsafe fn intercept() -> Result<Option<Self>, Error> {
        let mut words: Vec<_> = env::args_os().collect();
        let link = posing::path_of_link().unwrap_or_default();
        let (Some(name), Some(shared)) =
            (program_posed_as(&words), CommandDirectory::from_link(&link))
        else {
            return Ok(None);
        };
        let invocation = shared.invocation().map_err(on_file(&shared.path))?;
        // SAFETY: the caller guarantees it.
        unsafe { uncover_real_program(&name, &shared, &invocation) };
        words[0] = name.as_str().into();
        if let Some(mistake) = mistake_with_container(&words[..]).filter(|_| name != "k6") {
            // A command such as `docker rm k6-target || true` was not going to start a test.
            if words.iter().any(|word| word == "run") {
                shared
                    .note_refusal(&mistake)
                    .map_err(on_file(&shared.path))?;
            }
            return Err(Error::Usage(mistake));
        }
        if name != "k6" || is_other_command_of_k6(&words) {
            let error = Command::new(&name).args(&words[1..]).exec();
            exit_as_shell_would(&name, &error);
        }

        for (name, value) in &invocation.variables {
            // What the command has set itself stays.
            if env::var_os(name).is_none() {
                // SAFETY: the caller guarantees it.
                unsafe { env::set_var(name, value) };
            }
        }
        // This looks for the script's file, so it comes before the directory changes.
        let script = name_of_test(&words);
        let working_directory = env::current_dir().map_err(on_file("the working directory"))?;
        env::set_current_dir(&invocation.working_directory)
            .map_err(on_file(&invocation.working_directory))?;
        Ok(Some(Self { words, script, working_directory, shared, invocation }))
    }

    /// The command line of the `tminus local` that runs the user's command.
    pub fn arguments_of_tminus(&self) -> Vec<OsString> {
        self.invocation.arguments.clone()
    }

    /// Runs the test. `options`: those of [`Self::arguments_of_tminus`].
    pub async fn run(mut self, mut options: LocalOptions) -> Result<ExitReason, Error> {
        if !self.shared.allows_tests() {
            return Err(Error::Aborted("tminus was stopped".to_owned()));
        }
        let test = self
            .shared
            .begin_test()
            .map_err(on_file(&self.shared.path))?;
        let mut record =
            TestRecord { process: Some(process::id()), script: self.script.clone(), end: None };
        test.write(&record).map_err(on_file(&self.shared.path))?;

        if let Some(baselines) = self.invocation.baselines.take() {
            baselines.restore(&mut options.test.result);
        }
        let directory = self.adapt_options(&mut options, test.number);
        let result_options = options.test.result.clone();
        let has_gates = !result_options.gates().is_empty();
        let result = tokio::select! {
            result = run_test(options, &directory) => result,
            never = stop_with_tminus_local(&self.shared) => match never {},
        };
        let script = self.script.clone();
        let mut end = match &result {
            Ok(TestResult::Run(end)) => {
                let mut ended =
                    TestOfCommand::from_stage(test.number, script, has_gates, &end.last);
                ended.earlier_runs = run_ids(&end.earlier);
                ended
            }
            Ok(TestResult::Search(search)) => {
                search::output::for_command(test.number, script, has_gates, search)
            }
            Err(error) => TestOfCommand::from_error(test.number, script, has_gates, error),
        };
        end.judged.call = self.id();
        end.is_set_aside = end.json.is_some() && self.make_room_for_command(&result_options);
        record.end = Some(end);
        test.write(&record).map_err(on_file(&self.shared.path))?;
        self.write_command_so_far(&result_options)
            .map_err(on_file(&self.shared.path))?;
        Ok(result?.verdict().reason())
    }

    fn results_of_command(&self) -> OutputDirectory {
        OutputDirectory::named_by_user(self.invocation.results_directory.clone().into())
    }

    /// Sets this test's result aside if it is in the place of the command's, and returns whether it did.
    fn make_room_for_command(&self, options: &ResultOptions) -> bool {
        let directory = self.results_of_command();
        if options.results.as_ref().map(OutputDirectory::path) != Some(directory.path()) {
            return false;
        }
        set_first_result_aside(&directory)
            .inspect_err(|error| {
                warn_once(format!(
                    "the results cannot say that the command is unfinished: {error:#}"
                ));
            })
            .is_ok()
    }

    /// The test does this, because `tminus local` may have been killed.
    fn write_command_so_far(&self, options: &ResultOptions) -> io::Result<()> {
        let _turn = self.shared.take_turn()?;
        let records = self.shared.tests().into_iter();
        let ended = records.filter_map(|record| record.end).collect();
        let command = CommandResult::unfinished(self.invocation.name.clone(), ended);
        record_tests(&command, options);
        if command.tests.iter().any(|test| test.is_set_aside) {
            write_unfinished(&command, &self.results_of_command());
        }
        Ok(())
    }

    /// None if the script comes through a pipe.
    fn id(&self) -> Option<CallId> {
        let position_of_k6 = 0;
        let command = K6Command::with_program(self.words.clone(), position_of_k6);
        let path = match &*command.script()?.to_string_lossy() {
            "-" | "/dev/stdin" => fs::canonicalize("/dev/stdin").ok()?,
            script => resolve(&self.working_directory, script),
        };
        // Their order does not matter, except that a variable has its last value.
        let variables: BTreeMap<_, _> = command
            .values("env")
            .into_iter()
            .map(|variable| variable.split_once('=').unwrap_or((variable, "")))
            .collect();
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        Some(CallId {
            script: hasher.hash_one(path),
            choices: hasher.hash_one((variables, command.selected_scenarios())),
            whole: hasher.hash_one((&self.words, env::vars_os().collect::<BTreeMap<_, _>>())),
        })
    }

    /// Tells the test with this number which tests came before it.
    fn add_earlier_tests(&self, options: &mut ResultOptions, number: usize) {
        let has_gates = false;
        let mut tests = results_of_tests(self.shared.tests(), has_gates);
        tests.truncate(number - 1);
        let call = self.id();
        let judged: Vec<_> = tests.iter().map(|test| test.judged).collect();
        options.vain_attempts = vain_attempts(&judged, call);
        tests.retain(|test| !test.judged.is_vain_attempt_at(call));
        options.earlier_tests = tests.iter().map(TestOfCommand::earlier_test).collect();
    }

    /// Turns the options for the whole command into those for its test with this number. Returns the directory for
    /// the test's logs.
    fn adapt_options(&self, options: &mut LocalOptions, number: usize) -> OutputDirectory {
        let suite = match name_in_command(&options.command) {
            None if number == 1 => self.script.clone(),
            _ => name_of_test(&options.command),
        };
        let test_name = name_in_suite(&suite, number, &self.script);
        if number > 1 {
            options.test.stage.at = None;
        }
        // `tminus local` counts the tests.
        options.test.result.wanted_tests = options.test.stage.tests.take();
        self.add_earlier_tests(&mut options.test.result, number);
        options.in_command =
            Some(InCommand { test_name, working_directory: self.working_directory.clone() });
        options.command.clone_from(&self.words);
        for (name, value) in &mut options.env {
            // The command may have changed it.
            if let Ok(current) = env::var(name) {
                *value = current;
            }
        }
        // `tminus local` prints the JSON in the end.
        options.test.result.output = Output::Text;
        options.test.result.is_output_of_k6 = true;
        options.test.result.history_socket = Some(self.shared.history_socket());
        options
            .test
            .result
            .unfinished_record
            .clone_from(&self.invocation.unfinished_record);

        let directory =
            prepare_directories(options, || self.invocation.log_directory.clone().into());
        if let Some(results) = &mut options.test.result.results {
            *results = directory_of_test(results, number);
        }
        directory_of_test(&directory, number)
    }
}

/// Changes the environment so that `name` starts the real program, instead of this one.
///
/// # Safety
/// No other thread may be running.
unsafe fn uncover_real_program(name: &str, shared: &CommandDirectory, invocation: &Invocation) {
    let path = env::var_os("PATH").unwrap_or_default();
    let mut directories: Vec<_> = env::split_paths(&path).collect();
    directories
        .retain(|directory| *directory != shared.links() && !directory.as_os_str().is_empty());
    if find_real_program(name).is_none() {
        // The command has looked `k6` up, and then removed the `PATH`.
        directories.extend(env::split_paths(&invocation.search_path));
    }
    let path = env::join_paths(directories).expect("they come from a PATH");
    // SAFETY: the caller guarantees it.
    unsafe {
        env::set_var("PATH", path);
        posing::remove_guard();
        if env::var_os(LOG_OUTPUT) == Some(shared.log_output_of_other_k6()) {
            env::remove_var(LOG_OUTPUT);
        }
    }
}

fn exit_as_shell_would(program: &str, error: &io::Error) -> ! {
    print_error_line(format_args!("error: {program}: {error}"));
    let code = if error.kind() == ErrorKind::NotFound {
        exit::NOT_FOUND
    } else {
        exit::CANNOT_RUN
    };
    process::exit(code.into())
}

/// Stops the test when `tminus local` is stopped or killed.
async fn stop_with_tminus_local(shared: &CommandDirectory) -> ! {
    let mut signals = Signals::listen();
    let tminus_local_stops = async {
        while shared.allows_tests() {
            sleep(POLL_INTERVAL).await;
        }
        // The same signal may be on its way to this process, and a second one would kill the runners.
        sleep(POLL_INTERVAL).await;
    };
    tokio::select! {
        biased;
        // The test has got it too.
        _signal = signals.next() => {}
        () = tminus_local_stops => {
            let _ = raise(Signal::SIGTERM);
        }
    }
    pending().await
}
