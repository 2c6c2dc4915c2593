//! Builds the replacement vDSO. It is empty on architectures without virtual clocks.

use std::path::Path;
use std::{env, fs};

fn main() {
    println!("cargo::rerun-if-changed=vdso");
    let image = Path::new(&env::var_os("OUT_DIR").expect("Cargo sets it")).join("vdso.so");
    if env::var("CARGO_CFG_TARGET_ARCH").is_ok_and(|arch| arch != "x86_64") {
        return fs::write(image, "").expect("OUT_DIR is writable");
    }
    // The user's CFLAGS do not apply: this code runs without a C library, and must preserve the vector registers.
    let status = std::process::Command::new(cc::Build::new().get_compiler().path())
        .args([
            "-std=gnu11",
            "-O2",
            "-Wall",
            "-Wextra",
            "-fPIC",
            "-shared",
            "-nostdlib",
            "-ffreestanding",
        ])
        .args([
            "-mgeneral-regs-only",
            "-fno-stack-protector",
            "-fcf-protection=none",
        ])
        .args(["-Wl,-T,vdso/vdso.ld,-e,timed_entry,-soname,linux-vdso.so.1,--hash-style=both,-Bsymbolic"])
        .args(["-Wl,--no-undefined,--eh-frame-hdr,--build-id=none,-s"])
        .args(["calls.c", "clock.c", "entry.S", "files.c", "waits.c"].map(|file| format!("vdso/{file}")))
        .arg("-o")
        .arg(image)
        .status();
    assert!(
        status.expect("a C compiler is installed").success(),
        "the vDSO does not compile"
    );
}
