"""Produces or consumes with confluent-kafka and its default settings.

../README.md describes the arguments and the output.
"""

import json
import os
import signal
import sys
import threading

from confluent_kafka import Consumer, Producer

role, brokers, topic = sys.argv[1:]
settings = {"bootstrap.servers": brokers, **json.loads(os.environ["SETTINGS"])}


def report(error, message):
    if error:
        print("failed", message.value().decode(), error)
    else:
        print("acknowledged", message.value().decode())


def produce():
    producer = Producer(settings)
    for line in sys.stdin:
        producer.produce(topic, key=line.strip(), value=line.strip(), callback=report)
        producer.poll(0)
    producer.flush()


def transact():
    producer = Producer({**settings, "transactional.id": "confluent-python"})
    producer.init_transactions()
    for line in sys.stdin:
        producer.begin_transaction()
        producer.produce(topic, key=line.strip(), value=line.strip())
        producer.flush()
        if line.startswith("abort"):
            producer.abort_transaction()
        else:
            producer.commit_transaction()


def consume():
    consumer = Consumer({**settings, "group.id": topic})
    consumer.subscribe([topic], on_assign=lambda *_: print("assigned"))
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    while not stopping.is_set():
        message = consumer.poll(0.2)
        if message is None:
            continue
        if message.error():
            print(message.error(), file=sys.stderr)
        else:
            print("received", message.value().decode(), message.partition())
    consumer.close()


def report_throttle(api):
    return lambda event: event.throttle_time > 0 and print("throttled", api)


def report_key(error, message):
    print("failed" if error else "acknowledged", message.key().decode(), error or "")


def round_trip():
    unread = set()
    producer = Producer({**settings, "throttle_cb": report_throttle("produce")})
    for line in sys.stdin:
        unread.add(line.strip())
        producer.produce(topic, key=line.strip(), value="x" * 10_000, callback=report_key)
        producer.poll(0)
    producer.flush()
    group = {"group.id": topic, "auto.offset.reset": "earliest"}
    consumer = Consumer({**settings, **group, "throttle_cb": report_throttle("fetch")})
    consumer.subscribe([topic])
    while unread:
        message = consumer.poll(0.2)
        if message is None:
            continue
        if message.error():
            print("failed", message.error())
            continue
        key = message.key().decode()
        print("received" if key in unread else "repeated", key, message.partition())
        unread.discard(key)
    consumer.close()


if role == "produce":
    produce()
elif role == "transact":
    transact()
elif role == "round-trip":
    round_trip()
else:
    consume()
