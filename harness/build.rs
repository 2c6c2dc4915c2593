//! Links a smaller program that starts faster, if the linker can.

use std::env;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

/// The first avoids 86,000 relocations at each start, and gives up the address randomization of the executable. The second merges identical functions, which GNU ld cannot do.
const LINKER_OPTIONS: [&str; 2] = ["-no-pie", "-Wl,--icf=all"];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let variable = |name: &str| env::var(name).expect("Cargo sets it");
    // Other flags or another linker could contradict these options.
    let is_customized =
        !variable("CARGO_ENCODED_RUSTFLAGS").is_empty() || env::var_os("RUSTC_LINKER").is_some();
    let target = variable("TARGET");
    if is_customized || target != variable("HOST") || !target.ends_with("-gnu") {
        return;
    }
    let directory = PathBuf::from(variable("OUT_DIR"));
    let (source, program) = (directory.join("probe.rs"), directory.join("probe"));
    fs::write(&source, "fn main() {}").expect("the build directory is writable");
    let succeeds = |command: &mut Command| command.output().is_ok_and(|output| output.status.success());
    for option in LINKER_OPTIONS {
        let mut rustc = Command::new(variable("RUSTC"));
        rustc
            .arg(&source)
            .arg("-o")
            .arg(&program)
            .arg(format!("-Clink-arg={option}"));
        if succeeds(&mut rustc) && succeeds(&mut Command::new(&program)) {
            println!("cargo::rustc-link-arg-bins={option}");
        }
    }
}
