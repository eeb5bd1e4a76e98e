"""A record is stored once and unchanged, or the error says that the outcome is unknown."""

import copy
import os
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta, timezone
from zoneinfo import ZoneInfo

import pytest
from support import admin, new_topic, refusal, stored, until, working

from quorate import Client, QuorateError

FROM_NODE = {
    "json": [{"name": "Zoë 🛒", "list": [1, 2.5, None]}, "\ud83d", None],
    "text": ["\ufeffgröße\n", "", '"' * 900_000],
    "bytes": [b"\xff\0", b"", b"\xff" * 900_000],
}
NO_ROUTE = refusal(404, "QUORATE_INVALID_REQUEST")


def pending(topic):
    return [each["id"] for each in admin("GET", f"/topics/{topic}/delayed")["records"]]


@pytest.mark.parametrize("codec", FROM_NODE)
def test_values_of_the_node_client_are_read_and_sent_back(client, codec):
    messages, topic = [], f"app-{codec}"
    with working(client, topic, messages.append, codec=codec):
        until(lambda: len(messages) == 3)
    assert [each.value for each in messages] == FROM_NODE[codec]
    for each in messages:
        assert (each.key, each.headers, each.tombstone) == ("clé", {"by": "Zoë"}, each.value is None)
        client.send(topic, each.value, codec=codec, key=each.key, headers=each.headers, tombstone=each.tombstone)


def test_null_and_binary_keys_and_headers_arrive_unchanged(client, topic):
    messages = []
    client.send(topic, None, key=b"\xff", headers={"raw": b"\xfe"})
    with working(client, topic, messages.append):
        until(lambda: messages)
    assert [(each.key, each.headers, each.tombstone) for each in messages] == [(b"\xff", {"raw": b"\xfe"}, False)]


def test_delay_until_a_time(client, topic):
    due = datetime.now(UTC).replace(microsecond=0) + timedelta(hours=1)
    sent = client.send(topic, 1, delay=due)
    assert sent.deliver_at_ms == due.timestamp() * 1000
    assert client.cancel(topic, sent.id)
    assert pending(topic) == []
    assert not client.cancel(topic, timer="none")


def test_ordinary_python_values_are_accepted(client, topic):
    name, messages = uuid.uuid4(), []
    client.send(topic, 1, key=name, headers={"id": name}, idempotency_key=name)
    assert client.send(topic, 1, key=str(name), idempotency_key=str(name)).duplicate
    for zone, text in [(ZoneInfo("Europe/Berlin"), "Europe/Berlin"), (UTC, "UTC")]:
        client.send(topic, 0, timer=name, cron="0 7 1 1 *", time_zone=zone)
        assert client.send(topic, 0, timer=str(name), cron="0 7 1 1 *", time_zone=text).duplicate
    assert client.cancel(topic, timer=name)
    client.send(topic, 2, delay=timedelta(seconds=-5))
    client.send(topic, 3, delay=datetime.now(UTC) - timedelta(seconds=5))
    client.send(topic, 4, delay=timedelta(seconds=-5), timer="late")
    client.send(topic, memoryview(b"5-5")[::2], codec="bytes")
    with working(client, topic, messages.append, timeout=timedelta(minutes=1), settings=None, member=name):
        until(lambda: len(messages) == 5)
    assert sorted(each.value for each in messages) == [1, 2, 3, 4, 55]
    assert [(each.key, each.headers) for each in messages if each.value == 1] == [(str(name), {"id": str(name)})]


def test_expiry_of_a_received_record_is_not_passed_on(client, topic):
    messages, other = [], new_topic()
    client.send(topic, 1, ttl="1h", headers={"trace": "a"})
    with working(client, topic, messages.append):
        until(lambda: messages)
    own = str(int(messages[0].headers["q-expires-at"]))
    client.send(other, 1, key="k", headers={**messages[0].headers, "step": "2"})
    client.send(other, 2, key="k", headers={"q-expires-at": own})
    records = admin("GET", f"/topics/{other}/records")["records"]
    assert [each["headers"] for each in records] == [{"trace": "a", "step": "2"}, {"q-expires-at": own}]


def test_wrong_arguments_are_named(kind, topic):
    client, deep = kind(), []
    for _ in range(200_000):
        deep = [deep]
    for value, options, cause in [
        (1, {"delay": 30}, "timedelta"),
        (1, {"delay": datetime.fromisoformat("2040-01-01")}, "time zone"),
        (1, {"key": 7}, "key must be str or bytes"),
        (1, {"idempotencyKey": "a"}, "no option idempotencyKey"),
        (1, {"tombstone": True, "key": "a"}, "tombstone has no value"),
        (float("nan"), {}, "cannot encode"),
        (deep, {}, "cannot encode"),
        (1, {"key": "\ud83d"}, "key has an unpaired surrogate"),
        (1, {"headers": [("a", "b")]}, "headers must be a dictionary"),
        (1, {"headers": {b"a": "b"}}, "name of a header must be str"),
        (1, {"idempotency_key": b"a"}, "idempotency_key must be str, not bytes"),
        (1, {"ttl": timedelta(seconds=-5)}, "ttl must not be negative"),
        (1, {"timer": "a", "cron": "0 7 * * *", "time_zone": timezone(timedelta(hours=2))}, "time_zone must be a name"),
        ("a" * 1_200_000, {}, "TOO_LARGE"),
        ("a" * 20_000_000, {}, "TOO_LARGE"),
    ]:
        with pytest.raises((QuorateError, TypeError), match=cause):
            client.send(topic, value, **options)
    assert stored(topic) == []


def test_lost_reply_does_not_double_a_record(kind, proxy, topic):
    admin("PATCH", f"/topics/{topic}", {"idempotencyWindowMs": 1000})  # A key would not help in so short a window.
    with kind(proxy.url) as client:
        sent = []
        for value, options in enumerate([{}, {}, {"key": "a"}, {"delay": "1h"}, {"timer": "a", "delay": "1m"}]):
            proxy.lose_reply("/records")
            sent.append(client.send(topic, value, **options))
    assert not any(each.duplicate for each in sent)
    assert sorted(stored(topic)) == [0, 1, 2]
    assert sorted(pending(topic)) == sorted(each.id for each in sent[3:])


@pytest.mark.parametrize("answer", [NO_ROUTE, refusal(501, "QUORATE_UNSUPPORTED")], ids=["old node", "low level"])
def test_old_cluster_deduplicates_by_a_random_key(proxy, topic, answer):
    proxy.rules["/producers"] = answer
    proxy.lose_reply("/records")
    with Client(proxy.url) as client:
        assert not client.send(topic, 1).duplicate
    assert stored(topic) == [1]


def test_send_does_not_wait_for_the_metadata_log(proxy, topic):
    error = {"code": "QUORATE_NO_LEADER", "message": "metadata", "retriable": True, "outcome": "not-applied"}
    proxy.rules["/producers"] = lambda _: (503, {"error": error})
    proxy.lose_reply("/records")
    with Client(proxy.url) as client:
        assert not client.send(topic, 1).duplicate
    assert stored(topic) == [1]


def test_partitions_that_are_added_during_a_send_do_not_double_it(proxy, topic):
    def grow_and_lose_reply(ask):
        ask()
        proxy.rules.clear()
        # This would need force if the topic remembered an idempotency key.
        admin("PATCH", f"/topics/{topic}", {"partitions": 7})

    with Client(proxy.url) as first:
        before = {key: first.send(topic, key, key=key).partition for key in "abcdef"}
        proxy.rules["/records"] = grow_and_lose_reply
        assert first.send(topic, "during", key="a").partition == before["a"]
        after = {key: first.send(topic, key, key=key).partition for key in "abcdef"}
    for key, partition in after.items():
        assert admin("POST", f"/topics/{topic}/records", {"key": key, "valueJson": key})["partition"] == partition
    assert after["a"] != before["a"]
    assert sorted(stored(topic)) == sorted([*"abcdef" * 3, "during"])


def test_sends_go_on_in_a_topic_that_was_created_again(client, topic):
    client.send(topic, 1)
    admin("DELETE", f"/topics/{topic}")
    admin("PUT", f"/topics/{topic}", {"partitions": 1})
    assert client.send(topic, 2).offset == 0
    assert stored(topic) == [2]


def test_concurrent_sends_are_each_stored_once(client, topic, monkeypatch):
    monkeypatch.setattr("quorate._producers.SEQUENCE_MAX", 3)
    with ThreadPoolExecutor(16) as threads:
        sent = list(threads.map(lambda value: client.send(topic, value), range(200)))
    assert len({each.id for each in sent}) == 200
    assert {each.partition for each in sent} == {0, 1, 2}
    assert sorted(stored(topic)) == list(range(200))


def test_child_of_a_fork_does_not_use_the_producer_of_its_parent(client, topic):
    client.send(topic, 1, key="a")
    if (child := os.fork()) == 0:
        try:
            client.send(topic, 2, key="a")
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    client.send(topic, 3, key="a")
    assert stored(topic) == [1, 2, 3]


def test_refusal_after_a_lost_reply_is_an_unknown_outcome(proxy, topic):
    proxy.lose_reply("/records", then=refusal(403, "QUORATE_PERMISSION"))
    with Client(proxy.url) as client:
        with pytest.raises(QuorateError, match="outcome is unknown") as raised:
            client.send(topic, 1)
        proxy.rules.clear()
        for value in (2, 3, 4):
            client.send(topic, value)
    with Client(proxy.url) as other:
        assert other.send(topic, 1, idempotency_key=raised.value.idempotency_key).duplicate
        with pytest.raises(QuorateError, match="IDEMPOTENCY_MISMATCH"):
            other.send(topic, 5, idempotency_key=raised.value.idempotency_key)
    assert sorted(stored(topic)) == [1, 2, 3, 4]


def test_repeated_cancellation_spares_a_newer_timer(proxy, topic):
    def replace_and_lose_reply(ask):
        reply = ask()
        if pending(topic):
            return reply
        proxy.rules.clear()
        admin("POST", f"/topics/{topic}/records", {"timer": "a", "delay": "1h", "valueJson": 2})

    with Client(proxy.url) as client:
        client.send(topic, 1, timer="a", delay="1h")
        proxy.rules["/cancel"] = replace_and_lose_reply
        assert client.cancel(topic, timer="a")
    assert len(pending(topic)) == 1


def test_old_cluster_sets_a_far_timer_again_after_a_lost_reply_and_says_so(proxy, topic, caplog):
    proxy.rules["/producers"] = NO_ROUTE
    with Client(proxy.url) as client:
        for delay in ("5m", timedelta(days=14), datetime.now(UTC) + timedelta(hours=1)):
            proxy.lose_reply("/records")
            sent = client.send(topic, 1, timer="a", delay=delay)
            assert pending(topic) == [sent.id]
    assert caplog.text.count(f"the timer 'a' of {topic} is set again") == 3


def test_call_that_an_old_cluster_cannot_repeat_safely_has_an_unknown_outcome(proxy, topic):
    proxy.rules["/producers"] = NO_ROUTE
    with Client(proxy.url) as client:
        for delay in ("299s", timedelta(minutes=1), datetime.now(UTC) + timedelta(minutes=1)):
            proxy.lose_reply("/records")
            with pytest.raises(QuorateError, match="outcome is unknown"):
                client.send(topic, 1, timer="a", delay=delay)
        admin("PATCH", f"/topics/{topic}", {"idempotencyWindowMs": 1000})
        proxy.lose_reply("/records")
        with pytest.raises(QuorateError, match="outcome is unknown"):
            client.send(topic, 1)


def test_clone_of_a_process_loses_no_record(client, topic):
    """A restored snapshot of a virtual machine has the same process id and producers as the original."""
    client.send(topic, 0, key="k")
    producers = client._own().sender._producers
    snapshot = copy.deepcopy(producers._idle)
    client.send(topic, 1, key="k")
    producers._idle = snapshot
    client.send(topic, 2, key="k")
    assert stored(topic) == [0, 1, 2]
