//! Follows the tutorial.

use crate::support::Workspace;
use crate::support::markdown::blocks;

/// Makes the change that a block of `-`, `+` and unmarked lines shows.
fn change(text: &str, diff: &str) -> String {
    let side = |gone: char| -> String {
        let lines = diff.lines().filter(|line| !line.starts_with(gone));
        lines
            .map(|line| format!("{}\n", line.get(1..).unwrap_or("")))
            .collect()
    };
    let (old, new) = (side('+'), side('-'));
    assert_eq!(
        text.matches(&old).count(),
        1,
        "there must be one such place:\n{old}"
    );
    text.replace(&old, &new)
}

#[test]
#[ignore = "needs Python; run make test-systems"]
fn every_command_has_the_verdict_that_the_tutorial_shows() {
    let workspace = Workspace::new();
    let (mut command, mut codes) = ("", Vec::new());
    for (language, text) in blocks(include_str!("../../../manual/docs/getting-started/tutorial.md")) {
        match language {
            "python" => workspace.write("kv.py", text),
            "toml" => workspace.write("kv.toml", text),
            "diff" => workspace.write("kv.py", &change(&workspace.read("kv.py"), text)),
            "sh" => command = text.strip_prefix("splitbrain ").unwrap(),
            // The output of the preceding command, which shows its seed.
            "text" => {
                let (_, seed) = text.lines().next().unwrap().rsplit_once("seed ").unwrap();
                let code = i32::from(text.starts_with("✗ violation"));
                workspace.expect(&format!("{command} --seed {seed}"), code);
                codes.push(code);
            }
            other => panic!("unexpected {other} block"),
        }
    }
    assert_eq!(codes, [1, 0, 1, 0]);
}
