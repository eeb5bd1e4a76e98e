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


if role == "produce":
    produce()
elif role == "transact":
    transact()
else:
    consume()
