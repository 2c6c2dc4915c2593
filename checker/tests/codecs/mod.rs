//! Histories of other tools: found out, read, refused by line, written and read back.

mod completions;
mod logs;
mod reading;
mod sessions;
mod values;
mod writing;

use splitbrain_checker::call::Calls;
use splitbrain_checker::codec::{Content, Format, Imported, export_calls, read_bytes};

const JEPSEN: &str = r#"; a comment
{:process 0, :type :invoke, :f :write, :value [7 1], :time 10, :index 0}
#jepsen.history.Op{:index 1, :time 20, :type :invoke, :process 1, :f :read, :value [7 nil]}
{:value :anything, :f :start, :process :nemesis, :type :info, :time 25}
{:type :ok, :process 0, :f :write, :value [7 1], :time 30N, :extra #{1 #inst "2020-01-01"}}
{:type :info, :process 1, :f :read, :value [7 nil], :time 40, :error :timeout}
{:type :invoke, :process 1, :f :cas, :value [7 [1 2]], :time 50}
{:type :fail, :process 1, :f :cas, :value [7 [1 2]], :time 60, :error [:missing "x"]}
{:type :invoke, :process 2, :f :read, :value [7 nil], :time 70}
"#;

fn calls(text: &str, format: Format) -> Calls {
    match read(text, format) {
        Ok(Imported {
            content: Content::Calls(calls),
            ..
        }) => calls,
        other => panic!("{other:?}"),
    }
}

fn read(text: &str, format: Format) -> Result<Imported, String> {
    read_bytes(text.as_bytes(), format, "h").map_err(|error| error.to_string())
}

fn exported(calls: &Calls, format: Format) -> String {
    let mut text = Vec::new();
    export_calls(calls, format, &mut text).expect("memory takes all");
    String::from_utf8(text).expect("it is text")
}
