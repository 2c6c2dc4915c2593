//! The samples of docs/reference/histories.md are what the page says of them.

use std::fs;
use std::io::Write as _;
use std::path::Path;

use serde_json::Value;

use crate::support;

/// What stands before a sample: its format, model and verdict.
const MARK: &str = "<!-- check: ";

#[test]
fn every_sample_of_the_page_is_judged_as_it_says() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/histories.md");
    let page = fs::read_to_string(page).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let mut models = Vec::new();
    for sample in page.split(MARK).skip(1) {
        let (said, rest) = sample.split_once(" -->\n```\n").unwrap();
        let (text, _) = rest.split_once("```").unwrap();
        let [format, model, verdict] = said.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{said}");
        };
        let file = folder.path().join("history");
        fs::write(&file, text).unwrap();
        // Queues look alike.
        let model_option = format!("--model={model}");
        let file = file.to_str().unwrap();
        let found = support::output(&["check", "--json", &model_option, file]);
        let line: Value = serde_json::from_slice(&found.stdout)
            .unwrap_or_else(|error| panic!("{said}: {error}: {found:?}"));
        assert_eq!(
            (&line["format"], &line["model"], &line["verdict"]),
            (&Value::from(format), &Value::from(model), &Value::from(verdict)),
            "{line}"
        );
        models.push(model.to_owned());
    }
    assert!(models.len() >= 11, "only {models:?}");
}

#[test]
fn a_history_comes_from_standard_input_too() {
    let text = WRITE_AND_READ;
    let found = support::output_of(&["check", "--json", "-"], text);
    let line: Value = serde_json::from_slice(&found.stdout).unwrap();
    assert_eq!((&line["file"], &line["verdict"]), (&"-".into(), &"valid".into()));
    let found = support::output_of(&["export", "-", "--to", "native"], text);
    assert!(found.status.success());
    assert!(
        String::from_utf8_lossy(&found.stdout).contains("\"f\":\"write\""),
        "{found:?}"
    );
    let found = support::output_of(&["check", "--witness", "w.json", "-"], text);
    assert_eq!(found.status.code(), Some(2), "{found:?}");
    assert_eq!(
        support::output_of(&["check", "-", "-"], text).status.code(),
        Some(2)
    );
}

/// A violation outranks whatever else goes wrong, and is told.
#[test]
fn a_verdict_is_told_though_what_is_beside_it_cannot_be_written() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("phantom.edn");
    let text = "{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value 7}\n";
    fs::write(&file, text).unwrap();
    let file = file.to_str().unwrap();
    for option in [
        "--html=no/such/folder/page.html",
        "--witness=no/such/folder/w.json",
    ] {
        let found = support::output(&["check", "--json", "--model=register", option, file]);
        assert_eq!(found.status.code(), Some(1), "{option}: {found:?}");
        let line: Value = serde_json::from_slice(&found.stdout).unwrap();
        assert_eq!(line["verdict"], "invalid");
        assert!(
            String::from_utf8_lossy(&found.stderr).contains("error: "),
            "{found:?}"
        );
    }
}

#[test]
fn each_file_has_a_line_whatever_is_wrong_with_it() {
    let folder = tempfile::tempdir().unwrap();
    let good = folder.path().join("good.edn");
    fs::write(&good, WRITE_AND_READ).unwrap();
    let bad = folder.path().join("bad.edn");
    fs::write(&bad, "{:process 0 :type :ok :f :write :value 1}\n").unwrap();
    let (good, bad) = (good.to_str().unwrap(), bad.to_str().unwrap());
    let found = support::output(&["check", "--json", bad, "no/such/file", good]);
    assert_eq!(found.status.code(), Some(2));
    let text = String::from_utf8_lossy(&found.stdout);
    let lines: Vec<Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert!(
        lines[0]["error"].as_str().unwrap().contains("bad.edn:1: "),
        "{text}"
    );
    assert_eq!(lines[1]["file"], "no/such/file");
    assert!(
        lines[1]["error"].is_string() && lines[1].get("verdict").is_none(),
        "{text}"
    );
    assert_eq!(lines[2]["verdict"], "valid");
}

/// The exit code tells of a violation, and hides that another file was never judged.
#[test]
fn several_files_end_with_what_became_of_each() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let write = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n";
    let phantom = "{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value 7}\n";
    let (good, bad) = (
        file("good.edn", WRITE_AND_READ),
        file("bad.edn", &(write.to_owned() + phantom)),
    );
    let expected =
        format!("3 files:\n  1 valid\n  1 invalid: {bad}\n  1 that could not be checked: no/such/file\n");
    let found = support::output(&["check", &bad, "no/such/file", &good]);
    assert_eq!(found.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&found.stdout).ends_with(&expected),
        "{found:?}"
    );
    let found = support::output(&["check", "--json", &bad, "no/such/file", &good]);
    assert_eq!(found.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&found.stderr).ends_with(&expected),
        "{found:?}"
    );
    assert_eq!(String::from_utf8_lossy(&found.stdout).lines().count(), 3);
}

/// A register that is written and read, as Jepsen writes it.
const WRITE_AND_READ: &str = "{:process 0, :type :invoke, :f :write, :value 1}\n{:process 0, :type :ok, :f :write, :value 1}\n\
                              {:process 1, :type :invoke, :f :read, :value nil}\n{:process 1, :type :ok, :f :read, :value 1}\n";

fn line_of(found: &std::process::Output) -> Value {
    serde_json::from_slice(&found.stdout).unwrap_or_else(|error| panic!("{error}: {found:?}"))
}

#[test]
fn a_file_may_be_packed_by_gzip_or_in_utf16() {
    let folder = tempfile::tempdir().unwrap();
    let packed = folder.path().join("history.edn.gz");
    let mut encoder =
        flate2::write::GzEncoder::new(fs::File::create(&packed).unwrap(), flate2::Compression::fast());
    encoder.write_all(WRITE_AND_READ.as_bytes()).unwrap();
    encoder.finish().unwrap();
    let wide = folder.path().join("wide.edn");
    let units = WRITE_AND_READ.encode_utf16();
    fs::write(
        &wide,
        [0xfeff]
            .into_iter()
            .chain(units)
            .flat_map(u16::to_le_bytes)
            .collect::<Vec<u8>>(),
    )
    .unwrap();
    for file in [packed, wide] {
        let line = line_of(&support::output(&["check", "--json", file.to_str().unwrap()]));
        assert_eq!(
            (&line["verdict"], &line["ops"]),
            (&"valid".into(), &2.into()),
            "{line}"
        );
    }
}

/// `store/NAME/TIME` of Jepsen, with a folder for each key in `independent`.
#[test]
fn the_folder_of_a_jepsen_test_stands_for_its_history() {
    let folder = tempfile::tempdir().unwrap();
    let of_keys = folder.path().join("independent");
    for key in ["0", "1"] {
        let of_key = of_keys.join(key);
        fs::create_dir_all(&of_key).unwrap();
        fs::write(of_key.join("history.edn"), WRITE_AND_READ).unwrap();
        fs::write(of_key.join("results.edn"), "{:valid? true}").unwrap();
    }
    let check = |path: &Path| support::output(&["check", "--json", path.to_str().unwrap()]);
    assert_eq!(line_of(&check(&of_keys.join("1")))["verdict"], "valid");
    let found = check(&of_keys);
    assert_eq!(found.status.code(), Some(2));
    let error = line_of(&found)["error"].as_str().unwrap().to_owned();
    assert!(
        error.contains("2 subdirectories with one; check them with"),
        "{error}"
    );
    // A file of this name says what our own runs claim, and nothing in the folder of another tool.
    fs::write(folder.path().join("test.json"), "{}").unwrap();
    // The log says what history.txt does, and history.edn says more than both.
    for (name, format) in [
        ("jepsen.log", "knossos-log"),
        ("history.txt", "knossos-log"),
        ("history.edn", "jepsen-edn"),
    ] {
        let text = match format {
            "jepsen-edn" => WRITE_AND_READ.to_owned(),
            _ => "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\t1\n"
                .to_owned(),
        };
        fs::write(folder.path().join(name), text).unwrap();
        let line = line_of(&check(folder.path()));
        assert_eq!(
            (&line["format"], &line["verdict"]),
            (&format.into(), &"valid".into()),
            "{line}"
        );
    }
}

/// A process that is refused memory ends at once, with all that it was to judge.
#[test]
fn a_history_that_does_not_fit_into_memory_does_not_keep_others_from_being_judged() {
    let folder = tempfile::tempdir().unwrap();
    let (large, small) = (folder.path().join("large.edn"), folder.path().join("small.edn"));
    fs::write(&small, WRITE_AND_READ).unwrap();
    fs::write(&large, WRITE_AND_READ.repeat(100_000)).unwrap();
    let mut command = std::process::Command::new("sh");
    // The limit includes the program itself, whose size depends on the build.
    let limited = format!(
        "ulimit -v $(size {0} | awk 'NR == 2 {{ print int($4 / 1024) + 24000 }}'); exec {0} check --json --jobs 1 \"$@\"",
        env!("CARGO_BIN_EXE_splitbrain")
    );
    command.args(["-c", &limited, "sh"]).args([&large, &small]);
    let found = command.output().unwrap();
    assert_eq!(found.status.code(), Some(2), "{found:?}");
    let text = String::from_utf8_lossy(&found.stdout);
    let lines: Vec<Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert!(
        lines[0]["error"].as_str().unwrap().contains("out of memory"),
        "{text}"
    );
    assert_eq!(lines[1]["verdict"], "valid", "{text}");
}

#[test]
fn without_ops_there_is_no_verdict() {
    for options in [
        &[][..],
        &["--model=set"],
        &["--model=long-fork"],
        &["--model=list-append", "--consistency=serializable"],
        &["--model=queue", "--consistency=eventual"],
    ] {
        let args = [&["check", "--json", "--format=jepsen-edn"], options, &["-"]].concat();
        let found = support::output_of(&args, "{:process :nemesis, :type :info, :f :start}\n");
        assert_eq!(found.status.code(), Some(3), "{options:?}: {found:?}");
        assert_eq!(line_of(&found)["reason"], "there are no ops to check");
    }
}

#[test]
fn a_model_without_transactions_is_rejected_for_sessions() {
    let found = support::output_of(
        &["check", "--format=plume", "--model=long-fork", "-"],
        "w(4,1,0,1)\n",
    );
    assert_eq!(found.status.code(), Some(2), "{found:?}");
    assert!(support::said(&found).contains("omit --model"), "{found:?}");
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_custom_model_does_not_pass_by_reordering_a_process() {
    let directory = tempfile::tempdir().unwrap();
    let model = directory.path().join("cell.py");
    let source = "def initial() -> int:\n    return 0\n\n\
        def step(state: int, op: object) -> tuple:\n    f, key, value = op.value[0]\n    \
        state = value if f == 'w' else state\n    return state, [[f, key, state]]\n";
    fs::write(&model, source).unwrap();
    let exit = |format: &str, text: &str| {
        let arguments = [
            "check",
            "--format",
            format,
            "--model",
            model.to_str().unwrap(),
            "-",
        ];
        support::output_of(&arguments, text).status.code()
    };
    for (value, expected) in [(1, 0), (0, 3), (2, 1)] {
        let txn = |step: &str| format!("{{:process 0 :type :ok :f :txn :value [[{step}]]}}\n");
        let edn = txn(":w 4 1") + &txn(&format!(":r 4 {value}"));
        assert_eq!(exit("jepsen-edn", &edn), Some(expected));
        assert_eq!(
            exit("plume", &format!("w(4,1,0,1)\nr(4,{value},0,2)\n")),
            Some(expected)
        );
    }
}
