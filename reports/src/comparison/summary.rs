//! The summary at the top of a comparison: the guarantee and cost of each read mode, as a few sentences and a
//! table.

use super::matrix::{self, CellView, model_held};
use super::overall::{Mode, modes};
use super::results::Comparison;
use super::results::{SLOTS_MIN, Slots};
use crate::format::{count, duration_ms};
use crate::page::{Badge, claim_badge};
use crate::results::ClaimVerdict;

const VIOLATED: &str = "Claims violated:";

/// The summary as the page shows it.
pub(super) struct Summary<'a> {
    /// Whether the table shows staleness.
    pub(super) tells_staleness: bool,
    pub(super) sentences: Vec<Sentence>,
    pub(super) lines: Vec<Line<'a>>,
}

/// A statement about several read modes, or about writes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Sentence {
    /// Its first words, which are emphasized.
    pub(super) lead: &'static str,
    pub(super) text: String,
}

/// A read mode in the table.
pub(super) struct Line<'a> {
    pub(super) mode: Mode<'a>,
    pub(super) badge: Badge,
    /// Its claim, as in the terminal, or what held instead.
    pub(super) guarantee: String,
    /// Another model that held too. The system does not promise it.
    pub(super) stronger: Option<String>,
    pub(super) oldest: String,
    pub(super) median: String,
    /// The round trips, bytes and syncs of a read.
    pub(super) cost: [String; 3],
    pub(super) serves_alone: String,
    pub(super) cut_off: String,
    /// Its row of the matrix.
    pub(super) cells: Vec<CellView<'a>>,
}

impl<'a> Summary<'a> {
    pub(super) fn missing_costs(&self) -> Option<String> {
        super::missing_costs(self.lines.iter().map(|line| &line.mode))
    }

    pub(super) fn has_costs(&self) -> bool {
        self.lines.iter().any(|it| !it.mode.costs.is_empty())
    }

    pub(super) fn has_isolations(&self) -> bool {
        self.lines.iter().any(|it| !it.mode.isolations.is_empty())
    }

    pub(super) fn new(comparison: &'a Comparison) -> Self {
        let modes = modes(comparison);
        Self {
            tells_staleness: comparison.tells_staleness(),
            sentences: sentences(comparison, &modes),
            lines: (modes.into_iter().enumerate())
                .map(|(row, mode)| Line::new(comparison, row, mode))
                .collect(),
        }
    }
}

impl<'a> Line<'a> {
    fn new(comparison: &'a Comparison, row: usize, mode: Mode<'a>) -> Self {
        let cells = matrix::cells(comparison, row, &mode);
        Self {
            badge: claim_badge(mode.verdict),
            stronger: (mode.held.as_deref())
                .filter(|held| mode.verdict == ClaimVerdict::Valid && *held != mode.claim)
                .map(|held| model_held(held, mode.clients_moved)),
            guarantee: match (&mode.held, mode.verdict) {
                // It violated its claim only together with other modes, or in a run that counts for no figure.
                (Some(held), ClaimVerdict::Invalid) if *held == mode.claim => format!("not {held}"),
                (held, ClaimVerdict::Invalid) => {
                    format!("{}, claimed {}", held.as_deref().unwrap_or("nothing"), mode.claim)
                }
                (_, ClaimVerdict::Valid) => model_held(mode.claim, mode.clients_moved),
                (_, ClaimVerdict::Unknown) => format!("{}, undecided", mode.claim),
            },
            oldest: match (mode.reads, mode.stale_reads) {
                (0, _) => "–".into(),
                (_, 0) if cells.iter().any(|view| view.cell.refuted.is_some()) => "only in scenarios".into(),
                (_, 0) => "none".into(),
                _ => format!("up to {}", whole(&duration_ms(mode.oldest_ms))),
            },
            median: match mode.is_overloaded {
                true => "withheld".into(),
                false => median([&mode].into_iter()).unwrap_or_else(|| "–".into()),
            },
            cost: mode.cost().unwrap_or_else(|| ["–"; 3].map(str::to_owned)),
            serves_alone: mode.serves_alone().unwrap_or_else(|| "–".into()),
            cut_off: match mode.availability() {
                Some(slots) => whole_percent(slots),
                None if mode.without_quorum.total == 0 => "–".into(),
                None if mode.is_overloaded => "withheld".into(),
                None => "not enough data".into(),
            },
            mode,
            cells,
        }
    }
}

/// How the read modes differ and what each guarantee costs, in a few sentences of plain text.
#[must_use]
pub fn findings(comparison: &Comparison) -> Vec<String> {
    let sentences = sentences(comparison, &modes(comparison)).into_iter();
    sentences
        .map(|Sentence { lead, text }| format!("{lead} {text}"))
        .collect()
}

fn sentences(comparison: &Comparison, modes: &[Mode<'_>]) -> Vec<Sentence> {
    let of = |verdict| modes.iter().filter(move |mode| mode.verdict == verdict);
    let kept = |wanted: fn(&Mode<'_>) -> bool| -> Vec<&Mode<'_>> {
        let kept = of(ClaimVerdict::Valid).filter(|mode| mode.reads > 0);
        kept.filter(|mode| wanted(mode)).collect()
    };
    let broken: Vec<&Mode<'_>> = of(ClaimVerdict::Invalid).collect();
    let unsure: Vec<&Mode<'_>> = of(ClaimVerdict::Unknown).collect();
    let newest = kept(|mode| mode.is_linearizable());
    let unseen = kept(|mode| !mode.is_linearizable() && mode.stale_reads == 0);
    let old = kept(|mode| mode.stale_reads > 0);
    let mut sentences = Vec::new();
    let invariants = comparison.violated_invariants();
    if !invariants.is_empty() {
        let of_modes = (!broken.is_empty()).then(|| names(&broken));
        let others = invariants
            .iter()
            .map(|(system, subject)| format!("{system} ({subject})"));
        sentences.push(Sentence {
            lead: VIOLATED,
            text: format!(
                "{}.",
                Vec::from_iter(of_modes.into_iter().chain(others)).join("; ")
            ),
        });
    }
    let mut say = |lead, modes: &[&Mode<'_>], more: &str| {
        if !modes.is_empty() {
            let median = median(modes.iter().copied());
            let median = median.map_or_else(String::new, |median| format!(" Median read latency: {median}."));
            let text = format!("{}.{more}{median}", names(modes));
            sentences.push(Sentence { lead, text });
        }
    };
    if invariants.is_empty() {
        say(VIOLATED, &broken, "");
    }
    say(
        "Undecided:",
        &unsure,
        " The tables of the report give the reasons.",
    );
    if !comparison.tells_staleness() {
        let all = kept(|_| true);
        say("Claims satisfied:", &all, "");
        sentences.extend(cut_off(comparison, &[("reads", &all)]));
        return sentences;
    }
    if !comparison.scenarios.is_empty() {
        sentences.extend(super::findings::sentences(comparison, &kept(|_| true)));
        sentences.extend(writes(comparison));
        return sentences;
    }
    say("Linearizable in these runs:", &newest, "");
    say("No stale reads observed:", &unseen, "");
    let oldest = old.iter().map(|mode| mode.oldest_ms).fold(0.0, f64::max);
    let oldest = format!(" Reads were stale by up to {}.", whole(&duration_ms(oldest)));
    say("Stale reads, allowed by the claim:", &old, &oldest);
    let others: Vec<&Mode<'_>> = unseen.into_iter().chain(old).collect();
    let reads = [("linearizable reads", &*newest), ("weaker reads", &others)];
    sentences.extend(cut_off(comparison, &reads));
    sentences.extend(writes(comparison));
    sentences
}

/// The availability of nodes that were partitioned from the majority, for each group of reads and for writes.
fn cut_off(comparison: &Comparison, reads: &[(&str, &[&Mode<'_>])]) -> Option<Sentence> {
    let of = |modes: &[&Mode<'_>]| range(modes.iter().map(|mode| mode.without_quorum));
    let updates = comparison.settings.iter().flat_map(|setting| &setting.updates);
    let updates = updates.map(|updates| updates.availability.without_quorum);
    let reads = reads.iter().map(|(what, modes)| (*what, of(modes)));
    let parts = reads
        .chain([("writes", range(updates))])
        .filter_map(|(what, share)| Some(format!("{what} {}", share?)));
    let mut parts: Vec<String> = parts.collect();
    if let Some(first) = parts.first_mut() {
        first.push_str(" of the time");
    }
    let is_overloaded = modes(comparison).iter().any(|mode| mode.is_overloaded);
    (!parts.is_empty() && !is_overloaded).then(|| Sentence {
        lead: "In a minority partition,",
        text: format!("nodes served {}.", list(&parts)),
    })
}

fn writes(comparison: &Comparison) -> Option<Sentence> {
    let updates = || comparison.settings.iter().flat_map(|setting| &setting.updates);
    let acknowledged: u64 = updates().map(|updates| updates.acknowledged).sum();
    let lost: u64 = updates().map(|updates| updates.lost).sum();
    let of = format!("{} acknowledged writes", count(acknowledged));
    let text = match lost {
        // Without a cas, the loss of a write that is then overwritten has no witness.
        0 if updates().all(|it| it.ok_cas == 0) || comparison.may_have_lost_writes() => return None,
        0 => format!("none of {of} was found to be lost."),
        _ => format!("at least {} of {of} were lost.", count(lost)),
    };
    let lead = if lost > 0 { "Lost writes:" } else { "Writes:" };
    Some(Sentence { lead, text })
}

/// `raft (log, lease) and zab (quorum)`.
pub(super) fn names(modes: &[&Mode<'_>]) -> String {
    let mut by_system: Vec<(&str, Vec<&str>)> = Vec::new();
    for mode in modes {
        match by_system.last_mut() {
            Some((contestant, names)) if *contestant == mode.contestant => names.push(mode.read_mode),
            _ => by_system.push((mode.contestant, vec![mode.read_mode])),
        }
    }
    let systems = by_system.into_iter();
    let systems = systems.map(|(contestant, names)| format!("{contestant} ({})", names.join(", ")));
    list(&systems.collect::<Vec<_>>())
}

/// `a, b and c`.
pub(super) fn list(items: &[String]) -> String {
    match items {
        [] => String::new(),
        [one] => one.clone(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// The median latencies of these read modes; none if there was no read, or if the host was overloaded.
fn median<'a>(modes: impl Iterator<Item = &'a Mode<'a>>) -> Option<String> {
    let medians = modes
        .map(|mode| (!mode.is_overloaded).then_some((mode.reads, mode.median_ms)))
        .collect::<Option<Vec<_>>>()?;
    let medians = medians
        .into_iter()
        .filter(|(reads, _)| *reads > 0)
        .map(|(_, ms)| ms);
    let (least, most) = medians.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))?;
    Some(between(&duration_ms(least), &duration_ms(most)))
}

/// The range of the availabilities, or `None` if there are too few measurements.
fn range(slots: impl Iterator<Item = Slots>) -> Option<String> {
    let mut told: Vec<Slots> = slots.filter(|slots| slots.total >= SLOTS_MIN).collect();
    told.sort_by(|a, b| a.share().partial_cmp(&b.share()).expect("shares are numbers"));
    Some(between(
        &whole_percent(*told.first()?),
        &whole_percent(*told.last()?),
    ))
}

/// Prevents line breaks within a quantity.
fn whole(quantity: &str) -> String {
    quantity.replace(' ', "\u{a0}")
}

/// `3 ms`, `1 to 3 ms`, `900 µs to 3 ms`.
fn between(least: &str, most: &str) -> String {
    let least = match (least.split_once(' '), most.split_once(' ')) {
        _ if least == most => return whole(most),
        (Some((number, unit)), Some((_, other))) if unit == other => number,
        _ => least,
    };
    format!("{} to {}", whole(least), whole(most))
}

/// Formats an integer percentage. Only exact values are shown as 0 or 100.
fn whole_percent(slots: Slots) -> String {
    let share = slots.share().unwrap_or_default() * 100.0;
    match slots.served {
        0 => "0 %".into(),
        served if served == slots.total => "100 %".into(),
        _ => format!("{:.0} %", share.clamp(1.0, 99.0)),
    }
}
