"""A record is stored once and unchanged, or the error says that the outcome is unknown."""

from datetime import UTC, datetime, timedelta

import pytest
from support import admin, refusal, stored, until, working

from quorate import Client, QuorateError

FROM_NODE = {
    "json": [{"name": "Zoë 🛒", "list": [1, 2.5, None]}, "\ud83d", None],
    "text": ["\ufeffgröße\n", "", '"' * 900_000],
    "bytes": [b"\xff\0", b"", b"\xff" * 900_000],
}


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


def test_wrong_arguments_are_named(client, topic):
    for value, options, cause in [
        (1, {"delay": 30}, "timedelta"),
        (1, {"delay": datetime.fromisoformat("2040-01-01")}, "time zone"),
        (1, {"key": 7}, "key must be str or bytes"),
        (1, {"idempotencyKey": "a"}, "no option idempotencyKey"),
        (1, {"tombstone": True, "key": "a"}, "tombstone has no value"),
        (float("nan"), {}, "cannot encode"),
        ("a" * 1_200_000, {}, "TOO_LARGE"),
        ("a" * 20_000_000, {}, "TOO_LARGE"),
    ]:
        with pytest.raises((QuorateError, TypeError), match=cause):
            client.send(topic, value, **options)
    assert stored(topic) == []


def test_lost_reply_does_not_double_a_record(proxy, topic):
    proxy.lose_reply("/records")
    with Client(proxy.url) as client:
        assert not client.send(topic, 1).duplicate
    assert stored(topic) == [1]


def test_refusal_after_a_lost_reply_is_an_unknown_outcome(proxy, topic):
    proxy.lose_reply("/records", then=refusal(403, "QUORATE_PERMISSION"))
    with Client(proxy.url) as client:
        with pytest.raises(QuorateError, match="outcome is unknown") as raised:
            client.send(topic, 1)
        proxy.rules.clear()
        assert client.send(topic, 1, idempotency_key=raised.value.idempotency_key).duplicate
    assert stored(topic) == [1]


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


def test_far_timer_is_set_again_after_a_lost_reply(proxy, topic):
    with Client(proxy.url) as client:
        for delay in ("5m", timedelta(days=14), datetime.now(UTC) + timedelta(hours=1)):
            proxy.lose_reply("/records")
            sent = client.send(topic, 1, timer="a", delay=delay)
            assert pending(topic) == [sent.id]


def test_call_that_cannot_be_repeated_safely_has_an_unknown_outcome(proxy, topic):
    with Client(proxy.url) as client:
        for delay in ("299s", timedelta(minutes=1), datetime.now(UTC) + timedelta(minutes=1)):
            proxy.lose_reply("/records")
            with pytest.raises(QuorateError, match="outcome is unknown"):
                client.send(topic, 1, timer="a", delay=delay)
        admin("PATCH", f"/topics/{topic}", {"idempotencyWindowMs": 1000})
        proxy.lose_reply("/records")
        with pytest.raises(QuorateError, match="outcome is unknown"):
            client.send(topic, 1)
