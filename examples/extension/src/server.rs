//! The system under test. It responds to each line `TAKE` with the next ticket number, and to any other line with `PONG`.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Mutex;

pub fn main(args: &[String]) -> ExitCode {
    let served = match args {
        [address, directory, persist] => serve(address, Path::new(directory), persist == "true"),
        _ => Err(io::Error::other(
            "usage: ticket-server ADDRESS DIRECTORY true|false",
        )),
    };
    if let Err(error) = served {
        eprintln!("error: {error}");
    }
    ExitCode::FAILURE
}

fn serve(address: &str, directory: &Path, persist: bool) -> io::Result<()> {
    std::fs::create_dir_all(directory)?;
    let mut options = File::options();
    let file = options
        .read(true)
        .write(true)
        .create(true)
        .open(directory.join("last"))?;
    File::open(directory)?.sync_all()?;
    let mut bytes = [0; 8];
    file.read_at(&mut bytes, 0)?;
    let (last, file) = (Mutex::new(u64::from_le_bytes(bytes)), persist.then_some(&file));
    let listener = TcpListener::bind(address)?;
    std::thread::scope(|scope| {
        for stream in listener.incoming() {
            let (stream, last) = (stream?, &last);
            scope.spawn(move || respond(&stream, last, file));
        }
        Ok(())
    })
}

fn respond(mut stream: &TcpStream, last: &Mutex<u64>, file: Option<&File>) -> io::Result<()> {
    for line in BufReader::new(stream).lines() {
        let mut response = "PONG\n".to_owned();
        if line? == "TAKE" {
            let mut last = last.lock().expect("no thread panics");
            *last += 1;
            if let Some(file) = file {
                file.write_all_at(&last.to_le_bytes(), 0)?;
                file.sync_data()?;
            }
            response = format!("{last}\n");
        }
        stream.write_all(response.as_bytes())?;
    }
    Ok(())
}
