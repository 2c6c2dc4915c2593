//! A node without data, which forwards its connections to the server. Relays make a cluster large enough to have a minority.

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;

pub(crate) fn run(address: &str, server: &str) -> io::Result<()> {
    let listener = TcpListener::bind(address)?;
    thread::scope(|scope| {
        for client in listener.incoming() {
            let client = client?;
            // The server may be down, and the client then sees its connection close.
            scope.spawn(move || forward(&client, server).ok());
        }
        Ok(())
    })
}

fn forward(client: &TcpStream, server: &str) -> io::Result<()> {
    let server = &TcpStream::connect(server)?;
    let copy = |mut from: &TcpStream, mut to: &TcpStream| {
        let copied = to.set_nodelay(true).and_then(|()| io::copy(&mut from, &mut to));
        to.shutdown(Shutdown::Both).and(copied).map(drop)
    };
    thread::scope(|scope| {
        scope.spawn(|| copy(client, server));
        copy(server, client)
    })
}
