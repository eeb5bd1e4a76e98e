"""Uses a cluster only through the package `api`, which openapi-python-client has generated, and prints what it saw."""

import json
import sys

from api import Client, models
from api.api.cluster import describe_cluster
from api.api.consuming import acknowledge, extend, fail, leased_value, receive
from api.api.groups import configure_group
from api.api.records import send_record
from api.api.topics import create_topic, delete_topic, describe_topic

url, topic, large_bytes = sys.argv[1:]
client = Client(base_url=url, raise_on_unexpected_status=True)
empty = models.EmptyBody()


def call(operation, *names, **options):
    response = operation.sync_detailed(*names, client=client, **options)
    assert response.status_code < 300 and response.parsed is not None, response
    return response.parsed


def next_message():
    (message,) = call(receive, topic, topic, body=models.ReceiveBody(max_=1, wait_ms=20_000)).messages
    return message


earliest = models.ConfigureGroupBodyFromType0.EARLIEST
call(create_topic, topic, body=models.CreateTopicBody(partitions=1, retention_ms=-1))
call(configure_group, topic, topic, body=models.ConfigureGroupBody(from_=earliest))
seen = {"offset": call(send_record, topic, body=models.NewRecord(key="k", value="größe")).offset}

first = next_message()
call(extend, first.lease, body=empty)
call(fail, first.lease, body=models.Failure(delay="1ms"))
second = next_message()
seen["deliveries"] = [f"{each.key} {each.value} {each.attempt}" for each in (first, second)]
seen["acknowledged"] = call(acknowledge, second.lease, body=empty).ok

call(send_record, topic, body=models.NewRecord(value="\x01" * int(large_bytes)))
large = next_message()
seen["large"] = large.large
seen["largeBytes"] = len(call(leased_value, large.lease).payload.read())
call(acknowledge, large.lease, body=empty)

seen["nodes"] = [node.node for node in call(describe_cluster).nodes if node.up]
seen["partitions"] = len(call(describe_topic, topic).partition_states)
seen["refusal"] = delete_topic.sync("missing", client=client, body=empty).error.code
print(json.dumps(seen))
