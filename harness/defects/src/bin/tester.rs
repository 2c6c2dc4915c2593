//! The `splitbrain` program, for the tests of this package.

fn main() -> std::process::ExitCode {
    splitbrain::main(splitbrain::Registry::default())
}
