//! Timer descriptors, POSIX timers and `ITIMER_REAL`. The kernel runs them in the host's time, so the tracer remembers
//! each deadline, and makes the process arm the timer again when its clock changes. Times are in nanoseconds.

use std::collections::HashMap;
use std::os::fd::AsFd;
use std::sync::atomic::Ordering::SeqCst;

use nix::Result;
use nix::errno::Errno;
use nix::libc::{self, c_long, clockid_t};
use nix::unistd::Pid;

use super::timer_access::{Call, Handle, Id, Setting};
use super::tracee::{self, Registers, SECOND, Tracee};
use crate::page::{NEVER, Page, Reading, host};

/// The flag is the same for both kinds of timer that have it.
const ABSOLUTE: u64 = libc::TIMER_ABSTIME as u64;
const WALL_CLOCKS: [clockid_t; 3] = [libc::CLOCK_REALTIME, libc::CLOCK_REALTIME_ALARM, libc::CLOCK_TAI];
const MONOTONIC_CLOCKS: [clockid_t; 3] = [
    libc::CLOCK_MONOTONIC,
    libc::CLOCK_BOOTTIME,
    libc::CLOCK_BOOTTIME_ALARM,
];

/// What a program has asked for.
#[derive(Clone, Copy, Debug)]
struct Request {
    /// The value is a deadline.
    setting: Setting,
    is_wall: bool,
    flags: u64,
}

/// An armed timer.
#[derive(Clone, Copy, Debug)]
struct Timer {
    request: Request,
    page: &'static Page,
    /// The clock when it was armed, and the rate that was assumed.
    armed: Reading,
    rate: i64,
    /// The deadline by the host's monotonic clock. The actual one is later by at most `uncertainty`.
    host: Setting,
    uncertainty: i64,
}

impl Timer {
    fn is_outdated(&self) -> bool {
        let now = self.page.read();
        (self.rate, self.armed.rate) != (self.page.timer_rate.load(SeqCst), now.rate)
            || (self.request.is_wall && self.armed.offset != now.offset)
    }

    /// Whether it expired after its clock had slowed down.
    fn may_have_fired_early(&self) -> bool {
        self.rate > self.page.read().rate && self.host.value <= host(libc::CLOCK_MONOTONIC)
    }
}

/// The timers of one process.
#[derive(Default)]
struct Process {
    armed: HashMap<Id, Timer>,
    /// The clocks of its POSIX timers.
    clocks: HashMap<i32, clockid_t>,
}

/// The timers of all processes of a tracer thread.
#[derive(Default)]
pub(super) struct Timers {
    processes: HashMap<Pid, Process>,
    /// The process of each thread.
    owners: HashMap<Tracee, Pid>,
}

impl Timers {
    pub(super) fn forget(&mut self, tracee: Tracee) {
        self.owners.remove(&tracee);
        self.processes.remove(&tracee.0);
    }

    fn owner(&mut self, tracee: Tracee) -> Pid {
        *self.owners.entry(tracee).or_insert_with(|| {
            tracee
                .fields("status", ["Tgid"], 10)
                .map_or(tracee.0, |[id]| Pid::from_raw(id as i32))
        })
    }

    fn process(&mut self, tracee: Tracee) -> &mut Process {
        let owner = self.owner(tracee);
        self.processes.entry(owner).or_default()
    }

    /// Executes the call at whose seccomp stop the thread is.
    pub(super) fn intercept(
        &mut self,
        tracee: Tracee,
        registers: Registers,
        page: &'static Page,
    ) -> Result<()> {
        let (number, arguments) = (registers.orig_rax.cast_signed(), tracee::arguments(&registers));
        let call = |number, arguments| tracee.replace_call(registers, number, arguments);
        let result = self
            .process(tracee)
            .execute(tracee, &call, page, number, arguments);
        if result == Err(Errno::ESRCH) {
            return Err(Errno::ESRCH);
        }
        // The call is skipped if it has not been made.
        tracee.set_registers(Registers {
            orig_rax: tracee::NO_CALL,
            rax: tracee::encoded(result),
            ..registers
        })
    }

    /// The processes with a timer that does not reflect the last change of its clock.
    pub(super) fn outdated(&mut self) -> Vec<Pid> {
        let now = host(libc::CLOCK_MONOTONIC);
        let mut outdated = Vec::new();
        for (pid, process) in &mut self.processes {
            process.armed.retain(|_, timer| {
                timer.host.interval > 0
                    || timer.host.value + timer.uncertainty > now
                    || timer.may_have_fired_early()
            });
            outdated.extend(process.armed.values().any(Timer::is_outdated).then_some(*pid));
        }
        outdated
    }

    /// Makes an interrupted thread arm the outdated timers of its process again, with the `syscall` instruction at that
    /// address. Returns whether one may have fired early.
    pub(super) fn rearm(&mut self, tracee: Tracee, syscall: u64) -> Result<bool> {
        let (registers, owner) = (tracee.registers()?, Tracee(self.owner(tracee)));
        let process = self.process(tracee);
        let outdated: Vec<(Id, Timer)> = process.armed.extract_if(|_, timer| timer.is_outdated()).collect();
        let is_late = outdated.iter().any(|(_, timer)| timer.may_have_fired_early());
        let mask = tracee.swap_signal_mask(u64::MAX)?;
        let call = |number, arguments| tracee.call(registers, syscall, number, arguments);
        for (id, timer) in outdated {
            // A descriptor cannot be duplicated if it is closed, or if the first thread has exited.
            let duplicate = match id {
                Id::File(file) => owner.descriptor(file).ok(),
                _ => None,
            };
            let handle = Handle::new(id, tracee, &call, duplicate.as_ref().map(AsFd::as_fd));
            // Other errors mean that the timer has been closed or deleted.
            if process.rearm(handle, &timer) == Err(Errno::ESRCH) {
                return Err(Errno::ESRCH);
            }
        }
        tracee.swap_signal_mask(mask)?;
        tracee.set_registers(registers).map(|()| is_late)
    }
}

impl Process {
    fn clock(&self, handle: Handle<'_>) -> Option<clockid_t> {
        match handle.id {
            Id::File(_) => handle.field("clockid").map(|it| it as clockid_t),
            Id::Posix(timer) => self.clocks.get(&timer).copied(),
            Id::Real => None,
        }
    }

    fn execute(
        &mut self,
        tracee: Tracee,
        call: Call<'_>,
        page: &'static Page,
        number: c_long,
        arguments: [u64; 6],
    ) -> Result<u64> {
        let [first, second, third, fourth, ..] = arguments;
        let id = first as i32;
        let is_virtual = |clock| WALL_CLOCKS.contains(clock) || MONOTONIC_CLOCKS.contains(clock);
        let is_posix = self.clocks.get(&id).is_some_and(is_virtual);
        let (id, flags, new, old) = match number {
            libc::SYS_timerfd_settime => (Id::File(id), second, Some(third), fourth),
            libc::SYS_timerfd_gettime if second != 0 => (Id::File(id), 0, None, second),
            libc::SYS_timer_settime if is_posix => (Id::Posix(id), second, Some(third), fourth),
            libc::SYS_timer_gettime if is_posix && second != 0 => (Id::Posix(id), 0, None, second),
            libc::SYS_setitimer => (Id::Real, 0, Some(second), third),
            libc::SYS_getitimer if second != 0 => (Id::Real, 0, None, second),
            libc::SYS_alarm => {
                let setting = Setting {
                    interval: 0,
                    value: i64::from(first as u32) * SECOND,
                };
                let left = self
                    .set(Handle::new(Id::Real, tracee, call, None), page, 0, setting)?
                    .value;
                // The kernel rounds to the nearest second, but never to 0.
                return Ok(((left + SECOND / 2) / SECOND).max(left.signum()) as u64);
            }
            libc::SYS_timer_create => {
                call(number, arguments)?;
                let timer = tracee.read(third & !7)? >> (8 * (third & 7));
                self.clocks.insert(timer as i32, id);
                return Ok(0);
            }
            _ => return call(number, arguments),
        };
        let handle = Handle::new(id, tracee, call, None);
        let previous = match new.map(|address| id.read(tracee, address)) {
            None => handle.get().map(|it| to_virtual(it, self.armed.get(&id), page))?,
            Some(Some(setting)) => self.set(handle, page, flags, setting)?,
            // setitimer(2) takes a null pointer for zeros.
            Some(None) if (id, new) == (Id::Real, Some(0)) => {
                self.set(handle, page, 0, Setting::default())?
            }
            Some(None) => return call(number, arguments),
        };
        if old != 0 {
            id.write(tracee, old, previous).map_err(|_| Errno::EFAULT)?;
        }
        Ok(0)
    }

    /// Arms or disarms a timer for the program, and returns the old setting.
    fn set(
        &mut self,
        handle: Handle<'_>,
        page: &'static Page,
        flags: u64,
        mut setting: Setting,
    ) -> Result<Setting> {
        let previous = self.armed.get(&handle.id).copied();
        let old = if setting.value == 0 {
            setting.interval = page.to_host(setting.interval, page.timer_rate.load(SeqCst));
            handle
                .set(flags, setting)
                .inspect(|_| _ = self.armed.remove(&handle.id))
        } else {
            let is_absolute = flags & ABSOLUTE != 0;
            let is_wall = is_absolute && self.clock(handle).is_some_and(|it| WALL_CLOCKS.contains(&it));
            if !is_absolute {
                setting.value = (setting.value + page.read().monotonic).min(NEVER);
            }
            self.arm(
                handle,
                page,
                Request {
                    setting,
                    is_wall,
                    flags,
                },
                0,
            )
        };
        Ok(to_virtual(old?, previous.as_ref(), page))
    }

    /// Returns the old setting in the host's time. `unread` earlier expirations of a periodic timer are added to its count.
    fn arm(
        &mut self,
        handle: Handle<'_>,
        page: &'static Page,
        mut request: Request,
        unread: i64,
    ) -> Result<Setting> {
        let (id, rate, armed) = (handle.id, page.timer_rate.load(SeqCst), page.read());
        let now = armed.monotonic + if request.is_wall { armed.offset } else { 0 };
        let Setting { interval, value } = &mut request.setting;
        let host_interval = (page.to_host(*interval, rate) + id.unit() - 1) / id.unit() * id.unit();
        let mut missed = unread;
        // The kernel counts the periods of a deadline in the past.
        let clock = (*interval > 0 && (unread > 0 || *value <= now))
            .then(|| self.clock(handle))
            .flatten();
        if clock.is_some() && *value <= now {
            let periods = (now - *value) / *interval + 1;
            (*value, missed) = (*value + periods * *interval, missed + periods);
        }
        let (left, start) = (
            page.to_host(*value - now, rate).max(1),
            host(libc::CLOCK_MONOTONIC),
        );
        let (flags, first) = match clock {
            None => (request.flags & !ABSOLUTE, left),
            Some(clock) => {
                let next = host(clock) + left;
                (
                    request.flags | ABSOLUTE,
                    next - missed.min((next - 1) / host_interval) * host_interval,
                )
            }
        };
        let old = handle.set(
            flags,
            Setting {
                interval: host_interval,
                value: first,
            },
        )?;
        let uncertainty = host(libc::CLOCK_MONOTONIC) - start + id.unit();
        let host = Setting {
            interval: host_interval,
            value: start + left,
        };
        self.armed.insert(
            id,
            Timer {
                request,
                page,
                armed,
                rate,
                host,
                uncertainty,
            },
        );
        Ok(old)
    }

    fn rearm(&mut self, handle: Handle<'_>, timer: &Timer) -> Result<()> {
        let id = handle.id;
        let (before, actual) = (host(libc::CLOCK_MONOTONIC), handle.get()?);
        let deadlines = before + actual.value - timer.uncertainty
            ..=host(libc::CLOCK_MONOTONIC) + actual.value + id.unit();
        // It may have expired, or have been set through another descriptor.
        if actual.interval != timer.host.interval
            || (actual.interval == 0 && (actual.value == 0 || !deadlines.contains(&timer.host.value)))
        {
            return Ok(());
        }
        let (mut request, mut unread) = (timer.request, 0);
        if actual.interval > 0 {
            unread = handle.take_expirations();
            // Once it is disarmed, the number of periods that have passed is final.
            let left = handle.set(0, Setting::default())?.value;
            let next = host(libc::CLOCK_MONOTONIC)
                + if left > 0 {
                    left + id.unit()
                } else {
                    actual.interval
                };
            let periods = (next - timer.host.value).max(0) / actual.interval;
            request.setting.value += periods * request.setting.interval;
        }
        self.arm(handle, timer.page, request, unread).map(drop)
    }
}

/// Converts a setting that the kernel has returned. `timer` has the exact interval.
fn to_virtual(setting: Setting, timer: Option<&Timer>, page: &Page) -> Setting {
    let timer = timer.filter(|timer| timer.host.interval == setting.interval);
    let rate = timer.map_or_else(|| page.timer_rate.load(SeqCst), |timer| timer.rate);
    Setting {
        interval: timer.map_or_else(
            || page.to_virtual(setting.interval, rate),
            |it| it.request.setting.interval,
        ),
        // Zero would mean that it is disarmed.
        value: page.to_virtual(setting.value, rate).max(setting.value.signum()),
    }
}
