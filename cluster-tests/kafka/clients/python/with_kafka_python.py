"""Produces or consumes with kafka-python and its default settings.

../README.md describes the arguments and the output.
"""

import json
import logging
import os
import sys

from kafka import ConsumerRebalanceListener, KafkaConsumer, KafkaProducer

role, brokers, topic = sys.argv[1:]
settings = {"bootstrap_servers": brokers, **json.loads(os.environ["SETTINGS"])}
logging.basicConfig(level=logging.WARNING)


def report(*words):
    # Callbacks run in another thread, so each line must be a single write.
    sys.stdout.write(" ".join(map(str, words)) + "\n")


class Listener(ConsumerRebalanceListener):
    def on_partitions_assigned(self, assigned):
        report("assigned")

    def on_partitions_revoked(self, revoked):
        pass


def produce():
    producer = KafkaProducer(**settings)
    for line in sys.stdin:
        value = line.strip()
        sent = producer.send(topic, key=value.encode(), value=value.encode())
        sent.add_callback(report, "acknowledged", value)
        sent.add_errback(report, "failed", value)
    producer.flush()
    producer.close()


def transact():
    producer = KafkaProducer(transactional_id="kafka-python", **settings)
    producer.init_transactions()
    for line in sys.stdin:
        producer.begin_transaction()
        value = line.strip().encode()
        producer.send(topic, key=value, value=value).get()
        if line.startswith("abort"):
            producer.abort_transaction()
        else:
            producer.commit_transaction()
    producer.close()


def consume():
    consumer = KafkaConsumer(group_id=topic, **settings)
    consumer.subscribe([topic], listener=Listener())
    for message in consumer:
        report("received", message.value.decode(), message.partition)


if role == "produce":
    produce()
elif role == "transact":
    transact()
else:
    consume()
