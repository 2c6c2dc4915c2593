//! The `splitbrain` command.

fn main() -> std::process::ExitCode {
    splitbrain::main(splitbrain::Registry::default())
}
