"""Tests of the recorder of the Python package. They run with pytest against an installed wheel."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import splitbrain


class Counter:
    READS = ("get",)

    def initial(self):
        return 0

    def step(self, count, op):
        return (count, count) if op.f == "get" else (count + op.value, count + op.value)


def test_a_lost_update_fails_with_its_counterexample(tmp_path):
    recorder, both_have_read = splitbrain.Recorder(), threading.Barrier(2)

    def racy_add():
        both_have_read.wait()
        return 5

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda _: recorder.record("add", 5, racy_add), range(2)))
    report = recorder.check(Counter())
    with pytest.raises(AssertionError, match=r"(?s)no linearization explains.*add 5 -> 5"):
        report.assert_valid()
    report.write_html(tmp_path / "report.html")
    assert "no linearization explains" in (tmp_path / "report.html").read_text().lower()


def test_tasks_share_a_recorder():
    recorder, counts = splitbrain.Recorder(), [0]

    async def add():
        with recorder.begin("add", 2) as pending:
            await asyncio.sleep(0)
            counts[0] += 2
            pending.result = counts[0]

    async def main():
        await asyncio.gather(*(add() for _ in range(8)))

    asyncio.run(main())
    recorder.check(Counter()).assert_valid()


@pytest.mark.parametrize(
    ("error", "verdict"), [(TimeoutError, "valid"), (splitbrain.Rejected, "invalid"), (KeyError, "unknown")]
)
def test_the_type_of_an_exception_decides_its_outcome(error, verdict, tmp_path):
    recorder = splitbrain.Recorder()
    with pytest.raises(error), recorder.begin("add", 3):
        raise error
    recorder.record("get", None, lambda: 3)
    report = recorder.check(Counter())
    assert report.verdict == verdict
    report.write_html(tmp_path / "report.html")
    assert ("KeyError" in (tmp_path / "report.html").read_text()) == (error is KeyError)


def test_a_model_that_raises_gives_no_verdict():
    recorder = splitbrain.Recorder()
    recorder.record("add", "text", lambda: 1)
    with pytest.raises(splitbrain.ModelError, match="TypeError"):
        recorder.check(Counter())


def test_an_empty_history_does_not_pass():
    assert splitbrain.Recorder().check(Counter()).verdict == "unknown"


def test_a_history_without_results_does_not_pass():
    recorder = splitbrain.Recorder()
    with pytest.raises(TimeoutError), recorder.begin("add", 3):
        raise TimeoutError
    assert recorder.check(Counter()).verdict == "unknown"


def test_a_result_that_equals_its_argument_is_checked():
    class Empty:
        def initial(self):
            return 0

        def step(self, state, op):
            return state, None

    recorder = splitbrain.Recorder()
    recorder.record("take", 3, lambda: 3)
    assert recorder.check(Empty()).verdict == "invalid"


def test_a_result_that_cannot_be_recorded_fails_the_check_too():
    recorder = splitbrain.Recorder()
    recorder.record("get", None, lambda: 0)
    with ThreadPoolExecutor(1) as pool:
        pool.submit(recorder.record, "get", None, object)
    with pytest.raises(ValueError, match="not a JSON value"):
        recorder.check(Counter())


def test_a_wrong_option_is_not_blamed_on_the_model():
    recorder = splitbrain.Recorder()
    recorder.record("get", None, lambda: 0)
    with pytest.raises(ValueError, match="--colour"):
        recorder.check(Counter(), colour="red")
