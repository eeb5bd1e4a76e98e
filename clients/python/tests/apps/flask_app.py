"""A Flask app that sends while it is loaded, which precedes the fork under `gunicorn --preload`, and in its views."""

import os

from flask import Flask

from quorate import AsyncClient, Client

app, client, async_client = Flask(__name__), Client(), AsyncClient()
client.send(os.environ["TOPIC"], -1, idempotency_key="start")


@app.get("/<topic>/<int:value>")
def send(topic, value):
    return client.send(topic, value).id


@app.get("/async/<topic>/<int:value>")
async def send_async(topic, value):
    """Flask runs each async view in an event loop of its own."""
    return (await async_client.send(topic, value)).id
