//! Tells whether git's rules ignore a file. The program `git` is not needed, because many images for pipelines lack it.
//!
//! git's index is not read, so a file also counts as ignored if someone has committed it against these rules.

use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::{env, fs};

use gix_ignore::Search;
use gix_ignore::glob::pattern::Case;
use gix_ignore::search::Ignore;
use program::read_text;

/// Whether the rules ignore a file in `project`, or a directory on the way to it. Neither path may contain links.
///
/// The `.gitignore` files count even if `project` is no repository, such as a copy of one without its `.git`.
///
/// An ignored directory does not count if it contains the script too, like a hidden one. The files that a bundler has
/// copied to `dist/` beside the script are no more private than their sources. Nor does the script itself count, which
/// may be an archive.
pub fn is_ignored(file: &Path, project: &Path, script: &Path) -> bool {
    let Ok(path_in_project) = file.strip_prefix(project) else {
        return false;
    };
    let mut rules = Rules::new(project);
    let mut path = project.to_owned();
    for name in path_in_project {
        let is_submodule = path != project && path.join(".git").exists();
        if is_submodule {
            rules = Rules::new(&path);
        }
        rules.add_gitignore_of(&path);
        path.push(name);
        // git does not enter an ignored directory, so no rule can include one of its files again.
        if !script.starts_with(&path) && rules.ignore(&path) {
            return true;
        }
    }
    false
}

/// The rules of one repository. Later ones override earlier ones.
struct Rules {
    root: PathBuf,
    search: Search,
    case: Case,
}

impl Rules {
    /// The rules that are not in a `.gitignore`: those of the user, and those of this clone.
    fn new(root: &Path) -> Self {
        let mut rules = Self {
            root: root.to_owned(),
            search: Search::default(),
            case: Case::Sensitive,
        };
        let Some(git_directory) = git_directory_of(root) else {
            return rules;
        };
        // `git init` sets this on macOS.
        if setting("ignoreCase", &git_directory).as_deref() == Some("true") {
            rules.case = Case::Fold;
        }
        let file_of_user = match setting("excludesFile", &git_directory) {
            Some(path) => root.join(expand_tilde(&path)),
            None => xdg_directory().join("ignore"),
        };
        rules.add_file(&file_of_user, root);
        rules.add_file(&git_directory.join("info/exclude"), root);
        rules
    }

    fn add_gitignore_of(&mut self, directory: &Path) {
        self.add_file(&directory.join(".gitignore"), directory);
    }

    /// Adds the rules in a file, which apply to the paths below `directory`. Like git, this skips a file that it cannot
    /// read.
    fn add_file(&mut self, file: &Path, directory: &Path) {
        let Ok(content) = fs::read(file) else {
            return;
        };
        let source = directory.join(".gitignore");
        self.search
            .add_patterns_buffer(&content, source, Some(&self.root), Ignore::default())
            .expect("on Unix, git can represent any path");
    }

    fn ignore(&self, path: &Path) -> bool {
        let relative_path = path.strip_prefix(&self.root).unwrap_or(path);
        let bytes = relative_path.as_os_str().as_bytes();
        self.search
            .pattern_matching_relative_path(bytes.into(), Some(path.is_dir()), self.case)
            .is_some_and(|rule| !rule.pattern.is_negative())
    }
}

/// The directory with a repository's `config` and `info`. `None` if `root` is no repository.
fn git_directory_of(root: &Path) -> Option<PathBuf> {
    let dot_git = root.join(".git");
    if dot_git.is_dir() {
        return Some(dot_git);
    }
    // In a submodule or a worktree, `.git` is a file that names the directory.
    let link = read_text(dot_git).ok()?;
    let own_directory = root.join(link.strip_prefix("gitdir:")?.trim());
    // A worktree shares these files with its repository.
    match read_text(own_directory.join("commondir")) {
        Ok(common_directory) => Some(own_directory.join(common_directory.trim())),
        Err(_) => Some(own_directory),
    }
}

/// A setting of git's section `core`. The repository's configuration overrides the user's, and that the machine's.
/// Files that a configuration includes are not read.
fn setting(name: &str, git_directory: &Path) -> Option<String> {
    let files_of_user = match env::var_os("GIT_CONFIG_GLOBAL") {
        Some(file) => vec![PathBuf::from(file)],
        None => vec![home().join(".gitconfig"), xdg_directory().join("config")],
    };
    let mut files = vec![git_directory.join("config")];
    files.extend(files_of_user);
    files.push(PathBuf::from("/etc/gitconfig"));
    files
        .iter()
        .find_map(|file| setting_in_text(name, &read_text(file).ok()?))
}

fn setting_in_text(name: &str, configuration: &str) -> Option<String> {
    let (_name, value) = configuration
        .lines()
        .filter_map(|line| line.split_once('='))
        .rfind(|(key, _value)| key.trim().eq_ignore_ascii_case(name))?;
    let without_comment = value.split(['#', ';']).next()?;
    Some(without_comment.trim().trim_matches('"').to_owned())
}

fn expand_tilde(path: &str) -> PathBuf {
    match path.strip_prefix("~/") {
        Some(path_at_home) => home().join(path_at_home),
        None => PathBuf::from(path),
    }
}

/// Usually `~/.config/git`.
fn xdg_directory() -> PathBuf {
    match env::var_os("XDG_CONFIG_HOME") {
        Some(directory) if !directory.is_empty() => PathBuf::from(directory).join("git"),
        _ => home().join(".config/git"),
    }
}

fn home() -> PathBuf {
    env::home_dir().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory_of;

    #[test]
    fn a_file_is_ignored_by_the_rules_of_its_own_repository() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        for (name, content) in [
            ("shop/.git/config", "[core]\n\texcludesfile = \"../my rules\" # of ann\n"),
            ("my rules", "mine.json\n/root.json\nshared.json"),
            ("shop/.git/info/exclude", "local.json"),
            ("shop/.gitignore", "*.secret\r\n/top.json\r\nprivate/\r\n!shared.json\r\n{a,b}"),
            ("shop/load/.gitignore", "!test.secret\n/login.json"),
            ("shop/private/.gitignore", "!users.json"),
            ("shop/private/clone/.git/config", ""),
            ("shop/module/.git", "gitdir: ../.git/modules/module\n"),
            ("shop/.git/modules/module/config", "excludesFile = none\nignorecase = true"),
            ("shop/.git/modules/module/info/exclude", "module.json"),
            ("worktree/.git", "gitdir: ../shop/.git/worktrees/worktree\n"),
            ("shop/.git/worktrees/worktree/commondir", "../..\n"),
            ("copy/.gitignore", "login.json"),
        ] {
            fs::create_dir_all(directory_of(&path(name))).unwrap();
            fs::write(path(name), content).unwrap();
        }
        for (file, expected) in [
            ("shop/users.json", false),
            ("shop/load/a.secret", true),
            ("shop/load/A.SECRET", false),
            ("shop/load/test.secret", false),
            ("shop/top.json", true),
            ("shop/load/top.json", false),
            ("shop/load/login.json", true),
            ("shop/login.json", false),
            ("shop/private/users.json", true),
            ("shop/private/clone/users.json", true),
            ("shop/load/private", false),
            ("shop/a", false),
            ("shop/load/local.json", true),
            ("shop/load/mine.json", true),
            ("shop/root.json", true),
            ("shop/shared.json", false),
            ("shop/module/a.secret", false),
            ("shop/module/Module.json", true),
            ("worktree/local.json", true),
            ("worktree/users.json", false),
            ("copy/login.json", true),
            ("copy/users.json", false),
        ] {
            let (project, _path_in_project) = file.split_once('/').unwrap();
            let script = path("shop/load/main.js");
            assert_eq!(is_ignored(&path(file), &path(project), &script), expected, "{file}");
        }
    }

    #[test]
    fn a_directory_with_the_script_makes_no_file_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        fs::write(path(".gitignore"), "dist\nprivate\nmine.json\n*.tar").unwrap();
        for (file, script, expected) in [
            ("dist/login.json", "dist/main.js", false),
            ("dist/data/login.json", "dist/tests/main.js", false),
            ("dist/login.json", "main.js", true),
            ("dist/mine.json", "dist/main.js", true),
            ("dist/private/login.json", "dist/main.js", true),
            ("archive.tar", "archive.tar", false),
        ] {
            let found = is_ignored(&path(file), directory.path(), &path(script));
            assert_eq!(found, expected, "{file} {script}");
        }
    }
}
