//! A ring buffer into which the kernel copies packet headers (packet(7), `TPACKET_V3`).
//!
//! Reading needs no system call per packet, and the ring holds half a second of a busy cluster's traffic, whereas a
//! socket buffer holds a few hundredths. The crates for such rings capture only one interface each and have unstable
//! APIs, so the few calls are made here.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::ptr::{self, NonNull};
use std::slice;
use std::sync::atomic::{AtomicU32, Ordering};

use nix::errno::Errno;
use nix::libc::{self, c_int, c_void};
use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

/// The kernel hands over a block when it is full or [`BLOCK_MS_MAX`] old.
const BLOCK_BYTES: usize = 1 << 16;
const BLOCKS: usize = 64;
/// The longest time for which the kernel keeps a block that has packets, in milliseconds.
pub(super) const BLOCK_MS_MAX: u32 = 10;
/// It only needs to divide the block size, because this version of the ring packs frames of any length.
const FRAME_BYTES: usize = 1 << 11;
/// The offsets in `tpacket_block_desc` of the status, the packet count and the first packet's offset.
const BLOCK_STATUS: usize = 8;
const BLOCK_PACKETS: usize = 12;
const BLOCK_FIRST: usize = 16;
/// The offsets in `tpacket3_hdr` of the next packet's offset, the timestamp, the captured length and the frame's
/// offset.
const PACKET_NEXT: usize = 0;
const PACKET_SECONDS: usize = 4;
const PACKET_NANOSECONDS: usize = 8;
const PACKET_KEPT: usize = 12;
const PACKET_FRAME: usize = 24;

/// The ring, and the socket that fills it.
#[derive(Debug)]
pub(super) struct Ring {
    socket: OwnedFd,
    memory: NonNull<u8>,
    /// The block that the kernel fills next.
    next: usize,
}

// SAFETY: the memory belongs to this value alone, and the kernel does not care which thread reads it.
unsafe impl Send for Ring {}

/// The captured part of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Frame<'a> {
    /// Its arrival time, in nanoseconds of the wall clock.
    pub(super) unix_ns: u64,
    /// Its first bytes, from the Ethernet header on.
    pub(super) bytes: &'a [u8],
}

impl Ring {
    /// Captures the incoming packets that pass `filter`, on all interfaces of the calling thread's network namespace.
    /// The filter also sets the capture length.
    ///
    /// # Errors
    /// If the kernel refuses the socket or the ring, for example to a user without privileges in the namespace.
    pub(super) fn open(filter: &[libc::sock_filter]) -> io::Result<Self> {
        let socket = socket(
            AddressFamily::Packet,
            SockType::Raw,
            SockFlag::SOCK_CLOEXEC,
            SockProtocol::EthAll,
        )?;
        let program = libc::sock_fprog {
            len: filter.len() as u16,
            filter: filter.as_ptr().cast_mut(),
        };
        set(&socket, libc::SOL_SOCKET, libc::SO_ATTACH_FILTER, &program)?;
        // A packet enters one port of the bridge and leaves by another, so capture it only on entry.
        let yes: c_int = 1;
        set(&socket, libc::SOL_PACKET, libc::PACKET_IGNORE_OUTGOING, &yes)?;
        let version = libc::tpacket_versions::TPACKET_V3 as c_int;
        set(&socket, libc::SOL_PACKET, libc::PACKET_VERSION, &version)?;
        let ring = libc::tpacket_req3 {
            tp_block_size: BLOCK_BYTES as u32,
            tp_block_nr: BLOCKS as u32,
            tp_frame_size: FRAME_BYTES as u32,
            tp_frame_nr: (BLOCK_BYTES / FRAME_BYTES * BLOCKS) as u32,
            tp_retire_blk_tov: BLOCK_MS_MAX,
            tp_sizeof_priv: 0,
            tp_feature_req_word: 0,
        };
        // This also discards what came before the filter was there.
        set(&socket, libc::SOL_PACKET, libc::PACKET_RX_RING, &ring)?;
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: the kernel chooses the place, so no other memory is touched.
        let memory = unsafe {
            libc::mmap(
                ptr::null_mut(),
                BLOCK_BYTES * BLOCKS,
                access,
                libc::MAP_SHARED,
                socket.as_raw_fd(),
                0,
            )
        };
        if memory == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let memory = NonNull::new(memory.cast()).ok_or(io::ErrorKind::OutOfMemory)?;
        Ok(Self {
            socket,
            memory,
            next: 0,
        })
    }

    /// Passes on the packets that arrived since the last call, except those of the last [`BLOCK_MS_MAX`].
    pub(super) fn read(&mut self, mut take: impl FnMut(Frame<'_>)) {
        // Read at most one lap, because the kernel may fill the ring as fast as it is read.
        for _ in 0..BLOCKS {
            // SAFETY: `next` is below BLOCKS, so the block lies within the memory. Its status is an aligned word that this process and
            // the kernel only ever access as a whole.
            let (block, status) = unsafe {
                let block = self.memory.add(self.next * BLOCK_BYTES);
                (
                    block,
                    AtomicU32::from_ptr(block.add(BLOCK_STATUS).cast().as_ptr()),
                )
            };
            if status.load(Ordering::Acquire) & libc::TP_STATUS_USER == 0 {
                return;
            }
            // SAFETY: the kernel does not write to a block of this status until it is given back below, after the last use.
            let bytes = unsafe { slice::from_raw_parts(block.as_ptr(), BLOCK_BYTES) };
            frames(bytes).for_each(&mut take);
            status.store(libc::TP_STATUS_KERNEL, Ordering::Release);
            self.next = (self.next + 1) % BLOCKS;
        }
    }

    /// The number of packets that were dropped for lack of space since the last call.
    ///
    /// # Errors
    /// If the kernel does not return the statistics.
    pub(super) fn take_missed(&self) -> io::Result<u64> {
        let mut statistics = libc::tpacket_stats_v3 {
            tp_packets: 0,
            tp_drops: 0,
            tp_freeze_q_cnt: 0,
        };
        let mut length = size_of_val(&statistics) as libc::socklen_t;
        // SAFETY: the kernel writes at most `length` bytes to `statistics`, which is plain data.
        Errno::result(unsafe {
            libc::getsockopt(
                self.socket.as_raw_fd(),
                libc::SOL_PACKET,
                libc::PACKET_STATISTICS,
                ptr::from_mut(&mut statistics).cast::<c_void>(),
                &mut length,
            )
        })?;
        Ok(statistics.tp_drops.into())
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        // SAFETY: this is the memory that was mapped, and nobody has a reference to it. It cannot fail.
        unsafe { libc::munmap(self.memory.as_ptr().cast(), BLOCK_BYTES * BLOCKS) };
    }
}

/// Sets an option of the socket.
fn set<T>(socket: &OwnedFd, level: c_int, option: c_int, value: &T) -> io::Result<()> {
    let length = size_of::<T>() as libc::socklen_t;
    // SAFETY: the kernel reads `length` bytes of `value`, and what that points to, which outlives the call.
    Errno::result(unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            option,
            ptr::from_ref(value).cast::<c_void>(),
            length,
        )
    })?;
    Ok(())
}

/// The packets of a block.
fn frames(block: &[u8]) -> impl Iterator<Item = Frame<'_>> {
    let mut left = word(block, BLOCK_PACKETS).unwrap_or(0);
    let mut at = word(block, BLOCK_FIRST).unwrap_or(0) as usize;
    std::iter::from_fn(move || {
        left = left.checked_sub(1)?;
        let packet = block.get(at..)?;
        at += word(packet, PACKET_NEXT)? as usize;
        let begin = usize::from(u16::from_ne_bytes(
            packet.get(PACKET_FRAME..PACKET_FRAME + 2)?.try_into().ok()?,
        ));
        let seconds = u64::from(word(packet, PACKET_SECONDS)?);
        Some(Frame {
            unix_ns: seconds * 1_000_000_000 + u64::from(word(packet, PACKET_NANOSECONDS)?),
            bytes: packet.get(begin..begin + word(packet, PACKET_KEPT)? as usize)?,
        })
    })
}

fn word(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}
