//! Builds the shared library that Antithesis SDKs load in a container.

use std::env;
use std::path::Path;

const SOURCE: &str = "src/cluster/container/voidstar.c";

fn main() {
    println!("cargo::rerun-if-changed={SOURCE}");
    let library = Path::new(&env::var_os("OUT_DIR").expect("Cargo sets it")).join("libvoidstar.so");
    let mut compiler = cc::Build::new().debug(false).get_compiler().to_command();
    // Without a C library of its own, it uses that of whichever program loads it: glibc or musl.
    compiler.args([
        "-shared",
        "-nostdlib",
        "-fno-stack-protector",
        "-U_FORTIFY_SOURCE",
        SOURCE,
        "-o",
    ]);
    let status = compiler.arg(library).status().expect("a C compiler is installed");
    assert!(status.success(), "{SOURCE} does not compile");
}
