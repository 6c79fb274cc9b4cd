//! Both programs on this machine, with the real k6 and chronyd: `make test`.

mod added_thresholds;
mod agent;
mod alone;
mod bundle;
mod clock;
mod command_once;
mod commands;
mod compare;
mod connects_like_kubectl;
mod counted_rate;
mod endings;
#[path = "../both/entrypoint_shapes.rs"]
mod entrypoint_shapes;
mod entrypoints;
mod executors;
mod find_limit;
mod first_commands;
mod forged_reports;
mod gates;
mod generated_loads;
mod green_builds;
mod handle_summary;
mod hangs;
mod healthy_scripts;
mod history;
mod home_directory;
mod in_an_image;
mod interleaving;
mod journeys;
mod killed_runner;
mod late_load;
mod lesson;
#[path = "../both/lesson_page.rs"]
mod lesson_page;
mod live_screen;
mod long_tests;
mod manual;
mod manual_commands;
#[path = "../both/manual_lines.rs"]
mod manual_lines;
#[path = "../both/manual_reader.rs"]
mod manual_reader;
mod merged_result;
mod metric_types;
mod old_container;
mod once_per_test;
mod over_time;
mod plain_k6_answers;
mod published_time;
mod random_scripts;
mod requests_by_load;
mod script_environment;
mod script_output;
mod setup_once;
mod several_scripts;
mod shared_ntp_server;
mod shared_store;
mod split;
#[path = "../both/stage_failures.rs"]
mod stage_failures;
mod start_command;
mod start_only;
mod start_only_history;
mod start_precision;
mod steps;
mod stop_if_missed;
mod summary_schema;
mod teardown;
mod test_data;
mod totals;
mod unlike_scripts;
mod verdict;
mod warm_up;
mod warnings;
mod what_happened;
mod wrong_clocks;
