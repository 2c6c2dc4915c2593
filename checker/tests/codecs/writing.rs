//! Histories survive a round trip, and damaged input is handled safely.

use splitbrain_checker::call::Calls;
use splitbrain_checker::codec::{Content, Format, Imported, export_calls, read_bytes, to_registers};
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::{BuiltIn, check_calls};

use super::{JEPSEN, calls, exported};

/// Where it was in the file does not matter.
fn without_places(mut calls: Calls) -> Calls {
    for call in &mut calls.calls {
        call.events = (0, None);
    }
    for event in &mut calls.nemesis {
        event.event = 0;
    }
    calls
}

#[test]
fn histories_round_trip() {
    let original = calls(JEPSEN, Format::JepsenEdn);
    let edn = exported(&original, Format::JepsenEdn);
    assert_eq!(
        without_places(calls(&edn, Format::JepsenEdn)),
        without_places(original.clone())
    );
    // JSON has no keywords; a second round loses nothing more.
    let json = exported(&original, Format::ElleJson);
    let once = calls(&json, Format::ElleJson);
    assert_eq!(exported(&once, Format::ElleJson), json);
    assert_eq!(to_registers(&once), to_registers(&original));
    let native = exported(&original, Format::Native);
    let parsed = splitbrain_checker::history::read_native(native.as_bytes(), "h").expect("it is native");
    assert_eq!(parsed.history.ops.len(), original.calls.len());
}

/// No damaged input makes a reader panic or loop forever.
#[test]
fn damaged_text_is_read_or_refused() {
    let json = exported(&calls(JEPSEN, Format::JepsenEdn), Format::ElleJson);
    let log =
        "INFO  jepsen.util - 0\t:invoke\t:cas\t[1 2]\nINFO  jepsen.util - 0\t:ok\t:cas\t[1 2]\n".repeat(4);
    let mut seed = 7_u64;
    let mut random = |n: usize| {
        // Knuth's generator: any will do.
        seed = seed
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) as usize % n
    };
    let (mut read_back, mut refused) = (0, 0);
    for round in 0..30_000 {
        let (text, format) = match round % 3 {
            0 => (JEPSEN, Format::JepsenEdn),
            1 => (&json[..], Format::ElleJson),
            _ => (&log[..], Format::KnossosLog),
        };
        let mut bytes = text.as_bytes().to_vec();
        for _ in 0..1 + random(3) {
            let (from, to) = (random(bytes.len()), random(bytes.len()));
            match random(4) {
                0 => bytes[from] = b"[]{}()\"\\#:;, \n0-9aN^"[random(20)],
                1 => drop(bytes.drain(from.min(to)..from.max(to).min(from.min(to) + 20))),
                2 => bytes[from] = random(256) as u8,
                _ => {
                    let part = bytes[from.min(to)..from.max(to).min(from.min(to) + 40)].to_vec();
                    bytes.splice(from..from, part);
                }
            }
            if bytes.is_empty() {
                bytes.push(b' ');
            }
        }
        match read_bytes(&bytes, format, "h") {
            Ok(Imported {
                content: Content::Calls(calls),
                ..
            }) => {
                read_back += 1;
                // Whatever was read can be checked, or refused, by any model.
                for model in BuiltIn::ALL {
                    let _ = check_calls(&calls, *model, &Options::default());
                }
            }
            Ok(_) => panic!("these are calls"),
            Err(error) => {
                assert!(error.to_string().starts_with("h:"), "{error}");
                refused += 1;
            }
        }
    }
    assert!(
        read_back > 1_000 && refused > 1_000,
        "{read_back} read, {refused} refused"
    );
}

#[test]
fn json_holds_every_number_that_it_can_write_and_no_two_processes_as_one() {
    let long = "9".repeat(400);
    for value in ["1e30", "-0.0", "12345678901234567890123N", "2.5", &long] {
        let text = format!("{{:process 0 :type :invoke :f :write :value {value}}}\n");
        let original = calls(&text, Format::JepsenEdn);
        let json = exported(&original, Format::ElleJson);
        assert_eq!(calls(&json, Format::ElleJson), original, "{json}");
    }
    let two = |other: &str| {
        let event = |process: &str| format!("{{:process {process} :type :invoke :f :read}}\n");
        export_calls(
            &calls(&(event(":a") + &event(other)), Format::JepsenEdn),
            Format::ElleJson,
            Vec::new(),
        )
    };
    assert!(
        two("\"a\"")
            .unwrap_err()
            .to_string()
            .contains("a process whose name")
    );
    let losses = two("\"b\"").unwrap();
    assert_eq!((losses.len(), losses[0].count), (1, 1), "{losses:?}");
}

/// A history of completions only has no real-time order, and its export must not add one.
#[test]
fn transactions_without_invocations_stay_unordered() {
    let line = |process, time, value| {
        format!("{{:type :ok, :process {process}, :f :txn, :time {time}, :value [[:append 1 {value}]]}}\n")
    };
    let text = line(0, 3, 1) + &line(1, 4, 2);
    let read = calls(&text, Format::JepsenEdn);
    assert_eq!(read.calls[0].invoked_ns, read.calls[1].invoked_ns);
    for format in [Format::JepsenEdn, Format::ElleJson] {
        let again = calls(&exported(&read, format), format);
        let times = |calls: &Calls| -> Vec<_> {
            calls
                .calls
                .iter()
                .map(|call| (call.invoked_ns, call.completed_ns))
                .collect()
        };
        assert_eq!(times(&again), times(&read), "{format}");
    }
}

/// In JSON `:done` is a string, and so would be another value than the one that was put.
#[test]
fn json_is_refused_where_a_completion_would_contradict_its_invocation() {
    let put = |completed: &str| {
        let invoked = "{:type :invoke, :process 0, :f :put, :value \"a\"}";
        let text = format!("{invoked}\n{{:type :ok, :process 0, :f :put, :value {completed}}}\n");
        export_calls(&calls(&text, Format::JepsenEdn), Format::ElleJson, Vec::new())
    };
    let refused = put(":done").unwrap_err().to_string();
    assert!(refused.ends_with("write it as jepsen-edn"), "{refused}");
    for harmless in [":ok", ":a", "7"] {
        assert!(put(harmless).is_ok(), "{harmless}");
    }
}

/// The export of a file, read back, and its losses.
fn round_trip(text: &str, from: Format, to: Format) -> (Imported, String) {
    let (read, mut written) = (read_bytes(text.as_bytes(), from, "h").unwrap(), Vec::new());
    let losses = read.export(to, &mut written).unwrap();
    let losses: Vec<String> = losses.iter().map(ToString::to_string).collect();
    (read_bytes(&written, to, "h").unwrap(), losses.join("; "))
}

#[test]
fn an_export_keeps_marks_or_reports_their_loss() {
    let text = "{:process 0 :type :invoke :f :assign :value [3] :seek-to-beginning? true}
                {:process 0 :type :ok :f :assign :value [3]}
                {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 4 :final? true}";
    for format in [Format::JepsenEdn, Format::ElleJson] {
        let (back, losses) = round_trip(text, Format::JepsenEdn, format);
        let Content::Calls(calls) = &back.content else {
            panic!("it has no header")
        };
        let marks: Vec<(bool, bool)> = (calls.calls.iter())
            .map(|call| (back.marks().seeks_to_beginning(call), back.marks().is_final(call)))
            .collect();
        assert_eq!(marks, [(true, false), (false, true)]);
        assert!(!losses.contains("final?"), "{losses}");
        let (_, losses) = back.each_key().unwrap();
        assert!(
            losses
                .iter()
                .any(|loss| loss.what.contains("final?") && loss.count == 2)
        );
    }
}

#[test]
fn an_export_reports_the_loss_of_versions() {
    let text = "{:process 0 :type :invoke :f :write :value [7 [nil 3]]} {:process 0 :type :ok :f :write :value [7 [1 3]]}
                {:process 0 :type :invoke :f :read :value [7 [nil nil]]} {:process 0 :type :ok :f :read :value [7 [1 3]]}";
    let (_, losses) = round_trip(text, Format::JepsenEdn, Format::JepsenEdn);
    assert!(losses.contains("the versions of 2 ops"), "{losses}");
}

#[test]
fn an_export_reports_adjusted_times() {
    for (start_ns, is_lost) in [(1_000_000, true), (9_000_000, false)] {
        let text = format!(
            "{{:process 1 :type :invoke :f :read :time 5000000}} {{:process 0 :type :invoke :f :read :time {start_ns}}}
             {{:process 0 :type :ok :f :read :value 4 :time 10000000}}"
        );
        let (_, losses) = round_trip(&text, Format::JepsenEdn, Format::JepsenEdn);
        assert_eq!(losses.contains("the original times"), is_lost, "{losses}");
    }
}

#[test]
fn sessions_are_exported_without_invocations() {
    let (back, losses) = round_trip("w(4,1,0,1)\nr(4,1,0,2)\n", Format::Plume, Format::JepsenEdn);
    assert!(back.notes[0].contains("no invocations"), "{:?}", back.notes);
    assert!(losses.contains("--initial 0"), "{losses}");
}
