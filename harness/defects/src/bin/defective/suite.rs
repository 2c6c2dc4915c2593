//! The commands of a test suite, written as its author would: the driver tolerates an unavailable server, and the final check does not.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

const TIMEOUT: Duration = Duration::from_secs(2);
const ELEMENTS_PER_COMMAND: usize = 20;

fn call(address: &str, body: &Value) -> io::Result<Value> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(format!("{}\n", json!({"body": body})).as_bytes())?;
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line)?;
    Ok(serde_json::from_str::<Value>(&line)?["body"].take())
}

/// Fails unless the set has the element exactly once.
fn require_once(set: &Value, element: &str) -> io::Result<()> {
    let elements = set["value"].as_array().into_iter().flatten();
    match elements.filter(|it| *it == element).count() {
        1 => Ok(()),
        count => Err(io::Error::other(format!("the set has {element} {count} times"))),
    }
}

fn read(address: &str) -> io::Result<Value> {
    call(address, &json!({"type": "read", "workload": "set"}))
}

/// Adds some elements, and records the acknowledged ones in `file`.
pub(crate) fn add(address: &str, file: &Path) -> io::Result<()> {
    let mut acknowledged = File::options().create(true).append(true).open(file)?;
    for index in 0..ELEMENTS_PER_COMMAND {
        let element = format!("{}-{index}-{:?}", std::process::id(), SystemTime::now());
        if call(address, &json!({"type": "add", "element": element})).is_err() {
            break;
        }
        acknowledged.write_all(format!("{element}\n").as_bytes())?;
        if let Ok(set) = read(address) {
            require_once(&set, &element)?;
        }
    }
    Ok(())
}

/// Checks that the set has every acknowledged element.
pub(crate) fn check(address: &str, file: &Path) -> io::Result<()> {
    let set = read(address)?;
    fs::read_to_string(file)?
        .lines()
        .try_for_each(|element| require_once(&set, element))
}
